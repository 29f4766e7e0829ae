/** Offsets of groups without members are committed, fetched and deleted; so are the groups. */
import type { Run } from '../run.ts'
import { createTopic, several, TIMEOUT_MS, takeSteps } from './common.ts'

const NOTES = [null, '', 'note', 'note', 'ü'.repeat(4096), 'n'.repeat(4097)]

export async function offsets(run: Run): Promise<void> {
  const { dice } = run
  const groups = ['a', 'b', 'c'].map(name => run.name(name))
  await createTopic(run, 'kept', 2)
  await createTopic(run, 'renewed', 2)
  const names = ['kept', 'kept', 'renewed', 'renewed', 'missing'].map(name => run.name(name))
  const anyTopics = <T>(itemOf: (partitionIndex: number) => T) =>
    several(dice, names, 2).map(name => {
      const partitionIndexes = several(dice, [0, 0, 1, 1, 2, -1])
      return { name, partitionIndexes, partitions: partitionIndexes.map(itemOf) }
    })
  const stranger = () => ({
    groupId: dice.pick(['', ...groups]),
    memberId: dice.pick(['', 'stranger']),
    generationId: dice.whole(-1, 1),
  })

  const commit = (): Promise<unknown> =>
    run.ask('OffsetCommit', {
      groupId: dice.pick(groups),
      generationIdOrMemberEpoch: dice.pick([-1, -1, -1, -1, 0, 3]),
      memberId: dice.pick(['', '', 'stranger']),
      topics: anyTopics(partitionIndex => ({
        partitionIndex,
        committedOffset: dice.pick([-1, 0, 5, 2 ** 40]),
        committedLeaderEpoch: dice.whole(-1, 2),
        committedMetadata: dice.pick(NOTES),
      })),
    })
  const fetch = (): Promise<unknown> => {
    const wanted = several(dice, groups).map(groupId => ({
      groupId,
      topics: dice.chance(35) ? null : anyTopics(() => ({})),
    }))
    return run.ask('OffsetFetch', { ...wanted[0], groups: wanted, requireStable: dice.chance(50) })
  }
  const deleteOffsets = (): Promise<unknown> =>
    run.ask('OffsetDelete', {
      groupId: dice.pick(['', ...groups]),
      topics: anyTopics(partitionIndex => ({ partitionIndex })),
    })
  const someGroups = (): string[] => [dice.pick(['', ...groups]), ...several(dice, groups, 1)]
  const describe = (): Promise<unknown> =>
    run.ask('DescribeGroups', {
      groups: someGroups(),
      includeAuthorizedOperations: dice.chance(30),
    })
  const renewTopic = async (): Promise<void> => {
    const name = run.name('renewed')
    await run.ask('DeleteTopics', { topicNames: [name], topics: [{ name }], timeoutMs: TIMEOUT_MS })
    await fetch()
    await createTopic(run, 'renewed', 2)
  }
  const leave = (): Promise<unknown> => {
    const member = stranger()
    return run.ask('LeaveGroup', { ...member, members: [member] })
  }
  // The group with the empty id may have offsets too. All runs share it, so it is deleted again.
  const kept = { name: names[0], partitions: [{ committedOffset: 3 }], partitionIndexes: [0] }
  const nameless = { groupId: '', topics: [kept] }
  await run.ask('OffsetCommit', nameless)
  await run.ask('OffsetFetch', { ...nameless, groups: [nameless] })
  await run.ask('DeleteGroups', { groupsNames: [''] })
  await takeSteps(run, 100, [
    [14, commit],
    [10, fetch],
    [4, deleteOffsets],
    [3, describe],
    [3, () => listGroups(run)],
    [3, () => run.ask('DeleteGroups', { groupsNames: someGroups() })],
    [1, renewTopic],
    [1, () => run.ask('Heartbeat', stranger())],
    [1, () => run.ask('SyncGroup', { ...stranger(), protocolType: 'consumer', protocolName: 'a' })],
    [1, leave],
  ])
}

export function listGroups(run: Run): Promise<unknown> {
  const states = ['Empty', 'stable', 'PreparingRebalance', 'COMPLETINGREBALANCE', 'other']
  const { dice } = run
  return run.ask('ListGroups', {
    statesFilter: dice.chance(50) ? [] : dice.some(states),
    typesFilter: dice.chance(50) ? [] : dice.some(['Classic', 'consumer', 'other']),
  })
}
