/**
 * Goal: a fetch that waits before its first read returns what any other waiting fetch would.
 * Method: a leader, a follower and stateless nodes follow a log. The test holds the delay's timer.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type FetchOptions, Metastore } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { WatchedLog } from '../../../src/main/shard/watch-index.ts'
import { clock, nextTurn } from '../../../src/shared/clock.ts'
import { until } from '../../support/until.ts'
import { steadyCluster } from '../callers.ts'
import { TP } from '../threads/actor.ts'
import { append, basesOf, newRequest } from './calls.ts'

type Reader = Pick<Metastore, 'planFetch'>

test('late starts', { timeout: 300_000 }, async t => {
  await using cluster = await steadyCluster(3, false)
  await using guest = await Metastore.open(cluster.statelessOptions())
  const [leader, follower] = [cluster.node(1), cluster.node(2)]
  const readers = [leader, follower, guest]
  await append(leader, {})
  let end = 1
  const fetch = async (reader: Reader, options: FetchOptions = {}) => {
    const all = { awaitWrites: false, waitMs: 3_600_000, ...options }
    return basesOf(await reader.planFetch([{ topicPartition: TP, offset: end }], all))[0]
  }
  const learnEnd = (reader: Reader) => fetch(reader, { waitMs: 0 })
  /** The timers that the call itself sets never run. */
  const fetchLate = (reader: Reader, options?: FetchOptions) => {
    const { setTimeout } = clock
    clock.setTimeout = task => setTimeout(task, 3_600_000).unref()
    const fetching = fetch(reader, options)
    clock.setTimeout = setTimeout
    return fetching
  }

  await t.test('fetches read only after the append', async t => {
    for (const reader of readers) {
      const request = await newRequest(leader, {})
      // The stock of ids is refilled in the background, and a new feed would report that write.
      await leader.records('k').put(TP, 'a', Buffer.of(1))
      await learnEnd(reader)
      const reads = t.mock.method(engineOf(reader).clusterShards[0], 'read').mock
      const fetches = []
      for (let i = 0; i < 3; i++, await nextTurn()) fetches.push(fetchLate(reader))
      assert.equal(reads.callCount(), 0)
      await leader.append(request)
      assert.deepEqual(await Promise.all(fetches), new Array(3).fill([end++]))
    }
  })

  await t.test('an acknowledged append is found although its change is lost', async t => {
    await fetch(guest, { waitMs: 200 })
    t.mock.method(WatchedLog.prototype, 'tell', () => {})
    await append(leader, {})
    for (const reader of readers) assert.deepEqual(await fetch(reader), [end])
    end++
  })

  await t.test('a signal leaves no watcher', async () => {
    await learnEnd(follower)
    const stop = new AbortController()
    const fetching = fetchLate(follower, { signal: stop.signal })
    stop.abort(new Error('enough'))
    await assert.rejects(fetching, /enough/)
    const { steps, shards } = engineOf(follower)
    await until(() => steps.isIdle && !shards[0].logWatches.isActive)
  })

  await t.test('close() returns the plans, also on an attached store', async () => {
    await using other = await Metastore.open(cluster.statelessOptions())
    for (const owner of [other, follower]) {
      await using attached = await Metastore.attach(owner.share())
      await Promise.all([learnEnd(owner), learnEnd(attached)])
      const fetches = [fetchLate(owner), fetchLate(attached)]
      await learnEnd(attached)
      assert.deepEqual(await Promise.all([...fetches, owner.close()]), [[], [], undefined])
    }
  })

  await t.test('close() returns the plans after the cluster has gone', async () => {
    await learnEnd(guest)
    const fetching = fetch(guest)
    await until(() => engineOf(guest).waits.count === 1)
    await learnEnd(leader)
    const killed = assert.rejects(fetchLate(leader), { code: 'CLOSED' })
    await Promise.all([killed, ...[1, 3].map(id => cluster.node(id).close({ abrupt: true }))])
    assert.deepEqual(await Promise.all([fetching, guest.close()]), [[], undefined])
  })
})
