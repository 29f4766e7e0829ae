/**
 * Goal: nodes open and close in bounded time, whether the others run or not, and leave nothing
 * open.
 * Method: parts of clusters of three, and a process that must end by itself.
 * @slow
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { test } from 'node:test'
import { until } from '../../support/until.ts'
import { bytes, leadersOf, PLACES, settledLeadersOf } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const [PLACE] = PLACES

test('a member opens without a majority: it reads its own replica, and its calls end', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3, { memtableBytesMax: 65_536 })
  for (const tp of PLACES) await cluster.node(1).records('k').put(tp, 'a', bytes('1'))
  await settledLeadersOf(cluster.node(1))
  await cluster.node(1).flush()
  await until('all have it', async () => {
    const statuses = await Promise.all([...cluster.nodes.values()].map(node => node.status()))
    return statuses.every(({ shards }) =>
      shards.every(of => of.flushedSequence === of.committedSequence),
    )
  })
  await Promise.all([1, 2, 3].map(nodeId => cluster.close(nodeId)))

  const alone = await cluster.open(2)
  const records = alone.records('k')
  for (const tp of PLACES) {
    assert.deepEqual(await records.get(tp, 'a', { consistency: 'stale' }), bytes('1'))
  }
  const calls = [
    records.get(PLACE, 'a'),
    records.get(PLACE, 'a', { consistency: 'leader' }),
    records.put(PLACE, 'b', bytes('2')),
    alone.flush(),
    alone.transferLeadership(0, 1),
  ]
  const outcomes = await Promise.allSettled(calls)
  for (const outcome of outcomes) {
    assert.equal(outcome.status, 'rejected')
    assert.equal((outcome.reason as { code: string }).code, 'UNAVAILABLE')
    assert.match(outcome.reason.message, /^no leader of shard \d+ took the call within 10000 ms/)
  }
  await cluster.open(1)
  await records.put(PLACE, 'b', bytes('2'))
  assert.deepEqual(await records.get(PLACE, 'b'), bytes('2'))
})

test('a leader that has lost its majority closes in bounded time, with calls under way', {
  timeout: 60_000,
}, async () => {
  const electionTimeoutMs = 2000
  const settings = { hasWires: true, cluster: { electionTimeoutMs, heartbeatIntervalMs: 100 } }
  await using cluster = await TestCluster.start(3, { memtableBytesMax: 65_536 }, settings)
  await cluster.node(1).records('k').put(PLACE, 'a', bytes('1'))
  const [leader] = await leadersOf(cluster.node(1))
  cluster.network.cutOff(leader)
  const node = cluster.node(leader)
  // close() cannot wait for these timeouts, which outlast the test.
  const patient = { timeoutMs: 3_600_000 }
  const calls = [
    ...PLACES.map(tp => node.records('k').put(tp, 'b', bytes('2'), patient)),
    ...PLACES.map(tp => node.records('k').get(tp, 'a', patient)),
    node.flush(patient),
  ]
  const outcomes = Promise.allSettled(calls)
  await cluster.close(leader)
  for (const outcome of await outcomes) {
    assert.equal(outcome.status, 'rejected')
    assert.match(outcome.reason.code, /^(INDETERMINATE|UNAVAILABLE|CLOSED)$/)
  }
})

test('a process that has closed its nodes ends by itself', { timeout: 60_000 }, async () => {
  const script = join(import.meta.dirname, 'closing-process.js')
  const child = spawn(process.execPath, [script], { stdio: ['ignore', 'inherit', 'inherit'] })
  const killer = setTimeout(() => child.kill('SIGKILL'), 50_000)
  const [code, signal] = await once(child, 'exit')
  clearTimeout(killer)
  assert.deepEqual([code, signal], [0, null])
})
