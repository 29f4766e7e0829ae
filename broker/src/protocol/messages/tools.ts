/** Messages that only tools and admin clients send. */
import {
  array,
  bool,
  float64,
  int8,
  int16,
  int32,
  message,
  nullable,
  since,
  string,
  struct,
  structs,
  uuid,
} from '../schema.ts'

const electLeaders = { api: 43, versions: [0, 2], flexibleFrom: 2 } as const

export const electLeadersRequest = message(electLeaders, {
  electionType: since(1, int8),
  topicPartitions: nullable(structs({ topic: string, partitions: array(int32) })),
  timeoutMs: int32,
})

export const electLeadersResponse = message(electLeaders, {
  throttleTimeMs: int32,
  errorCode: since(1, int16),
  replicaElectionResults: structs({
    topic: string,
    partitionResult: structs({
      partitionId: int32,
      errorCode: int16,
      errorMessage: nullable(string),
    }),
  }),
})

const alterPartitionReassignments = { api: 45, versions: [0, 1], flexibleFrom: 0 } as const

export const alterPartitionReassignmentsRequest = message(alterPartitionReassignments, {
  timeoutMs: int32,
  allowReplicationFactorChange: since(1, bool, true),
  topics: structs({
    name: string,
    partitions: structs({ partitionIndex: int32, replicas: nullable(array(int32)) }),
  }),
})

export const alterPartitionReassignmentsResponse = message(alterPartitionReassignments, {
  throttleTimeMs: int32,
  allowReplicationFactorChange: since(1, bool, true),
  errorCode: int16,
  errorMessage: nullable(string),
  responses: structs({
    name: string,
    partitions: structs({
      partitionIndex: int32,
      errorCode: int16,
      errorMessage: nullable(string),
    }),
  }),
})

const listPartitionReassignments = { api: 46, versions: [0, 0], flexibleFrom: 0 } as const

export const listPartitionReassignmentsRequest = message(listPartitionReassignments, {
  timeoutMs: int32,
  topics: nullable(structs({ name: string, partitionIndexes: array(int32) })),
})

export const listPartitionReassignmentsResponse = message(listPartitionReassignments, {
  throttleTimeMs: int32,
  errorCode: int16,
  errorMessage: nullable(string),
  topics: structs({
    name: string,
    partitions: structs({
      partitionIndex: int32,
      replicas: array(int32),
      addingReplicas: array(int32),
      removingReplicas: array(int32),
    }),
  }),
})

const describeClientQuotas = { api: 48, versions: [0, 1], flexibleFrom: 1 } as const
const entity = structs({ entityType: string, entityName: nullable(string) })

export const describeClientQuotasRequest = message(describeClientQuotas, {
  components: structs({ entityType: string, matchType: int8, match: nullable(string) }),
  strict: bool,
})

export const describeClientQuotasResponse = message(describeClientQuotas, {
  throttleTimeMs: int32,
  errorCode: int16,
  errorMessage: nullable(string),
  entries: nullable(
    structs({
      entity,
      values: structs({ key: string, value: float64 }),
    }),
  ),
})

const alterClientQuotas = { api: 49, versions: [0, 1], flexibleFrom: 1 } as const

export const alterClientQuotasRequest = message(alterClientQuotas, {
  entries: structs({ entity, ops: structs({ key: string, value: float64, remove: bool }) }),
  validateOnly: bool,
})

export const alterClientQuotasResponse = message(alterClientQuotas, {
  throttleTimeMs: int32,
  entries: structs({ errorCode: int16, errorMessage: nullable(string), entity }),
})

const describeTopicPartitions = { api: 75, versions: [0, 0], flexibleFrom: 0 } as const
const cursor = nullable(struct({ topicName: string, partitionIndex: int32 }))

export const describeTopicPartitionsRequest = message(describeTopicPartitions, {
  topics: structs({ name: string }),
  responsePartitionLimit: int32,
  cursor,
})

export const describeTopicPartitionsResponse = message(describeTopicPartitions, {
  throttleTimeMs: int32,
  topics: structs({
    errorCode: int16,
    name: nullable(string),
    topicId: uuid,
    isInternal: bool,
    partitions: structs({
      errorCode: int16,
      partitionIndex: int32,
      leaderId: int32,
      leaderEpoch: int32,
      replicaNodes: array(int32),
      isrNodes: array(int32),
      eligibleLeaderReplicas: nullable(array(int32)),
      lastKnownElr: nullable(array(int32)),
      offlineReplicas: array(int32),
    }),
    topicAuthorizedOperations: int32,
  }),
  nextCursor: cursor,
})
