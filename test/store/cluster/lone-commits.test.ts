/**
 * Goal: a lone commit on three nodes takes four frames, and nothing at a follower waits for a
 * heartbeat to learn of it.
 * Method: a cluster in one process, whose Raft ticks the test can hold. A call that waited for a
 * tick would never end.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { RaftBatchWriter } from '../../../src/codec/raft/raft-batch-writer.ts'
import { Metastore } from '../../../src/index.ts'
import { clock } from '../../../src/shared/clock.ts'
import { until } from '../../support/until.ts'
import { bytes, leadBy, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const [PLACE] = PLACES
const KEY = bytes('key')
/** No other timer has this interval. */
const HEARTBEAT_MS = 53
const COMMITS = 20

/** A cluster that node 1 leads, and in which no tick passes until the test ends. */
async function startWithoutTicks(t: TestContext): Promise<TestCluster> {
  let isHeld = false
  const { setInterval } = clock
  t.mock.method(clock, 'setInterval', (run: () => void, delayMs: number) =>
    setInterval(delayMs === HEARTBEAT_MS ? () => isHeld || run() : run, delayMs),
  )
  const times = { heartbeatIntervalMs: HEARTBEAT_MS, electionTimeoutMs: 1000 }
  const cluster = await TestCluster.start(3, { shards: 1 }, { cluster: times })
  t.after(async () => {
    isHeld = false
    await cluster[Symbol.asyncDispose]()
  })
  await until('node 1 leads all, and no election is under way', async () => {
    isHeld = false
    await leadBy(cluster.node(1), 1)
    isHeld = true
    const nodes = [...cluster.nodes.values()]
    const reads = nodes.map(node => node.catchUp(0, { timeoutMs: 5000 }))
    const isKnown = (await Promise.allSettled(reads)).every(({ status }) => status === 'fulfilled')
    const states = await Promise.all(nodes.map(node => node.status()))
    return isKnown && states.every(({ shards }) => shards[0].leader === 1)
  })
  return cluster
}

test('lone commits without ticks', { timeout: 120_000 }, async t => {
  const cluster = await startWithoutTicks(t)
  const [leader, follower] = [cluster.node(1), cluster.node(2)]
  const records = follower.records('k')
  let count = 0
  /** Two, so that no earlier read has the follower told of the last. @returns its value */
  const write = async (node = leader): Promise<number> => {
    for (let i = 0; i < 2; i++) await node.records('k').put(PLACE, KEY, Uint8Array.of(++count))
    return count
  }

  await t.test('take at most five frames each', async () => {
    // Not the transport's count, which has the pings: their number depends on the time.
    const frames = t.mock.method(RaftBatchWriter.prototype, 'finish').mock
    for (let i = 0; i < COMMITS; i++) {
      await leader.records('k').put(PLACE, KEY, KEY)
      // Else the next append would share a frame with the commit index.
      await new Promise(resolve => setTimeout(resolve, 5))
    }
    const each = frames.callCount() / COMMITS
    assert.ok(each > 1 && each <= 5, `${each} frames`)
  })

  await t.test("are seen by a follower's own replica, also its own writes", async () => {
    for (const writer of [leader, follower]) {
      const value = await write(writer)
      await follower.catchUp(0)
      assert.equal(records.getSync(PLACE, KEY)?.[0], value)
      const next = await write(writer)
      assert.equal((await records.get(PLACE, KEY))?.[0], next)
    }
  })

  await t.test('reach a follower that is read without a question to the leader', async () => {
    const first = await write()
    await until(() => records.getSync(PLACE, KEY)?.[0] === first)
    const second = await write()
    const stale = { consistency: 'stale' } as const
    await until(async () => (await records.get(PLACE, KEY, stale))?.[0] === second)
  })

  await t.test('end a wait for their sequence, which began before or after them', async () => {
    await write()
    const sequence = await leader.waitForSequence(0, 0)
    await follower.waitForSequence(0, sequence)
    const waiting = follower.waitForSequence(0, sequence + 4)
    await write()
    await write()
    assert.equal(await waiting, sequence + 4)
  })

  await t.test('reach a watch', async () => {
    const watch = records.watch(PLACE)
    await write()
    const last = await write()
    for await (const { value } of watch) if (value?.[0] === last) break
  })

  await t.test('reach a thread that is attached to a follower', async () => {
    await using attached = await Metastore.attach(follower.share())
    await write()
    const last = await write()
    await until(() => attached.records('k').getSync(PLACE, KEY)?.[0] === last)
  })
})
