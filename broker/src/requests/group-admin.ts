/** The requests by which tools describe, list and delete groups. */

import { mapConcurrent } from 'waymark/internal'
import { filtering, IN_SLICES, inTurns, mapInTurns, mapping, type Walk } from '../base/in-slices.ts'
import { setOf } from '../base/sets.ts'
import type { GroupDescription } from '../groups/any-group.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { lazyMap } from '../protocol/sketch.ts'
import { type Api, NO_STEPS } from './api.ts'
import { NOT_ASKED } from './request.ts'

/** One bit for each of Kafka's operations: READ, DELETE, DESCRIBE, and two for configs. */
const GROUP_OPERATIONS = 0b1101_0100_1000
const NO_BYTES = Buffer.alloc(0)

type DescribedGroup = ResponseOf<'DescribeGroups'>['groups'][number]

export function groupOperations(isAsked: boolean): number {
  return isAsked ? GROUP_OPERATIONS : NOT_ASKED
}

/** A group of the consumer protocol counts as none. */
export const describeGroups: Api<'DescribeGroups'> = {
  rights: async access => {
    const answer = await access.inParts('groups', 'groups', id => access.group('DESCRIBE', id))
    const groups = await mapInTurns(answer.groups, group => access.withOperations(group))
    return { ...answer, groups }
  },
  refuse: ({ groups }, failure) => ({
    groups: lazyMap(groups, groupId => ({ groupId, ...failure })),
  }),
  subjects: { group: request => request.groups },
  steps: NO_STEPS,
  async handle({ groups, refusals }, request, client) {
    const authorizedOperations = groupOperations(request.includeAuthorizedOperations)
    const describe = async (groupId: string): Promise<DescribedGroup> => {
      const find = () => groups.describe(groupId)
      const [{ errorCode }, found] = await refusals.attempt('DescribeGroups', client, groupId, find)
      const group = found?.consumers === undefined ? found : undefined
      const isStable = group?.state === 'Stable'
      const members = await mapInTurns(group?.row.members ?? [], member => ({
        memberId: member.memberId,
        groupInstanceId: member.groupInstanceId,
        clientId: member.clientId,
        // Kafka shows an address as Java prints it.
        clientHost: `/${member.clientHost}`,
        // While the group changes, it has no protocol that the metadata could belong to.
        memberMetadata: isStable ? member.metadata : NO_BYTES,
        memberAssignment: member.assignment,
      }))
      return {
        errorCode,
        groupId,
        groupState: group?.state ?? 'Dead',
        protocolType: group?.row.protocolType ?? '',
        protocolData: (isStable && group?.row.protocol) || '',
        members,
        authorizedOperations,
      }
    }
    // A group that is named many times is described once.
    const described = new Map<string, Promise<DescribedGroup>>()
    const answers = await mapConcurrent(request.groups, IN_SLICES, groupId => {
      const answer = described.get(groupId) ?? describe(groupId)
      described.set(groupId, answer)
      return answer
    })
    return { throttleTimeMs: 0, groups: answers }
  },
}

export const listGroups: Api<'ListGroups'> = {
  rights: async access => {
    const answer = await access.handle()
    if (access.mayOnCluster('DESCRIBE')) return answer
    const groups = await inTurns(
      filtering(answer.groups, ({ groupId }) => access.mayDescribe('GROUP', groupId)),
    )
    return { ...answer, groups }
  },
  refuse: (_, failure) => failure,
  subjects: {},
  steps: NO_STEPS,
  async handle({ groups, refusals }, request, client) {
    const list = () => groups.list()
    const [{ errorCode }, all = new Map()] = await refusals.attempt('ListGroups', client, '', list)
    return { throttleTimeMs: 0, errorCode, groups: await inTurns(listed(all, request)) }
  },
}

function* listed(
  all: ReadonlyMap<string, GroupDescription>,
  { statesFilter, typesFilter }: RequestOf<'ListGroups'>,
): Walk<ResponseOf<'ListGroups'>['groups']> {
  const states = yield* setOf(statesFilter, state => state.toLowerCase())
  const types = yield* setOf(typesFilter, type => type.toLowerCase())
  const groups = yield* mapping(all, ([groupId, { state, row }]) => {
    const groupType = row.consumer === undefined ? 'classic' : 'consumer'
    return { groupId, protocolType: row.protocolType, groupState: state, groupType }
  })
  return yield* filtering(
    groups,
    ({ groupType, groupState }) =>
      (types.size === 0 || types.has(groupType)) &&
      (states.size === 0 || states.has(groupState.toLowerCase())),
  )
}

export const deleteGroups: Api<'DeleteGroups'> = {
  rights: access => access.inParts('groupsNames', 'results', id => access.group('DELETE', id)),
  refuse: ({ groupsNames }, failure) => ({
    results: lazyMap(groupsNames, groupId => ({ groupId, ...failure })),
  }),
  subjects: { group: request => request.groupsNames },
  steps: NO_STEPS,
  async handle({ groups, refusals }, request, client) {
    const ids = await inTurns(setOf(request.groupsNames))
    const results = await mapConcurrent(ids, IN_SLICES, async groupId => {
      const remove = () => groups.delete(groupId)
      const [{ errorCode }] = await refusals.attempt('DeleteGroups', client, groupId, remove)
      return { groupId, errorCode }
    })
    return { throttleTimeMs: 0, results }
  },
}
