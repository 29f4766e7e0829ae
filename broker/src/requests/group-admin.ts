/** The requests by which tools describe, list and delete groups. */
import type { GroupDescription } from '../groups/any-group.ts'
import type { ResponseOf } from '../protocol/apis.ts'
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
    return { ...answer, groups: answer.groups.map(group => access.withOperations(group)) }
  },
  refuse: ({ groups }, failure) => ({ groups: groups.map(groupId => ({ groupId, ...failure })) }),
  subjects: { group: request => request.groups },
  steps: NO_STEPS,
  async handle({ groups, refusals }, request, client) {
    const authorizedOperations = groupOperations(request.includeAuthorizedOperations)
    const describe = async (groupId: string): Promise<DescribedGroup> => {
      let group: GroupDescription | undefined
      const { errorCode } = await refusals.attempt('DescribeGroups', client, groupId, async () => {
        const found = await groups.describe(groupId)
        if (found?.consumers === undefined) group = found
      })
      const isStable = group?.state === 'Stable'
      return {
        ...{ errorCode, groupId, groupState: group?.state ?? 'Dead', authorizedOperations },
        ...{ protocolType: group?.row.protocolType ?? '' },
        protocolData: (isStable && group?.row.protocol) || '',
        members: (group?.row.members ?? []).map(member => ({
          ...member,
          // Kafka shows an address as Java prints it.
          clientHost: `/${member.clientHost}`,
          // While the group changes, it has no protocol that the metadata could belong to.
          memberMetadata: isStable ? member.metadata : NO_BYTES,
          memberAssignment: member.assignment,
        })),
      }
    }
    return { throttleTimeMs: 0, groups: await Promise.all(request.groups.map(describe)) }
  },
}

export const listGroups: Api<'ListGroups'> = {
  rights: async access => {
    const answer = await access.handle()
    if (access.mayOnCluster('DESCRIBE')) return answer
    const groups = answer.groups.filter(({ groupId }) => access.mayDescribe('GROUP', groupId))
    return { ...answer, groups }
  },
  refuse: (_, failure) => failure,
  subjects: {},
  steps: NO_STEPS,
  async handle({ groups, refusals }, request, client) {
    const states = new Set(request.statesFilter.map(state => state.toLowerCase()))
    const types = new Set(request.typesFilter.map(type => type.toLowerCase()))
    let all = new Map<string, GroupDescription>()
    const { errorCode } = await refusals.attempt('ListGroups', client, '', async () => {
      all = await groups.list()
    })
    const listed = Array.from(all, ([groupId, { state, row }]) => ({
      ...{ groupId, protocolType: row.protocolType, groupState: state },
      groupType: row.consumer === undefined ? 'classic' : 'consumer',
    }))
    return {
      throttleTimeMs: 0,
      errorCode,
      groups: listed
        .filter(({ groupType }) => types.size === 0 || types.has(groupType))
        .filter(({ groupState }) => states.size === 0 || states.has(groupState.toLowerCase())),
    }
  },
}

export const deleteGroups: Api<'DeleteGroups'> = {
  rights: access => access.inParts('groupsNames', 'results', id => access.group('DELETE', id)),
  refuse: ({ groupsNames }, failure) => ({
    results: groupsNames.map(groupId => ({ groupId, ...failure })),
  }),
  subjects: { group: request => request.groupsNames },
  steps: NO_STEPS,
  async handle({ groups, refusals }, request, client) {
    const results = [...new Set(request.groupsNames)].map(async groupId => {
      const { errorCode } = await refusals.attempt('DeleteGroups', client, groupId, () =>
        groups.delete(groupId),
      )
      return { groupId, errorCode }
    })
    return { throttleTimeMs: 0, results: await Promise.all(results) }
  },
}
