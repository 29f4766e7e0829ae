/**
 * Goal: reads in a cluster make few confirmations, and never fewer than their consistency needs.
 * Method: count the confirmations and the forwarded reads of real nodes, and hold them up.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type FetchPlan, Metastore } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { AttachedShard } from '../../../src/main/attached/attached-shard.ts'
import { OwnerLine } from '../../../src/main/attached/owner-line.ts'
import { ForwardedReads } from '../../../src/main/cluster/forwarded-reads.ts'
import { Transport } from '../../../src/main/net/transport.ts'
import { RaftNode } from '../../../src/main/replication/raft-node.ts'
import { nextTurn } from '../../../src/shared/clock.ts'
import { until } from '../../support/until.ts'
import { holdConfirmations, openCallers, steadyCluster } from '../callers.ts'
import { Actor, outcomeOf, sharedWords, TP, text } from '../threads/actor.ts'
import { leadBy } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

/** Holds the node's confirmations until the result is disposed of. */
function hold(store: Metastore): Disposable {
  let release!: () => void
  const held = new Promise<void>(resolve => {
    release = resolve
  })
  const end = holdConfirmations(store, () => held)
  return {
    [Symbol.dispose]() {
      end()
      release()
    },
  }
}

test('a barrier or a fetch of 100 extents makes one confirmation, wherever it runs', async t => {
  await using callers = await openCallers('a cluster')
  const [{ store: leader }] = callers.all
  const confirmations = t.mock.method(RaftNode.prototype, 'readIndex')
  for (const [partition, { name, store }] of callers.all.entries()) {
    const topicPartition = { ...TP, partition }
    const objects = (await leader.preregisterObjects(topicPartition, 100)).map((objectId, i) => {
      const range = { baseOffset: i, lastOffset: i, maxTimestamp: 1, position: 0, sizeBytes: 1 }
      return { objectId, footerPosition: 1, sizeBytes: 1, extents: [{ topicPartition, ...range }] }
    })
    const terms = [{ topicPartition, terms: [{ term: 1, startOffset: 0 }] }]
    await leader.addObjects({ objects, terms })
    confirmations.mock.resetCalls()
    const confirmed = await store.readBarrier([topicPartition])
    const { nextOffset } = await store.getOffsets(topicPartition, confirmed)
    for (let offset = 0; offset < nextOffset; offset++) {
      assert.equal((await store.findByOffset(topicPartition, offset, confirmed)).baseOffset, offset)
    }
    assert.deepEqual([nextOffset, confirmations.mock.callCount()], [100, 1], name)
    confirmations.mock.resetCalls()
    const [plan] = (await store.planFetch([{ topicPartition, offset: 0 }])) as FetchPlan[]
    assert.deepEqual([plan.extents.length, confirmations.mock.callCount()], [100, 1], name)
  }
  await assert.rejects(leader.readBarrier(TP as never), /partitions must be an array/)
  await assert.rejects(leader.readBarrier([TP], { signal: AbortSignal.abort('gone') }), /gone/)
})

test('reads from different callbacks of a turn share their confirmation', async t => {
  await using cluster = await steadyCluster(3, false)
  const asked = t.mock.method(RaftNode.prototype, 'readIndex').mock
  const read = () => cluster.node(1).records('k').get(TP, 'a')
  await Promise.all(Array.from({ length: 10 }, () => nextTurn().then(read)))
  assert.equal(new Set(asked.calls.map(({ result }) => result)).size, 1)
})

test('a follower forwards only the reads that it has to', async t => {
  await using cluster = await steadyCluster(3, false)
  const follower = cluster.node(2)
  const rows = follower.records('k')
  const forwarded = t.mock.method(ForwardedReads.prototype, 'send').mock
  await rows.put(TP, 'a', Buffer.from('1'))

  // On a busy machine a confirmation may be too slow for such a read.
  await until("its replica serves a 'leader' read", async () => {
    forwarded.resetCalls()
    assert.equal(text(await rows.get(TP, 'a', { consistency: 'leader' })), '1')
    return forwarded.callCount() === 0
  })
  {
    using _held = hold(follower)
    const options = { consistency: 'leader', timeoutMs: 2500 } as const
    assert.equal(text(await rows.get(TP, 'a', options)), '1', 'it needs no confirmation')
    forwarded.resetCalls()
    const read = rows.get(TP, 'a')
    await rows.put({ ...TP, partition: 1 }, 'a', Buffer.from('other'))
    assert.equal(forwarded.callCount(), 0, 'a write to another partition leaves the read alone')
    await rows.put(TP, 'a', Buffer.from('2'))
    assert.deepEqual([text(await read), forwarded.callCount()], ['1', 1])
  }

  // More reads than a connection takes: the write waits for their confirmation instead.
  forwarded.resetCalls()
  const reads = Array.from({ length: 3000 }, () => rows.get(TP, 'a'))
  const deleted = rows.delete(TP, 'a')
  const unrelated = Array.from({ length: 2000 }, () => rows.get({ ...TP, partition: 1 }, 'a'))
  const [, after] = await Promise.all([deleted, rows.get(TP, 'a'), ...unrelated])
  assert.equal(after, undefined)
  assert.deepEqual(new Set((await Promise.all(reads)).map(text)), new Set(['2']))
  assert.equal(forwarded.callCount(), 1, 'only the read that follows the write')

  const last = outcomeOf(rows.get(TP, 'a'))
  await cluster.close(2)
  assert.equal(await last, 'ok', 'close() waits for a read')
})

