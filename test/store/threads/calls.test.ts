/**
 * Goal: an attached thread has the calls of the store, reads without a message, and costs the main
 * thread work by the log entry. A store that nobody shares pays nothing.
 * Method: real threads; where only the way of a call matters, an attachment on the owner's thread.
 * metastore-property.test.ts compares all calls of an attached store with the model.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { connect, Server } from 'node:net'
import { test } from 'node:test'
import { BroadcastChannel, Worker } from 'node:worker_threads'
import { ExtentColumns, Metastore, ReadReplica } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { Commit } from '../../../src/main/shard/commit.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'
import { Actor, openStore, TP, text } from './actor.ts'

test('a thread puts an object, commits it, finds its offsets and gets it', async () => {
  await using own = await openStore({ shards: 4, workers: 2 })
  await using actor = await Actor.attach(own.store)
  const seen = await actor.run(async ({ store, tp, text }) => {
    const builder = store.objectBuilder()
    const objectId = await builder.objectFor(tp)
    const range = { baseOffset: 0, lastOffset: 9, maxTimestamp: 1, position: 0, sizeBytes: 7 }
    builder.add(objectId, { topicPartition: tp, ...range })
    builder.finish(objectId, { footerPosition: 7, sizeBytes: 13 })
    const pieces = [Buffer.from('records'), Buffer.from('footer')]
    const put = store.objects.put(objectId, pieces)
    pieces[0].fill(0)
    await put
    const terms = [{ topicPartition: tp, terms: [{ term: 1, startOffset: 0 }] }]
    await store.addObjects({ objects: builder.build(), terms })
    const found = store.partition(tp.topicId, tp.partition).findByOffsetSync(5)
    return {
      found: { ...found },
      batch: (await store.findByOffsets([{ topicPartition: tp, offset: 9 }])).map(one => ({
        ...one,
      })),
      data: [
        text(await store.objects.get(objectId, found)),
        text(await store.objects.get(objectId)),
      ],
      anomalies: (await store.validate(tp, { checkStorage: true })).anomalies,
      place: [store.clusterId, store.shardCount, store.shardOf(tp), store.leaderOf(3)],
      administers: ['flush', 'status', 'share'].some(name => name in store),
    }
  })
  const { store } = own
  const found = { ...(await store.findByOffset(TP, 5)) }
  const place = [store.clusterId, 4, store.shardOf(TP), store.leaderOf(3)]
  const data = ['records', 'recordsfooter']
  assert.deepEqual(seen, { found, batch: [found], data, anomalies: [], place, administers: false })
})

test('an attached store looks up batches into columns, in memtables and in tables', async () => {
  await using own = await openStore({ shards: 2 })
  await using attached = await Metastore.attach(own.store.share())
  const append = async (baseOffset: number) => {
    const builder = attached.objectBuilder()
    const objectId = await builder.objectFor(TP)
    const range = { baseOffset, lastOffset: baseOffset + 9, maxTimestamp: 1 }
    builder.add(objectId, { topicPartition: TP, ...range, position: 0, sizeBytes: 7 })
    builder.finish(objectId, { footerPosition: 7, sizeBytes: 9 })
    const terms = [{ topicPartition: TP, terms: [{ term: 1, startOffset: baseOffset }] }]
    await attached.addObjects({ objects: builder.build(), terms })
  }
  await append(0)
  await own.store.flush()
  await append(10)
  const [route, columns] = [attached.route(TP), new ExtentColumns(3)]
  await attached.findByOffsetsInto([route, route, route], [19, 3, 20], columns)
  assert.deepEqual([...columns.baseOffsets], [10, 0, NaN])
  assert.equal(columns.errors.get(2)?.code, 'OUT_OF_RANGE')
})

test('reads send no message, and writes reach the main thread joined', async t => {
  await using own = await openStore()
  await own.rows.put(TP, 'in a table', Buffer.from('old'))
  await own.store.flush()
  await using attached = await Metastore.attach(own.store.share())
  const rows = attached.records('k')
  const posts = t.mock.method(BroadcastChannel.prototype, 'postMessage')
  const admits = t.mock.method(Commit.prototype, 'admit')
  const joins = t.mock.method(Commit.prototype, 'joinAttached')
  const before = engineOf(own.store).shards[0].here.counts.worker
  await Promise.all(Array.from({ length: 1000 }, (_, i) => rows.put(TP, `${i}`, Buffer.from('v'))))
  for (let i = 0; i < 1000; i++) assert.equal(text(await rows.get(TP, `${i}`)), 'v')
  assert.equal(text(rows.getSync(TP, 'in a table')), 'old')
  // The owner may post a view, as after the flush. A thread's message begins with a number.
  const asked = posts.mock.calls.filter(({ arguments: [all] }) => Array.isArray((all as [])?.at(0)))
  assert.deepEqual([asked.length, admits.mock.callCount()], [0, 0])
  assert.equal(engineOf(own.store).shards[0].here.counts.worker, before)
  assert.ok(joins.mock.callCount() > 0 && joins.mock.callCount() <= 20)
})

test('a store that nobody shares listens on nothing and publishes nothing', async t => {
  const listens = t.mock.method(Server.prototype, 'listen')
  await using own = await openStore()
  await own.rows.put(TP, 'a', Buffer.from('1'))
  await own.store.flush()
  const [shard] = engineOf(own.store).shards
  const atomics = t.mock.method(Atomics, 'store')
  await own.rows.put(TP, 'b', Buffer.from('2'))
  atomics.mock.resetCalls()
  assert.equal(text(own.rows.getSync(TP, 'b')), '2')
  assert.deepEqual([listens.mock.callCount(), atomics.mock.callCount()], [0, 0])
  assert.equal(shard.sharing, undefined)
  assert.equal(own.store.share(), own.store.share())
  assert.equal(listens.mock.callCount(), 1)
})

test('writes and answers that are larger than the rings arrive whole', async () => {
  await using own = await openStore({ readPath: 'worker' })
  await using actor = await Actor.attach(own.store)
  const wrong = await actor.run(async ({ rows, tp }) => {
    const values = Array.from({ length: 12 }, (_, i) => Buffer.alloc(1_000_000 - i, `${i}-value`))
    const puts = values.map((value, i) => rows.put(tp, `${i}`, value))
    const found = await Promise.all(values.map((_, i) => rows.get(tp, `${i}`)))
    await Promise.all(puts)
    return values.filter((value, i) => !value.equals(found[i] as Uint8Array)).length
  })
  assert.equal(wrong, 0)
})

test('a thread opens tables from their local files, and all threads share them', async () => {
  await using own = await openStore()
  await own.rows.put(TP, 'a', Buffer.from('1'))
  await own.store.flush()
  await own.store.close()
  await using store = await Metastore.open(own.options)
  const [table] = engineOf(store).shards[0].openTables.level0
  // Opening has read the ids of requests, perhaps from this table.
  table.memory = undefined
  await using actor = await Actor.attach(store)
  assert.equal(await actor.run(({ rows, tp, text }) => text(rows.getSync(tp, 'a'))), '1')
  await until('the owner has the table', async () => table.memory !== undefined)
})

test("a thread's snapshot keeps its rows through flushes and compactions", async () => {
  await using own = await openStore()
  await own.rows.put(TP, 'a', Buffer.from('old'))
  await using actor = await Actor.attach(own.store)
  await actor.run(({ rows, tp, kept }) => {
    kept.snapshot = rows.snapshot(tp)
  })
  await own.rows.put(TP, 'a', Buffer.from('new'))
  await own.store.compact()
  const seen = await actor.run(async ({ rows, tp, kept, text }) => {
    const snapshot = kept.snapshot as ReturnType<typeof rows.snapshot>
    const values = [rows.getSync(tp, 'a', { snapshot }), await rows.get(tp, 'a', { snapshot })]
    snapshot.release()
    return [...values, await rows.get(tp, 'a')].map(text)
  })
  assert.deepEqual(seen, ['old', 'old', 'new'])
  assert.deepEqual(engineOf(own.store).shards[0].snapshots.sequences(), [])
})

test("a thread's watch has every change from its call on, by any thread", async () => {
  await using own = await openStore()
  await using actor = await Actor.attach(own.store)
  await using here = await Metastore.attach(own.store.share())
  await own.rows.put(TP, 'before', Buffer.from('0'))
  await actor.run(({ rows, tp, kept }) => {
    kept.watch = rows.watch(tp)
  })
  const ownWatch = here.records('k').watch(TP)
  await own.rows.put(TP, 'a', Buffer.from('1'))
  const seen = await actor.run(async ({ rows, tp, kept, text }) => {
    await rows.delete(tp, 'a')
    const changes = []
    for await (const { key, value } of kept.watch as ReturnType<typeof rows.watch>) {
      if (changes.push(`${text(key)}=${text(value)}`) === 2) break
    }
    return changes
  })
  assert.deepEqual(seen, ['a=1', 'a='])
  assert.equal(text((await ownWatch.next()).value?.key), 'a')
  await ownWatch.return()
  await until('no watch is left', async () => !engineOf(own.store).shards[0].watches.isActive)
})

test('a thread reads a read replica, and sees its refreshes', async () => {
  await using own = await openStore()
  await own.rows.put(TP, 'a', Buffer.from('1'))
  await own.store.flush()
  const [dataDir, { clusterId }] = [await temporaryDirectory(), own.store]
  const replica = await ReadReplica.open({
    dataDir,
    objectStore: own.options.objectStore,
    clusterId,
  })
  await using actor = await Actor.attach(replica)
  const read = () => actor.run(async ({ rows, tp, text }) => text(await rows.get(tp, 'a')))
  assert.equal(await read(), '1')
  await own.rows.put(TP, 'a', Buffer.from('2'))
  await own.store.flush()
  await replica.refresh()
  assert.equal(await read(), '2')
  await assert.rejects(
    actor.run(({ rows, tp }) => rows.delete(tp, 'a')),
    { code: 'READ_ONLY' },
  )
  await assert.rejects(Metastore.attach(replica.share()), /shared is no metastore/)
  await replica.close()
  await assert.rejects(read(), { code: 'CLOSED' })
  await rm(dataDir, { recursive: true })
})

test('attach() names what is wrong with its value, and strangers get no seat', async () => {
  await using own = await openStore()
  const shared = structuredClone(own.store.share())
  const refused = (value: unknown, message: RegExp) =>
    assert.rejects(Metastore.attach(value as never), { code: 'INVALID_REQUEST', message })
  await refused(undefined, /must be the result of share\(\), not undefined/)
  await refused(own.options, /must be the result of share\(\)/)
  await refused({ ...shared, waymark: '0.0.1' }, /the store runs Waymark "0.0.1"/)
  await refused({ ...shared, pid: shared.pid + 1 }, /in another process/)
  const stranger = connect(shared.path).resume()
  stranger.write('x'.repeat(72))
  await once(stranger, 'close')
  assert.equal(stranger.bytesRead, 0)
  await own.store.close()
  await assert.rejects(Metastore.attach(shared), { code: 'CLOSED' })
  assert.throws(() => own.store.share(), { code: 'CLOSED' })
})

test('255 threads may be attached, and a seat serves the next one', async () => {
  await using own = await openStore()
  const attach = () => Metastore.attach(own.store.share())
  const all = await Promise.all(Array.from({ length: 255 }, attach))
  await assert.rejects(attach(), {
    code: 'OVERLOADED',
    message: /255 attachments .* once .* close/,
  })
  await all[7].records('k').put(TP, 'a', Buffer.from('1'))
  await all[7].close()
  await assert.rejects(all[7].records('k').get(TP, 'a'), { code: 'CLOSED' })
  await until('the seat is free', async () => {
    all[7] = await attach().catch(() => all[7])
    return all[7].leaderOf(0) !== undefined
  })
  await all[7].records('k').put(TP, 'b', Buffer.from('2'))
  assert.deepEqual((await all[8].records('k').getMany(TP, ['a', 'b'])).map(text), ['1', '2'])
})

test('without memory for its rings a thread is refused, and can attach later', async t => {
  await using own = await openStore()
  const shared = own.store.share()
  const Real = SharedArrayBuffer
  t.after(() => Object.assign(globalThis, { SharedArrayBuffer: Real }))
  globalThis.SharedArrayBuffer = new Proxy(Real, {
    construct() {
      throw new RangeError('Array buffer allocation failed')
    },
  })
  await assert.rejects(Metastore.attach(shared), { code: 'OVERLOADED', message: /no memory/ })
  globalThis.SharedArrayBuffer = Real
  await using attached = await Metastore.attach(shared)
  await attached.records('k').put(TP, 'a', Buffer.from('1'))
})

test('a thread with fake timers ends by itself, but not before its write is answered', async () => {
  await using own = await openStore({ durability: 'fsync' })
  const code = `
    import { mock } from 'node:test'
    import { parentPort, workerData } from 'node:worker_threads'
    mock.timers.enable()
    const { Metastore } = await import('${new URL('../../../src/index.js', import.meta.url)}')
    const store = await Metastore.attach(workerData)
    store.records('k').put(${JSON.stringify(TP)}, 'a', Buffer.from('1'))
      .then(() => parentPort.postMessage('answered'))`
  const url = new URL(`data:text/javascript,${encodeURIComponent(code)}`)
  const worker = new Worker(url, { workerData: own.store.share(), stderr: true })
  const ends = await Promise.all([once(worker, 'message'), once(worker, 'exit')])
  assert.deepEqual(ends, [['answered'], [0]])
})
