/**
 * Goal: the bucket knows an object before it is committed, at little cost; and a batch that a
 * restore may adopt gets no error that says that it is not written.
 * Method: logs over a metastore in memory, whose calls are counted, held and failed.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Metastore, MetastoreError } from 'waymark'
import { clock } from 'waymark/internal'
import { until } from '../../../test/support/until.ts'
import type { Logs } from '../../src/log/logs.ts'
import { decodeProducer, producerKey } from '../../src/log/producers/producers.ts'
import { RUN_KEY, RUN_ROWS, RunIds, runRow } from '../../src/log/upload/run-ids.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { homeOf } from '../../src/topics/home.ts'
import { Fence } from '../../src/topics/writes.ts'
import { newBatch } from '../batches.ts'
import { openStorage, TOPIC_ID, withCalls } from './storage.ts'

const HOUR_MS = 3_600_000
/** Each batch gets an object of its own. */
const LONE = { objectBytesMax: 1, isRestorable: true }
const UNKNOWN = { code: ERROR.REQUEST_TIMED_OUT }

async function send(logs: Logs, batch = newBatch()): Promise<number | { code: number }> {
  const log = await logs.open(TOPIC_ID, 0)
  const mustBeginAtZero = logs.newLeaders.isNew(0)
  return await log.append(batch, { mustBeginAtZero }).catch(({ code }) => ({ code }))
}

async function namedIds(store: Metastore): Promise<string[]> {
  const row = await homeOf(store, 0).records(RUN_ROWS).get(RUN_KEY)
  return row === undefined ? [] : runRow.decode(row).objectIds
}

test('each object is shipped by name before its commit, with few shipments', async () => {
  await using storage = await openStorage()
  const { store } = storage
  let [shipped, shipments] = [[] as string[], 0]
  const unnamed: string[] = []
  const calls: Partial<Metastore> = {
    async shipTail(options) {
      const named = await namedIds(store)
      await store.shipTail(options)
      shipped = named
      shipments++
    },
    addObjects(request, options) {
      const ids = request.objects.map(({ objectId }) => objectId)
      unnamed.push(...ids.filter(id => !shipped.includes(id)))
      return store.addObjects(request, options)
    },
  }
  const logs = storage.newLogs(LONE, calls)
  await Promise.all(Array.from({ length: 1000 }, () => send(logs)))
  assert.deepEqual(unnamed, [])
  assert.ok(shipments > 1 && shipments <= 10, `${shipments} shipments for 1000 objects`)
  const { extents } = await store.partition(TOPIC_ID, 0).listExtents()
  const used = extents.map(({ objectId }) => objectId).filter(id => shipped.includes(id))
  assert.deepEqual(used, shipped.slice(0, used.length), 'ids are taken in the order of the row')
})

test('the upload does not wait for the shipments, and the commit does', async () => {
  await using storage = await openStorage()
  const { store } = storage
  const held = new Set(['run', 'topics'])
  let [uploads, topicShipments] = [0, 0]
  const put: Metastore['objects']['put'] = async (...call) => {
    await store.objects.put(...call)
    uploads++
  }
  const topicsShipped = (): Promise<void> => {
    topicShipments++
    return until(() => !held.has('topics'))
  }
  const shipTail = (): Promise<void> => until(() => !held.has('run'))
  const calls = { shipTail, objects: withCalls(store.objects, { put }) }
  const logs = storage.newLogs({ ...LONE, topicsShipped }, calls)
  const sent = send(logs)
  await until(() => uploads > 0)
  held.delete('run')
  await until(() => topicShipments > 0)
  await assert.rejects(store.partition(TOPIC_ID, 0).getOffsets(), { code: 'MISSING_PARTITION' })
  held.delete('topics')
  assert.deepEqual([await sent, await send(logs), topicShipments], [0, 1, 1])
})

test('a bucket that nobody restores from gets no row and no shipment', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs({}, { shipTail: () => assert.fail('shipped') })
  assert.deepEqual([await send(logs), await namedIds(storage.store)], [0, []])
})

test('a shipment is tried again, and one that cannot succeed ends the run', async () => {
  await using storage = await openStorage()
  const failures = [new MetastoreError('UNAVAILABLE', 'busy'), new MetastoreError('CONFLICT', 'no')]
  const shipTail = async (): Promise<void> => {
    if (failures.length > 0) throw failures.shift()
  }
  const logs = storage.newLogs(LONE, { shipTail })
  assert.deepEqual([await send(logs), failures], [UNKNOWN, []])
  const first = await namedIds(storage.store)
  assert.equal(await send(logs), 0)
  assert.ok((await namedIds(storage.store)).every(id => !first.includes(id)))
})

