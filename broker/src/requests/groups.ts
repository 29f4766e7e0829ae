/** The requests of the members of a consumer group, in the classic protocol. */
import { mapInTurns } from '../base/in-slices.ts'
import { inconsistent, refusedJoin } from '../groups/refusals.ts'
import type { ResponseOf } from '../protocol/apis.ts'
import type { Access } from './access.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { Failure } from './request.ts'

/** From this version on, SyncGroup must name the group's protocol. */
const PROTOCOL_FROM = 5
const NO_BYTES = Buffer.alloc(0)

const MEMBER_REQUEST = {
  rights: <Q extends { groupId: string }, A>(access: Access<Q, A>, { groupId }: Q) =>
    access.unless(access.group('READ', groupId)),
  refuse: (_: unknown, failure: Failure) => failure,
  subjects: { group: ({ groupId }: { groupId: string }) => [groupId] },
  steps: NO_STEPS,
}

export const joinGroup: Api<'JoinGroup'> = {
  ...MEMBER_REQUEST,
  refuse: ({ memberId }, failure) => ({ memberId, generationId: -1, ...failure }),
  async handle({ groups, refusals }, request, client) {
    const join = () => groups.join(request, client)
    const [outcome, answer] = await refusals.attempt('JoinGroup', client, request.groupId, join)
    return answer ?? refusedJoin(outcome.errorCode, request.memberId)
  },
}

export const syncGroup: Api<'SyncGroup'> = {
  ...MEMBER_REQUEST,
  async handle({ groups, refusals }, request, client) {
    const sync = async (): Promise<ResponseOf<'SyncGroup'>> => {
      const isUnnamed = request.protocolType === null || request.protocolName === null
      if (isUnnamed && client.version >= PROTOCOL_FROM) throw inconsistent('none is named')
      return await groups.sync(request)
    }
    const [outcome, answer] = await refusals.attempt('SyncGroup', client, request.groupId, sync)
    const none = { protocolType: null, protocolName: null, assignment: NO_BYTES }
    return answer ?? { throttleTimeMs: 0, errorCode: outcome.errorCode, ...none }
  },
}

export const heartbeat: Api<'Heartbeat'> = {
  ...MEMBER_REQUEST,
  async handle({ groups, refusals }, request, client) {
    const beat = (): Promise<void> => groups.heartbeat(request)
    const [{ errorCode }] = await refusals.attempt('Heartbeat', client, request.groupId, beat)
    return { throttleTimeMs: 0, errorCode }
  },
}

/** Before version 3 a request is about one member, whose error is that of the answer. */
export const leaveGroup: Api<'LeaveGroup'> = {
  ...MEMBER_REQUEST,
  async handle({ groups, refusals }, request, client) {
    const { version } = client
    const { groupId, memberId } = request
    const members = version < 3 ? [{ memberId, groupInstanceId: null }] : request.members
    const leave = () => groups.leave(groupId, members)
    const [{ errorCode }, codes = []] = await refusals.attempt('LeaveGroup', client, groupId, leave)
    return {
      throttleTimeMs: 0,
      errorCode: version < 3 ? errorCode || codes[0] : errorCode,
      members: await mapInTurns(codes, (code, i) => {
        const { memberId, groupInstanceId } = members[i]
        return { memberId, groupInstanceId, errorCode: code }
      }),
    }
  },
}
