/** Messages about records and offsets. */
import {
  array,
  int8,
  int16,
  int32,
  int64,
  message,
  nullable,
  records,
  since,
  string,
  struct,
  structs,
  tagged,
  until,
  uuid,
} from '../schema.ts'

export const produceRequest = message(
  { api: 0, versions: [0, 12], flexibleFrom: 9 },
  {
    transactionalId: since(3, nullable(string)),
    acks: int16,
    timeoutMs: int32,
    topicData: structs({
      name: string,
      partitionData: structs({
        index: int32,
        records,
      }),
    }),
  },
)

export const produceResponse = message(
  { api: 0, versions: [0, 12], flexibleFrom: 9 },
  {
    responses: structs({
      name: string,
      partitionResponses: structs({
        index: int32,
        errorCode: int16,
        baseOffset: int64,
        logAppendTimeMs: since(2, int64, -1),
        logStartOffset: since(5, int64, -1),
        recordErrors: since(
          8,
          structs({
            batchIndex: int32,
            batchIndexErrorMessage: nullable(string),
          }),
        ),
        errorMessage: since(8, nullable(string)),
        currentLeader: since(
          10,
          tagged(
            0,
            struct({
              leaderId: int32,
              leaderEpoch: int32,
            }),
          ),
        ),
      }),
    }),
    throttleTimeMs: since(1, int32),
    nodeEndpoints: since(
      10,
      tagged(
        0,
        structs({
          nodeId: int32,
          host: string,
          port: int32,
          rack: nullable(string),
        }),
      ),
    ),
  },
)

export const fetchRequest = message(
  { api: 1, versions: [0, 16], flexibleFrom: 12 },
  {
    clusterId: tagged(0, nullable(string)),
    replicaId: until(14, int32, -1),
    replicaState: since(
      15,
      tagged(
        1,
        struct({
          replicaId: int32,
          replicaEpoch: int64,
        }),
      ),
    ),
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: since(3, int32, 2 ** 31 - 1),
    isolationLevel: since(4, int8),
    sessionId: since(7, int32),
    sessionEpoch: since(7, int32, -1),
    topics: structs({
      topic: until(12, string),
      topicId: since(13, uuid),
      partitions: structs({
        partition: int32,
        currentLeaderEpoch: since(9, int32, -1),
        fetchOffset: int64,
        lastFetchedEpoch: since(12, int32, -1),
        logStartOffset: since(5, int64, -1),
        partitionMaxBytes: int32,
      }),
    }),
    forgottenTopicsData: since(
      7,
      structs({
        topic: until(12, string),
        topicId: since(13, uuid),
        partitions: array(int32),
      }),
    ),
    rackId: since(11, string),
  },
)

export const fetchResponse = message(
  { api: 1, versions: [0, 16], flexibleFrom: 12 },
  {
    throttleTimeMs: since(1, int32),
    errorCode: since(7, int16),
    sessionId: since(7, int32),
    responses: structs({
      topic: until(12, string),
      topicId: since(13, uuid),
      partitions: structs({
        partitionIndex: int32,
        errorCode: int16,
        highWatermark: int64,
        lastStableOffset: since(4, int64, -1),
        logStartOffset: since(5, int64, -1),
        divergingEpoch: tagged(
          0,
          struct({
            epoch: int32,
            endOffset: int64,
          }),
        ),
        currentLeader: tagged(
          1,
          struct({
            leaderId: int32,
            leaderEpoch: int32,
          }),
        ),
        snapshotId: tagged(
          2,
          struct({
            endOffset: int64,
            epoch: int32,
          }),
        ),
        abortedTransactions: since(
          4,
          nullable(
            structs({
              producerId: int64,
              firstOffset: int64,
            }),
          ),
          [],
        ),
        preferredReadReplica: since(11, int32, -1),
        records,
      }),
    }),
    nodeEndpoints: since(
      16,
      tagged(
        0,
        structs({
          nodeId: int32,
          host: string,
          port: int32,
          rack: nullable(string),
        }),
      ),
    ),
  },
)

export const listOffsetsRequest = message(
  { api: 2, versions: [0, 8], flexibleFrom: 6 },
  {
    replicaId: int32,
    isolationLevel: since(2, int8),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        currentLeaderEpoch: since(4, int32, -1),
        timestamp: int64,
        maxNumOffsets: until(0, int32, 1),
      }),
    }),
  },
)

export const listOffsetsResponse = message(
  { api: 2, versions: [0, 8], flexibleFrom: 6 },
  {
    throttleTimeMs: since(2, int32),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        errorCode: int16,
        oldStyleOffsets: until(0, array(int64)),
        timestamp: since(1, int64, -1),
        offset: since(1, int64, -1),
        leaderEpoch: since(4, int32, -1),
      }),
    }),
  },
)

export const offsetForLeaderEpochRequest = message(
  { api: 23, versions: [0, 4], flexibleFrom: 4 },
  {
    replicaId: since(3, int32, -2),
    topics: structs({
      topic: string,
      partitions: structs({
        partition: int32,
        currentLeaderEpoch: since(2, int32, -1),
        leaderEpoch: int32,
      }),
    }),
  },
)

export const offsetForLeaderEpochResponse = message(
  { api: 23, versions: [0, 4], flexibleFrom: 4 },
  {
    throttleTimeMs: since(2, int32),
    topics: structs({
      topic: string,
      partitions: structs({
        errorCode: int16,
        partition: int32,
        leaderEpoch: since(1, int32, -1),
        endOffset: int64,
      }),
    }),
  },
)

export const deleteRecordsRequest = message(
  { api: 21, versions: [0, 2], flexibleFrom: 2 },
  {
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        offset: int64,
      }),
    }),
    timeoutMs: int32,
  },
)

export const deleteRecordsResponse = message(
  { api: 21, versions: [0, 2], flexibleFrom: 2 },
  {
    throttleTimeMs: int32,
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        lowWatermark: int64,
        errorCode: int16,
      }),
    }),
  },
)

export const initProducerIdRequest = message(
  { api: 22, versions: [0, 5], flexibleFrom: 2 },
  {
    transactionalId: nullable(string),
    transactionTimeoutMs: int32,
    producerId: since(3, int64, -1),
    producerEpoch: since(3, int16, -1),
  },
)

export const initProducerIdResponse = message(
  { api: 22, versions: [0, 5], flexibleFrom: 2 },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    producerId: int64,
    producerEpoch: int16,
  },
)
