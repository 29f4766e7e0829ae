/** The messages of the consumer group protocol of KIP-848. */
import {
  array,
  bool,
  type Content,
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

const topicPartitions = structs({ topicId: uuid, partitions: array(int32) })

export const consumerGroupHeartbeatRequest = message(
  { api: 68, versions: [0, 1], flexibleFrom: 0 },
  {
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    instanceId: nullable(string),
    rackId: nullable(string),
    rebalanceTimeoutMs: int32,
    subscribedTopicNames: nullable(array(string)),
    subscribedTopicRegex: since(1, nullable(string)),
    serverAssignor: nullable(string),
    topicPartitions: nullable(topicPartitions),
  },
)
export type ConsumerHeartbeat = Content<typeof consumerGroupHeartbeatRequest>

export const consumerGroupHeartbeatResponse = message(
  { api: 68, versions: [0, 1], flexibleFrom: 0 },
  {
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: nullable(string),
    memberId: nullable(string),
    memberEpoch: int32,
    heartbeatIntervalMs: int32,
    assignment: nullable(struct({ topicPartitions })),
  },
)

export const consumerGroupDescribeRequest = message(
  { api: 69, versions: [0, 1], flexibleFrom: 0 },
  {
    groupIds: array(string),
    includeAuthorizedOperations: bool,
  },
)

const describedAssignment = struct({
  topicPartitions: structs({ topicId: uuid, topicName: string, partitions: array(int32) }),
})

export const consumerGroupDescribeResponse = message(
  { api: 69, versions: [0, 1], flexibleFrom: 0 },
  {
    throttleTimeMs: int32,
    groups: structs({
      errorCode: int16,
      errorMessage: nullable(string),
      groupId: string,
      groupState: string,
      groupEpoch: int32,
      assignmentEpoch: int32,
      assignorName: string,
      members: structs({
        memberId: string,
        instanceId: nullable(string),
        rackId: nullable(string),
        memberEpoch: int32,
        clientId: string,
        clientHost: string,
        subscribedTopicNames: array(string),
        subscribedTopicRegex: nullable(string),
        assignment: describedAssignment,
        targetAssignment: describedAssignment,
        memberType: since(1, int8, -1),
      }),
      authorizedOperations: since(0, int32, -(2 ** 31)),
    }),
  },
)
