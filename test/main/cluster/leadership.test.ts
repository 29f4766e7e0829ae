/**
 * Goal: leadership goes to the voter that should have it when that voter is ready, and a shard
 * whose voter is not ready holds up no other shard.
 * Method: balance() over made-up shards.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  Leadership,
  type LeadershipOptions,
  type Readiness,
} from '../../../src/main/cluster/leadership.ts'
import { HANDICAP } from '../../../src/main/health/health.ts'
import { EMPTY_CONF_STATE } from '../../../src/main/raft/configuration.ts'
import { clock, nextTurn, sleep } from '../../../src/shared/clock.ts'
import { simulateClock } from '../../support/simulated-clock.ts'
import { tenureOf } from '../shard/tenures.ts'

const COMMIT = 10

/** Node 1 of three leads all six shards; 1 and 4 should be led by node 2, 2 and 5 by node 3. */
function leadershipOf(
  ready: readonly number[],
  match: (member: number) => number = () => COMMIT,
  answers: Record<number, Partial<Readiness>> = {},
  shardCount = 6,
): { leadership: Leadership; leaders: number[]; options: LeadershipOptions } {
  const leaders = Array<number>(shardCount).fill(1)
  const configuration = { ...EMPTY_CONF_STATE, voters: [1, 2, 3] }
  const progress = {
    get: (member: number) => ({ isActive: true, match: match(member) }),
  }
  const shards = leaders.map((_, number) => ({
    number,
    isIdle: true,
    get tenure() {
      return this.isLeading ? tenureOf() : undefined
    },
    get isLeading() {
      return leaders[number] === 1
    },
  }))
  const options = {
    ...{ nodeId: 1, shards, electionTimeoutMs: 1000 },
    node: {
      status: () => ({ configuration, progress, commit: COMMIT }),
      leader: (shard: number) => leaders[shard],
      isLeader: (shard: number) => leaders[shard] === 1,
      transferLeadership: (shard: number, target: number) => {
        leaders[shard] = target
      },
    },
    isReachable: () => true,
    usualLeaderOf: (shard: number) => (shard % 3) + 1,
    readinessOf: async (member: number) =>
      ready.includes(member) ? { isUsual: true, handicap: 0, ...answers[member] } : undefined,
    handicap: () => answers[1]?.handicap ?? 0,
  } as unknown as LeadershipOptions
  return { leadership: new Leadership(options), leaders, options }
}

test('one call hands over all shards, to the voters that should lead them', async () => {
  const { leadership, leaders } = leadershipOf([2, 3])
  await leadership.balance()
  assert.deepEqual(leaders, [1, 2, 3, 1, 2, 3])
})

test('after a hand-over that fails, the other shards of that voter are not held up', async context => {
  const run = simulateClock(context)
  const { leadership, leaders, options } = leadershipOf([2, 3], undefined, {}, 90)
  let tries = 0
  options.node.transferLeadership = (shard, target) => {
    if (target === 2) tries++
    else leaders[shard] = target
  }
  await run(leadership.balance())
  assert.deepEqual([tries, leaders.filter(leader => leader === 3).length], [8, 30])
})

test('a far voter gets shards under load: back, from a sick node, and from one that leaves', async context => {
  const run = simulateClock(context)
  const leadersAfter = async (act: (of: Leadership) => Promise<unknown>, lagMs = 80) => {
    // Ten entries a millisecond.
    const match = (): number => 10 * (clock.monotonicMs() - lagMs)
    const answers = { 1: { handicap: HANDICAP.bucket } }
    const { leadership, leaders, options } = leadershipOf([2], match, answers)
    const { status } = options.node
    options.node.status = shard => ({ ...status(shard), commit: 10 * clock.monotonicMs() })
    await run(act(leadership))
    leadership.close()
    return leaders.join('')
  }
  assert.equal(await leadersAfter(one => one.balance()), '121121')
  assert.equal(await leadersAfter(one => one.balance(), 400), '111111', 'writes would pause long')
  assert.equal(await leadersAfter(one => one.leave()), '222222')
  assert.equal(await leadersAfter(one => Promise.race([one.giveUp(), sleep(200)])), '222222')
})

test('a voter that has still to replay its log gets nothing; the others get their shards', async () => {
  const { leadership, leaders } = leadershipOf([3])
  await leadership.balance()
  assert.deepEqual(leaders, [1, 1, 3, 1, 1, 3])
})

test('a voter that lacks entries gets nothing', async () => {
  const { leadership, leaders } = leadershipOf([2, 3], voter => COMMIT - (voter === 2 ? 1 : 0))
  await leadership.balance()
  assert.deepEqual(leaders, [1, 1, 3, 1, 1, 3])
})

test('a sick node gives nothing to a voter that lacks a single entry', async () => {
  const match = (voter: number): number => COMMIT - (voter === 2 ? 1 : 0)
  const { leadership, leaders } = leadershipOf([2, 3], match, { 1: { handicap: HANDICAP.bucket } })
  void leadership.giveUp()
  await nextTurn()
  leadership.close()
  assert.deepEqual(leaders, Array(6).fill(3))
})

test('a voter that recovers, or that would hand the shard on, gets nothing', async () => {
  const answers = { 2: { handicap: HANDICAP.recovering }, 3: { isUsual: false } }
  const { leadership, leaders } = leadershipOf([2, 3], undefined, answers)
  await leadership.balance()
  assert.deepEqual(leaders, Array(6).fill(1))
})

test('a sick node gives its shards to the fittest voters in turn, and to none as sick', async () => {
  const leadersWith = async (...handicaps: number[]): Promise<number[]> => {
    const answers = Object.fromEntries(handicaps.map((handicap, i) => [i + 1, { handicap }]))
    const { leadership, leaders } = leadershipOf([2, 3], undefined, answers)
    void leadership.giveUp()
    await nextTurn()
    leadership.close()
    return leaders
  }
  const { none, recovering, link, bucket } = HANDICAP
  assert.deepEqual(await leadersWith(bucket, none, none), [2, 2, 2, 3, 3, 3])
  assert.deepEqual(await leadersWith(bucket, link, recovering), Array(6).fill(3))
  assert.deepEqual(await leadersWith(link, link, bucket), Array(6).fill(1))
})

test('a node that leaves hands over all shards that it leads', async () => {
  const { leadership, leaders } = leadershipOf([3])
  await leadership.leave()
  assert.deepEqual(leaders, Array(6).fill(3))
})
