/** Messages about the producers of partitions. */
import { array, int16, int32, int64, message, nullable, string, structs } from '../schema.ts'

export const describeProducersRequest = message(
  { api: 61, versions: [0, 0], flexibleFrom: 0 },
  {
    topics: structs({
      name: string,
      partitionIndexes: array(int32),
    }),
  },
)

export const describeProducersResponse = message(
  { api: 61, versions: [0, 0], flexibleFrom: 0 },
  {
    throttleTimeMs: int32,
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: nullable(string),
        activeProducers: structs({
          producerId: int64,
          producerEpoch: int32,
          lastSequence: int32,
          lastTimestamp: int64,
          coordinatorEpoch: int32,
          currentTxnStartOffset: int64,
        }),
      }),
    }),
  },
)