test('a run that has ended does not replace the row of its successor', async () => {
  await using storage = await openStorage()
  const { store } = storage
  // Both runs have the same term, so the fence refuses neither.
  const fence = new Fence(0, store.leaderOf(0)?.term as number)
  const run = {
    shard: 0,
    fence,
    isRestorable: true,
    dropped: undefined,
    patienceMs: 10_000,
    fail() {},
  }
  await new RunIds(store, run).begin()
  const named = await namedIds(store)
  const ended = { ...run, dropped: undefined as Error | undefined }
  const beginning = new RunIds(store, ended).begin()
  ended.dropped = new Error('the run has ended')
  await assert.rejects(beginning, ended.dropped)
  assert.deepEqual(await namedIds(store), named)
})

test('at the end of a run, only batches that are not sealed get a definite error', async () => {
  await using storage = await openStorage()
  const { objects } = storage.store
  let isHeld = true
  const put = async (): Promise<void> => {
    await until(() => !isHeld)
    throw new Error('no access')
  }
  const options = { isRestorable: true, uploadIntervalMs: HOUR_MS, objectBytesMax: 1000 }
  const logs = storage.newLogs(options, { objects: withCalls(objects, { put }) })
  const log = await logs.open(TOPIC_ID, 0)
  const sent = [newBatch({ value: Buffer.alloc(1000) }), newBatch()].map(batch => send(logs, batch))
  await until(() => log.end === 2)
  isHeld = false
  assert.deepEqual(await Promise.all(sent), [UNKNOWN, { code: ERROR.KAFKA_STORAGE_ERROR }])
})

test('the row names no id that was too old to be used', async t => {
  await using storage = await openStorage()
  const logs = storage.newLogs(LONE)
  await send(logs)
  const later = clock.wallMs() + HOUR_MS
  t.mock.method(clock, 'wallMs', () => later)
  await send(logs)
  const { extents } = await storage.store.partition(TOPIC_ID, 0).listExtents()
  const used = extents.map(({ objectId }) => objectId)
  assert.deepEqual((await namedIds(storage.store)).slice(0, 2), used)
})

test("a producer's row has only committed batches, also when its epoch changes", async () => {
  await using storage = await openStorage()
  const { store } = storage
  let commits = 0
  const addObjects: Metastore['addObjects'] = (...call) =>
    ++commits === 1 ? store.addObjects(...call) : Promise.reject(new Error('no commit'))
  let puts = 0
  const put: Metastore['objects']['put'] = async (...call) => {
    if (++puts > 1) await until(() => commits > 0)
    await store.objects.put(...call)
  }
  const logs = storage.newLogs(LONE, { addObjects, objects: withCalls(store.objects, { put }) })
  const sent = [0, 1].map(producerEpoch =>
    send(logs, newBatch({ producerId: 5, producerEpoch, baseSequence: 0 })),
  )
  assert.deepEqual(await Promise.all(sent), [0, UNKNOWN])
  const row = await store.partition(TOPIC_ID, 0).records('producers').get(producerKey(5))
  const { epoch, batches } = decodeProducer(row)
  assert.deepEqual([epoch, batches.length], [0, 1])
})

test('for a minute, a new leader lets no unknown producer begin in the middle', async t => {
  await using storage = await openStorage()
  const [member] = storage.store.members()
  const topicIds = async (): Promise<string[]> => ['old']
  const logs = storage.newLogs({ topicIds }, { members: () => [member, { ...member, nodeId: 2 }] })
  const sendAt = (producerId: number, baseSequence: number) =>
    send(logs, newBatch({ producerId, producerEpoch: 0, baseSequence }))
  assert.deepEqual(await sendAt(5, 1), { code: ERROR.NOT_LEADER_OR_FOLLOWER })
  assert.deepEqual([await sendAt(5, 0), await sendAt(5, 1)], [0, 1])
  const byAge = ['old', 'created since'].map(topicId => logs.newLeaders.isNew(0, topicId))
  assert.deepEqual(byAge, [true, false])
  const { monotonicMs } = clock
  t.mock.method(clock, 'monotonicMs', () => monotonicMs.call(clock) + 60_000)
  assert.equal(await sendAt(6, 1), 2)
})
