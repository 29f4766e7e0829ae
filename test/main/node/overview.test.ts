/** Goal: the overview judges a cluster rightly. Method: made-up reports about one shard. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { laggingMembers } from '../../../src/main/node/lagging-members.ts'
import { type NodeReport, overviewOf, replicasOf } from '../../../src/main/node/overview.ts'
import { EMPTY_CONF_STATE } from '../../../src/main/raft/configuration.ts'
import { clock } from '../../../src/shared/clock.ts'
import { simulateClock } from '../../support/simulated-clock.ts'

const MEMBERS = [1, 2, 3].map(nodeId => ({ nodeId, host: 'h', port: nodeId, isConnected: true }))

function report(nodeId: number, leader: number | null = 1, term = 1): NodeReport {
  const shards = [{ shard: 0, leader, term, recoveryPointMs: 100 * nodeId }]
  const replicas = [MEMBERS.map(({ nodeId }) => ({ nodeId, isVoter: true }))]
  return { status: { nodeId, shards, tail: { lagMs: 0 } }, replicas, resources: {} } as NodeReport
}

test('a shard comes from the leader of the newest term, if that leader answers', () => {
  const judge = (...reports: NodeReport[]): unknown[] => {
    const { health, shards, recoveryPointMs } = overviewOf(MEMBERS, reports, 3)
    return [health, shards[0].leader, recoveryPointMs]
  }
  assert.deepEqual(judge(report(1), report(2, 3, 2), report(3, 3, 2)), ['healthy', 3, 300])
  assert.deepEqual(judge(report(2), report(1)), ['degraded', 1, 100])
  assert.deepEqual(judge(report(2), report(3)), ['unavailable', null, null])
})

test('each problem is named', () => {
  const faults: [(leader: NodeReport) => unknown, RegExp][] = [
    [({ replicas }) => replicas[0].pop(), /^Fewer than 3 replicas of shard 0/],
    [
      ({ replicas }) => Object.assign(replicas[0][1], { lagEntries: null }),
      /^Node 2 is catching up/,
    ],
    [({ resources }) => Object.assign(resources, { isLogFull: true }), /^The disk of node 1/],
    [
      ({ status }) => Object.assign(status.shards[0], { isSlowed: true }),
      /^Writes to shard 0 wait/,
    ],
    [({ status }) => Object.assign(status, { tail: { lagMs: 61_000 } }), /do not reach the bucket/],
  ]
  for (const [spoil, problem] of faults) {
    const reports = [report(1), report(2), report(3)]
    spoil(reports[0])
    const { health, problems } = overviewOf(MEMBERS, reports, 3)
    assert.deepEqual([health, problems.length], ['degraded', 1])
    assert.match(problems[0], problem)
  }
})

test('a learner keeps the cluster from being healthy', () => {
  const reports = [report(1), report(2), report(3)]
  reports[0].replicas[0][2].isVoter = false
  assert.match(String(overviewOf(MEMBERS, reports, 2).problems), /^Node 3 does not vote yet/)
})

test('under load a member lags by time, however many writes it lacks', async t => {
  const run = simulateClock(t)
  for (const writesPerMs of [0.002, 100]) {
    const reportOf = (nodeId: number): NodeReport => {
      const made = report(nodeId)
      const lagMs = [0, 500, 3000][nodeId - 1]
      made.status.shards[0].committedSequence = Math.floor(
        writesPerMs * (clock.monotonicMs() + 5000 - lagMs),
      )
      return made
    }
    const lagging = laggingMembers([1, 2, 3].map(reportOf), async ids => ids.map(reportOf), 1000)
    assert.deepEqual(await run(lagging), [3])
  }
})

test('members beyond the number of shards are named, and the cluster stays healthy', () => {
  const { health, notes } = overviewOf(MEMBERS, [report(1), report(2), report(3)], 3)
  assert.equal(health, 'healthy')
  assert.match(String(notes), /^Nodes 2, 3 are .* 3 members and only 1 shard\. .* more shards/)
  assert.deepEqual(overviewOf(MEMBERS.slice(0, 1), [report(1)], 1).notes, [])
})

test('lag is the committed entries that a replica lacks', () => {
  const configuration = { ...EMPTY_CONF_STATE, voters: [1, 2], learners: [3] }
  const progress = new Map([12, 7, 0].map((match, i) => [i + 1, { match }]))
  assert.deepEqual(replicasOf({ configuration, progress, commit: 10 } as never), [
    { nodeId: 1, isVoter: true, lagEntries: 0 },
    { nodeId: 2, isVoter: true, lagEntries: 3 },
    { nodeId: 3, isVoter: false, lagEntries: null },
  ])
})

test('members that report no load are left out of the sums, and do no harm', () => {
  const rates = { recordsIn: 1, bytesIn: 20, bytesOut: 300 }
  const partition = { topicId: 't', partition: 0, shard: 0, writes: 5, reads: 7 }
  const measured = (nodeId: number): NodeReport => ({
    ...report(nodeId),
    load: { mainBusy: 0, workersBusy: [], shards: [partition], partitions: [partition] },
    traffic: {
      ...{ ...rates, shards: [{ shard: 0, ...rates }] },
      ...{ partitions: [], throttled: [], hasPrivateNames: false },
    },
  })
  const racked = MEMBERS.map(member => ({ ...member, rack: `r${member.nodeId}` }))
  const overview = overviewOf(racked, [measured(2), report(1), measured(3)], 3)
  assert.deepEqual(
    overview.members.map(({ rack, load, traffic }) => [rack, load?.reads ?? null, traffic]),
    [
      ['r1', null, null],
      ['r2', 7, rates],
      ['r3', 7, rates],
    ],
  )
  const [{ load, traffic }] = overview.shards
  assert.deepEqual([overview.health, load], ['healthy', { writes: 5, reads: 14 }])
  assert.deepEqual([traffic?.bytesIn, overview.traffic?.bytesOut], [40, 600])
  assert.deepEqual(overview.partitions, [{ ...partition, writes: 10, reads: 14 }])
})
