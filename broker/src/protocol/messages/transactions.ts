/** Messages about transactions. InitProducerId is in data.ts. */
import {
  array,
  bool,
  int16,
  int32,
  int64,
  message,
  nullable,
  since,
  string,
  structs,
} from '../schema.ts'

/** Only brokers send the later versions, to each other. */
export const addPartitionsToTxnRequest = message(
  { api: 24, versions: [0, 3], flexibleFrom: 3 },
  {
    v3AndBelowTransactionalId: string,
    v3AndBelowProducerId: int64,
    v3AndBelowProducerEpoch: int16,
    v3AndBelowTopics: structs({
      name: string,
      partitions: array(int32),
    }),
  },
)

export const addPartitionsToTxnResponse = message(
  { api: 24, versions: [0, 3], flexibleFrom: 3 },
  {
    throttleTimeMs: int32,
    resultsByTopicV3AndBelow: structs({
      name: string,
      resultsByPartition: structs({
        partitionIndex: int32,
        partitionErrorCode: int16,
      }),
    }),
  },
)

export const addOffsetsToTxnRequest = message(
  { api: 25, versions: [0, 4], flexibleFrom: 3 },
  {
    transactionalId: string,
    producerId: int64,
    producerEpoch: int16,
    groupId: string,
  },
)

export const addOffsetsToTxnResponse = message(
  { api: 25, versions: [0, 4], flexibleFrom: 3 },
  {
    throttleTimeMs: int32,
    errorCode: int16,
  },
)

export const endTxnRequest = message(
  { api: 26, versions: [0, 5], flexibleFrom: 3 },
  {
    transactionalId: string,
    producerId: int64,
    producerEpoch: int16,
    committed: bool,
  },
)

export const endTxnResponse = message(
  { api: 26, versions: [0, 5], flexibleFrom: 3 },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    producerId: since(5, int64, -1),
    producerEpoch: since(5, int16, -1),
  },
)

export const txnOffsetCommitRequest = message(
  { api: 28, versions: [0, 5], flexibleFrom: 3 },
  {
    transactionalId: string,
    groupId: string,
    producerId: int64,
    producerEpoch: int16,
    generationId: since(3, int32, -1),
    memberId: since(3, string),
    groupInstanceId: since(3, nullable(string)),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: since(2, int32, -1),
        committedMetadata: nullable(string),
      }),
    }),
  },
)

export const txnOffsetCommitResponse = message(
  { api: 28, versions: [0, 5], flexibleFrom: 3 },
  {
    throttleTimeMs: int32,
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        errorCode: int16,
      }),
    }),
  },
)

export const describeTransactionsRequest = message(
  { api: 65, versions: [0, 0], flexibleFrom: 0 },
  {
    transactionalIds: array(string),
  },
)

export const describeTransactionsResponse = message(
  { api: 65, versions: [0, 0], flexibleFrom: 0 },
  {
    throttleTimeMs: int32,
    transactionStates: structs({
      errorCode: int16,
      transactionalId: string,
      transactionState: string,
      transactionTimeoutMs: int32,
      transactionStartTimeMs: int64,
      producerId: int64,
      producerEpoch: int16,
      topics: structs({
        topic: string,
        partitions: array(int32),
      }),
    }),
  },
)

export const listTransactionsRequest = message(
  { api: 66, versions: [0, 1], flexibleFrom: 0 },
  {
    stateFilters: array(string),
    producerIdFilters: array(int64),
    durationFilter: since(1, int64, -1),
  },
)

export const listTransactionsResponse = message(
  { api: 66, versions: [0, 1], flexibleFrom: 0 },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    unknownStateFilters: array(string),
    transactionStates: structs({
      transactionalId: string,
      producerId: int64,
      transactionState: string,
    }),
  },
)
