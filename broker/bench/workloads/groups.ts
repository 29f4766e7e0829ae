/**
 * The workload `groups`: a rebalance of the consumer protocol, and the time of an assignment.
 *
 * An eleventh member joins ten that share 110 partitions, just after a heartbeat of one of them.
 * The assignment is the first heartbeat after 100 topics of 100 partitions have appeared: it
 * includes encoding the rows, but not their write.
 */

import { Answers } from '../../../bench/harness/answers.ts'
import { MEASURED } from '../../../bench/harness/build-modules.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { msOf } from '../../../bench/harness/statistics.ts'
import { atMost } from '../../../bench/harness/targets.ts'
import { countOf } from '../../src/groups/consumer/partition-map.ts'
import { ConsumerMember, settle } from '../../test/groups/consumer/consumer-member.ts'
import { FakeCoordinator } from '../../test/groups/consumer/fake-coordinator.ts'
import { createTopic, until, withClient } from '../../test/support/wire-client.ts'
import { check } from '../../test/support/wire-records.ts'
import { BrokerProcess } from '../brokers/broker-process.ts'
import type { BenchContext, Variant } from '../context.ts'

const INTERVALS = 'heartbeat intervals'
const PAUSED = 'partitions that stay and pause'
const MEMBERS = 10
/** The partitions of each member, when there are eleven. */
const SHARE = 10

export function groups(context: BenchContext): Variant[] {
  // An assignment runs on this checkout's coordinator, whichever build is measured.
  const assignors = MEASURED === undefined ? ['uniform', 'range'] : []
  return [
    {
      variant: 'an eleventh member joins',
      unit: 'joins',
      targets: [atMost(INTERVALS, 2), atMost(PAUSED, 0)],
      run: () => rebalance(context),
    },
    ...assignors.map(assignor => ({
      variant: `10 000 partitions to 100 members, ${assignor}`,
      unit: 'assignments',
      targets: [atMost('ms', 50)],
      run: () => assign(assignor),
    })),
  ]
}

async function rebalance(context: BenchContext): Promise<Round> {
  const settings = {
    bucket: 'directory',
    ...(context.isSmall && { consumerHeartbeatMs: 200 }),
  } as const
  await using broker = await BrokerProcess.start(context, settings)
  await createTopic(broker.address, 't', (MEMBERS + 1) * SHARE)
  return await withClient(broker.address, client => {
    const send: ConsumerMember['send'] = beat => client.call('ConsumerGroupHeartbeat', 1, beat)
    return measureJoin(
      Array.from({ length: MEMBERS + 1 }, (_, i) => new ConsumerMember(send, `m${i}`)),
    )
  })
}

async function measureJoin(all: readonly ConsumerMember[]): Promise<Round> {
  const old = all.slice(0, MEMBERS)
  await settle(...old)
  const { heartbeatIntervalMs } = await old[0].beat()
  /** For each old member: the partitions that were in every one of its assignments. */
  const unbroken = new Map(old.map(member => [member, member.partitions]))
  const isOver = (): boolean => all.every(({ partitions }) => partitions.length === SHARE)
  const startedAt = performance.now()
  let elapsedMs = 0
  const live = async (member: ConsumerMember, firstMs: number): Promise<void> => {
    for (let dueAt = startedAt + firstMs; !isOver(); ) {
      await until('a heartbeat is due', async () => isOver() || performance.now() >= dueAt)
      const had = member.partitions.length
      const answer = await member.beat()
      check(answer.errorCode)
      const { partitions } = member
      unbroken.set(member, unbroken.get(member)?.filter(one => partitions.includes(one)) ?? [])
      if (isOver()) elapsedMs ||= performance.now() - startedAt
      // Clients report a change at once.
      dueAt = performance.now() + (partitions.length === had ? answer.heartbeatIntervalMs : 0)
    }
  }
  // The old members' heartbeats are spread over an interval, and one was just before the join.
  await Promise.all(all.map((one, i) => live(one, ((MEMBERS - i) * heartbeatIntervalMs) / MEMBERS)))
  const stayed = old.reduce((sum, member) => sum + (unbroken.get(member)?.length ?? 0), 0)
  const answers = new Answers()
  answers.expect(new Set(all.flatMap(({ partitions }) => partitions)).size, all.length * SHARE)
  const details = {
    [INTERVALS]: elapsedMs / heartbeatIntervalMs,
    [PAUSED]: MEMBERS * SHARE - stayed,
  }
  return { operations: 1, elapsedMs, answers, details }
}

/** The heartbeat that finds 100 new topics, with the encoding of all rows and without their write. */
async function assign(serverAssignor: string): Promise<Round> {
  const coordinator = new FakeCoordinator({})
  const subscribedTopicNames = Array.from({ length: 100 }, (_, i) => `topic-${i}`)
  const members = Array.from({ length: 100 }, (_, i) =>
    coordinator.member(`m${i}`, { subscribedTopicNames, serverAssignor }),
  )
  for (const member of members) await member.beat()
  for (const name of subscribedTopicNames) coordinator.topics.set(name, 100)
  const elapsedMs = await msOf(() => members[0].beat())
  const answers = new Answers()
  for (const { target } of coordinator.stored()) answers.expect(countOf(target), 100)
  return { operations: 1, elapsedMs, answers, details: { ms: elapsedMs } }
}
