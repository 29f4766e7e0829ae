/** Messages about consumer groups. */
import {
  array,
  bool,
  bytes,
  type Content,
  int8,
  int16,
  int32,
  int64,
  message,
  nullable,
  since,
  string,
  structs,
  until,
} from '../schema.ts'

/** The kinds of keys in FindCoordinator. */
export const KEY_TYPE = { GROUP: 0, TRANSACTION: 1 } as const

export const findCoordinatorRequest = message(
  { api: 10, versions: [0, 5], flexibleFrom: 3 },
  {
    key: until(3, string),
    keyType: since(1, int8),
    coordinatorKeys: since(4, array(string)),
  },
)

export const findCoordinatorResponse = message(
  { api: 10, versions: [0, 5], flexibleFrom: 3 },
  {
    throttleTimeMs: since(1, int32),
    errorCode: until(3, int16),
    errorMessage: since(1, until(3, nullable(string)), ''),
    nodeId: until(3, int32),
    host: until(3, string),
    port: until(3, int32),
    coordinators: since(
      4,
      structs({
        key: string,
        nodeId: int32,
        host: string,
        port: int32,
        errorCode: int16,
        errorMessage: nullable(string),
      }),
    ),
  },
)

export const joinGroupRequest = message(
  { api: 11, versions: [0, 9], flexibleFrom: 6 },
  {
    groupId: string,
    sessionTimeoutMs: int32,
    rebalanceTimeoutMs: since(1, int32, -1),
    memberId: string,
    groupInstanceId: since(5, nullable(string)),
    protocolType: string,
    protocols: structs({
      name: string,
      metadata: bytes,
    }),
    reason: since(8, nullable(string)),
  },
)
export type JoinGroupRequest = Content<typeof joinGroupRequest>

export const joinGroupResponse = message(
  { api: 11, versions: [0, 9], flexibleFrom: 6 },
  {
    throttleTimeMs: since(2, int32),
    errorCode: int16,
    generationId: int32,
    protocolType: since(7, nullable(string)),
    protocolName: nullable(string, 7),
    leader: string,
    skipAssignment: since(9, bool),
    memberId: string,
    members: structs({
      memberId: string,
      groupInstanceId: since(5, nullable(string)),
      metadata: bytes,
    }),
  },
)
export type JoinGroupResponse = Content<typeof joinGroupResponse>

export const syncGroupRequest = message(
  { api: 14, versions: [0, 5], flexibleFrom: 4 },
  {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: since(3, nullable(string)),
    protocolType: since(5, nullable(string)),
    protocolName: since(5, nullable(string)),
    assignments: structs({
      memberId: string,
      assignment: bytes,
    }),
  },
)
export type SyncGroupRequest = Content<typeof syncGroupRequest>

export const syncGroupResponse = message(
  { api: 14, versions: [0, 5], flexibleFrom: 4 },
  {
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    protocolType: since(5, nullable(string)),
    protocolName: since(5, nullable(string)),
    assignment: bytes,
  },
)
export type SyncGroupResponse = Content<typeof syncGroupResponse>

export const heartbeatRequest = message(
  { api: 12, versions: [0, 4], flexibleFrom: 4 },
  {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: since(3, nullable(string)),
  },
)
export type HeartbeatRequest = Content<typeof heartbeatRequest>

export const heartbeatResponse = message(
  { api: 12, versions: [0, 4], flexibleFrom: 4 },
  {
    throttleTimeMs: since(1, int32),
    errorCode: int16,
  },
)

export const leaveGroupRequest = message(
  { api: 13, versions: [0, 5], flexibleFrom: 4 },
  {
    groupId: string,
    memberId: until(2, string),
    members: since(
      3,
      structs({
        memberId: string,
        groupInstanceId: nullable(string),
        reason: since(5, nullable(string)),
      }),
    ),
  },
)

export const leaveGroupResponse = message(
  { api: 13, versions: [0, 5], flexibleFrom: 4 },
  {
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    members: since(
      3,
      structs({
        memberId: string,
        groupInstanceId: nullable(string),
        errorCode: int16,
      }),
    ),
  },
)