test('a thread of a follower forwards a read ahead of a write that could change it', async () => {
  await using cluster = await steadyCluster(3, false)
  await using attached = await Metastore.attach(cluster.node(2).share())
  const rows = attached.records('k')
  await rows.put(TP, 'a', Buffer.from('1'))
  using _held = hold(cluster.node(2))
  const [found] = await Promise.all([rows.get(TP, 'a'), rows.delete(TP, 'a')])
  assert.equal(text(found), '1')
})

test('a barrier that is not confirmed asks for linearizable reads', async () => {
  await using cluster = await steadyCluster(3, false)
  const { health } = engineOf(cluster.node(2)).clusterNode
  Object.defineProperty(health, 'isStuck', { value: true, configurable: true })
  const barrier = cluster.node(2).readBarrier([TP])
  Reflect.deleteProperty(health, 'isStuck')
  assert.deepEqual(await barrier, { consistency: 'linearizable' })
})

/** Attaches to the node, and reads until the attachment has a lease. */
async function withLease(t: TestContext, node: Metastore) {
  const attached = await Metastore.attach(node.share())
  const asked = t.mock.method(AttachedShard.prototype, 'isCurrent').mock
  await until('the thread has a lease', async () => {
    await attached.records('k').get(TP, 'a')
    return asked.calls.at(-1)?.result
  })
  return { rows: attached.records('k'), shard: asked.calls[0].this as AttachedShard }
}

test('a thread reads by the lease, which ends before another member is told to lead', async t => {
  await using cluster = await steadyCluster(3, true)
  const leader = cluster.node(1)
  const { rows, shard } = await withLease(t, leader)
  const questions = t.mock.method(OwnerLine.prototype, 'call').mock
  const { progress } = engineOf(leader).shards[0]
  const leasesAtTransfer: boolean[] = []
  let unseenCommits = 0
  const { send } = Transport.prototype
  const watched: typeof send = function (this: Transport, group, message) {
    if (message.from === 1 && message.type === 'timeoutNow')
      leasesAtTransfer.push(shard.isCurrent())
    if (message.from === 1 && message.commit > progress.index) unseenCommits++
    return send.call(this, group, message)
  }
  t.mock.method(Transport.prototype, 'send', watched)
  for (let i = 0; i < 20; i++) {
    await cluster
      .node(2)
      .records('k')
      .put(TP, 'a', Buffer.from(`${i}`))
    cluster.node(2).records('k').getSync(TP, 'a')
    assert.equal(text(await rows.get(TP, 'a', { timeoutMs: 60_000 })), `${i}`)
  }
  assert.deepEqual([questions.callCount(), unseenCommits], [0, 0])

  await leader.transferLeadership(0, 2)
  assert.deepEqual(new Set(leasesAtTransfer), new Set([false]))
  await cluster.node(2).records('k').put(TP, 'a', Buffer.from('new'))
  assert.equal(text(await rows.get(TP, 'a')), 'new')
})

test("a thread's lease runs out while the main thread stalls", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 }, { cluster: { readLeases: true } })
  await leadBy(cluster.node(1), 1)
  await using actor = await Actor.attach(cluster.node(1))
  await actor.run(async ({ rows, tp }) => {
    for (let i = 0; i < 20; i++) await rows.get(tp, 'a')
  })
  const words = sharedWords()
  const isAnsweredAlone = actor.run(async ({ rows, tp }, words) => {
    // A lease is shorter than the election timeout of 300 ms.
    Atomics.wait(words, 1, 0, 350)
    const read = rows.get(tp, 'a').then(() => true)
    const first = await Promise.race([read, new Promise(resolve => setTimeout(resolve, 50, false))])
    Atomics.store(words, 0, 1)
    Atomics.notify(words, 0)
    await read
    return first
  }, words)
  assert.notEqual(Atomics.wait(words, 0, 0, 60_000), 'timed-out')
  assert.equal(await isAnsweredAlone, false)
})
