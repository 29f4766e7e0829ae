/** Groups whose timers end, and members that vote. Steps wait for states, never for times. */
import { SESSION_MS } from '../brokers.ts'
import type { Call, Run } from '../run.ts'
import type { Request } from '../wire.ts'
import { joinRequest } from './groups.ts'

/** The last version in which a new member needs only one request. */
export const AT_ONCE = { version: 3 } as const

export interface Member {
  readonly groupId: string
  readonly memberId: string
  readonly generationId: number
}

/** Joins a group that waits for nobody else. */
export async function join(run: Run, request: Request<'JoinGroup'>): Promise<Member> {
  const answer = await run.ask('JoinGroup', request, AT_ONCE)
  const { memberId = '', generationId = -1 } = answer ?? {}
  return { groupId: request.groupId ?? '', memberId, generationId }
}

/** A second member comes, and the first joins again. */
export async function joinSecond(
  run: Run,
  first: Member,
  requests: readonly [Request<'JoinGroup'>, Request<'JoinGroup'>],
): Promise<Call<'JoinGroup'>> {
  const second = await run.begin('JoinGroup', requests[1], AT_ONCE)
  await join(run, { ...requests[0], memberId: first.memberId })
  return second
}

function awaitState(run: Run, groupId: string, state: string): Promise<void> {
  return run.until('DescribeGroups', { groups: [groupId] }, ({ groups }) => {
    return groups[0].groupState === state
  })
}

export async function groupTimers(run: Run): Promise<void> {
  const groupId = run.name('group')
  const patient = joinRequest(groupId)
  const silent = { ...patient, sessionTimeoutMs: SESSION_MS.min }
  // The only member falls silent, or does not sync in time.
  for (const request of [silent, { ...patient, rebalanceTimeoutMs: SESSION_MS.min }]) {
    const member = await join(run, request)
    await awaitState(run, groupId, 'Empty')
    await run.ask('Heartbeat', member)
  }
  // One of two falls silent.
  const first = await join(run, patient)
  await joinSecond(run, first, [patient, silent])
  await awaitState(run, groupId, 'PreparingRebalance')
  await run.ask('Heartbeat', { ...first, generationId: first.generationId + 1 })
  await run.ask('SyncGroup', await join(run, { ...patient, memberId: first.memberId }))
  await run.ask('DescribeGroups', { groups: [groupId] })
}

/** Two members outvote the leader, in a group that is not one of consumers. */
export async function groupVotes(run: Run): Promise<void> {
  const groupId = run.name('group')
  const names = run.dice.chance(50) ? ['a', 'b'] : ['b', 'a']
  const [leading, others] = [names, names.toReversed()].map(protocols => ({
    ...joinRequest(groupId, protocols),
    protocolType: 'connect',
  }))
  const leader = await join(run, leading)
  await run.begin('JoinGroup', others, AT_ONCE)
  await joinSecond(run, leader, [leading, others])
  await run.ask('OffsetDelete', { groupId, topics: [{ name: run.name('a'), partitions: [{}] }] })
}