export const offsetCommitRequest = message(
  { api: 8, versions: [0, 9], flexibleFrom: 8 },
  {
    groupId: string,
    generationIdOrMemberEpoch: since(1, int32, -1),
    memberId: since(1, string),
    groupInstanceId: since(7, nullable(string)),
    retentionTimeMs: since(2, until(4, int64, -1)),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: since(6, int32, -1),
        commitTimestamp: since(1, until(1, int64, -1)),
        committedMetadata: nullable(string),
      }),
    }),
  },
)
export type OffsetCommitRequest = Content<typeof offsetCommitRequest>

export const offsetCommitResponse = message(
  { api: 8, versions: [0, 9], flexibleFrom: 8 },
  {
    throttleTimeMs: since(3, int32),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        errorCode: int16,
      }),
    }),
  },
)

export const offsetFetchRequest = message(
  { api: 9, versions: [0, 9], flexibleFrom: 6 },
  {
    groupId: until(7, string),
    topics: until(
      7,
      nullable(
        structs({
          name: string,
          partitionIndexes: array(int32),
        }),
        2,
      ),
      [],
    ),
    groups: since(
      8,
      structs({
        groupId: string,
        memberId: since(9, nullable(string)),
        memberEpoch: since(9, int32, -1),
        topics: nullable(
          structs({
            name: string,
            partitionIndexes: array(int32),
          }),
        ),
      }),
    ),
    requireStable: since(7, bool),
  },
)

export const offsetFetchResponse = message(
  { api: 9, versions: [0, 9], flexibleFrom: 6 },
  {
    throttleTimeMs: since(3, int32),
    topics: until(
      7,
      structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          committedOffset: int64,
          committedLeaderEpoch: since(5, int32, -1),
          metadata: nullable(string),
          errorCode: int16,
        }),
      }),
    ),
    errorCode: since(2, until(7, int16)),
    groups: since(
      8,
      structs({
        groupId: string,
        topics: structs({
          name: string,
          partitions: structs({
            partitionIndex: int32,
            committedOffset: int64,
            committedLeaderEpoch: int32,
            metadata: nullable(string),
            errorCode: int16,
          }),
        }),
        errorCode: int16,
      }),
    ),
  },
)

export const offsetDeleteRequest = message(
  { api: 47, versions: [0, 0] },
  {
    groupId: string,
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
      }),
    }),
  },
)

export const offsetDeleteResponse = message(
  { api: 47, versions: [0, 0] },
  {
    errorCode: int16,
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

export const describeGroupsRequest = message(
  { api: 15, versions: [0, 5], flexibleFrom: 5 },
  {
    groups: array(string),
    includeAuthorizedOperations: since(3, bool),
  },
)

export const describeGroupsResponse = message(
  { api: 15, versions: [0, 5], flexibleFrom: 5 },
  {
    throttleTimeMs: since(1, int32),
    groups: structs({
      errorCode: int16,
      groupId: string,
      groupState: string,
      protocolType: string,
      protocolData: string,
      members: structs({
        memberId: string,
        groupInstanceId: since(4, nullable(string)),
        clientId: string,
        clientHost: string,
        memberMetadata: bytes,
        memberAssignment: bytes,
      }),
      authorizedOperations: since(3, int32, -(2 ** 31)),
    }),
  },
)

export const listGroupsRequest = message(
  { api: 16, versions: [0, 5], flexibleFrom: 3 },
  {
    statesFilter: since(4, array(string)),
    typesFilter: since(5, array(string)),
  },
)

export const listGroupsResponse = message(
  { api: 16, versions: [0, 5], flexibleFrom: 3 },
  {
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    groups: structs({
      groupId: string,
      protocolType: string,
      groupState: since(4, string),
      groupType: since(5, string),
    }),
  },
)

export const deleteGroupsRequest = message(
  { api: 42, versions: [0, 2], flexibleFrom: 2 },
  {
    groupsNames: array(string),
  },
)

export const deleteGroupsResponse = message(
  { api: 42, versions: [0, 2], flexibleFrom: 2 },
  {
    throttleTimeMs: int32,
    results: structs({
      groupId: string,
      errorCode: int16,
    }),
  },
)
