/**
 * Goal: an object of any number of batches is gathered and committed over several turns
 * of the event loop, also with a cloud's defaults. A run that ends in a pause writes nothing wrong.
 * Method: counts in each turn, on a clock that only the counted work moves.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { LeaderChange, Metastore } from 'waymark'
import { nextTurn } from 'waymark/internal'
import { until } from '../../../test/support/until.ts'
import { STEP_ITEMS } from '../../src/base/in-slices.ts'
import { WAKING_MAX } from '../../src/base/waking.ts'
import type { Logs } from '../../src/log/logs.ts'
import { KnownProducers, VISITED_MAX } from '../../src/log/producers/known-producers.ts'
import { PartitionState } from '../../src/log/state/partition-state.ts'
import { Extent, ObjectBody } from '../../src/log/upload/object-body.ts'
import { decodeFooter } from '../../src/log/upload/object-format.ts'
import { notWritten } from '../../src/log/upload/outcome.ts'
import { LEASED_BYTES_MIN, release } from '../../src/memory/buffer-pool.ts'
import { ERROR, type KafkaError } from '../../src/protocol/errors.ts'
import { RecordBatch } from '../../src/protocol/record-batch.ts'
import { batchBytes, newBatch } from '../batches.ts'
import { newBuffers } from '../support/buffers.ts'
import { newMeter, range } from './meter.ts'
import { openStorage, type Storage, TOPIC_ID, withCalls } from './storage.ts'

const CLOUD = { objectBatchesMax: Number.POSITIVE_INFINITY }
const WIDE = 8 * STEP_ITEMS
const IDEMPOTENT = { producerId: 7, producerEpoch: 0, baseSequence: 0 }

function openAll(logs: Logs, count: number) {
  return Promise.all(range(count).map(partition => logs.open(TOPIC_ID, partition)))
}

/** Calls `onCall` before each call of a partition's method. */
function meet(t: TestContext, name: 'rowsWith' | 'onDropped', onCall: () => void): void {
  const method = PartitionState.prototype[name]
  t.mock.method(PartitionState.prototype, name, function (this: unknown, ...call: unknown[]) {
    onCall()
    return Reflect.apply(method, this, call)
  })
}

/** Logs that believe that another node has taken their shard when `lose` is called. */
function newLosingLogs(storage: Storage) {
  let tell = (_: LeaderChange): void => {}
  const on = ((_: string, listener: typeof tell) => (tell = listener)) as unknown as Metastore['on']
  const logs = storage.newLogs(CLOUD, { on })
  return { logs, lose: () => tell({ shard: 0, nodeId: 2, term: 99 } as LeaderChange) }
}

test('the rows of a wide commit are made in several turns, and written in one call', async t => {
  await using storage = await openStorage()
  const all = await openAll(storage.newLogs(CLOUD), WIDE)
  const meter = newMeter(t, STEP_ITEMS / 2)
  meet(t, 'rowsWith', meter.count)
  await Promise.all(all.map(log => log.append(newBatch(IDEMPOTENT))))
  assert.ok(meter.most <= 2 * STEP_ITEMS, `a turn has made the rows of ${meter.most} partitions`)
  const { objects } = await storage.store.listObjects(0)
  assert.deepEqual(
    objects.map(({ extentCount }) => extentCount),
    [WIDE],
  )
  const next = await storage.newLogs().open(TOPIC_ID, WIDE - 1)
  assert.equal(await next.append(newBatch(IDEMPOTENT)), 0)
  assert.equal(next.end, 1)
})

test('a run that ends while its commit is made commits nothing, and answers all', async t => {
  await using storage = await openStorage()
  const { logs, lose } = newLosingLogs(storage)
  const all = await openAll(logs, WIDE)
  const meter = newMeter(t, STEP_ITEMS / 2)
  meet(t, 'rowsWith', () => {
    if (meter.most === 0) setImmediate(lose)
    meter.count()
  })
  const codeOf = ({ code }: KafkaError) => code
  const codes = await Promise.all(all.map(log => log.append(newBatch(IDEMPOTENT)).catch(codeOf)))
  assert.deepEqual([...new Set(codes)], [ERROR.REQUEST_TIMED_OUT])
  await logs.close()
  assert.deepEqual((await storage.store.listObjects(0)).objects, [])
})

test('objects that are full by their batches share a commit', async () => {
  await using storage = await openStorage()
  const commits: number[] = []
  const addObjects: Metastore['addObjects'] = (request, options) => {
    commits.push(request.objects.length)
    return storage.store.addObjects(request, options)
  }
  // Uploads end in any order, so the response for the lowest id is held back.
  const held = new Map<string, () => void>()
  let uploaded = 0
  const put: Metastore['objects']['put'] = async (id, ...rest) => {
    const result = await storage.store.objects.put(id, ...rest)
    await new Promise<void>(resolve => {
      held.set(id as string, resolve)
      uploaded++
      for (const later of [...held.keys()].sort().slice(1)) held.get(later)?.()
    })
    return result
  }
  const objects = withCalls(storage.store.objects, { put })
  const all = await openAll(storage.newLogs({}, { addObjects, objects }), 4000)
  const appends = all.map(log => log.append(newBatch(IDEMPOTENT)))
  await until('all objects are uploaded', () => uploaded === 4)
  await nextTurn()
  for (const respond of held.values()) respond()
  await Promise.all(appends)
  assert.deepEqual(commits, [4])
})

test('a long extent is shown to consumers in several turns, and settled at its end', async t => {
  await using storage = await openStorage()
  const log = await storage.newLogs(CLOUD).open(TOPIC_ID, 0)
  const meter = newMeter(t)
  const settled = new Set<number>()
  let shown = 0
  log.watchers.add(() => {
    settled.add(log.settled)
    for (; shown < log.committed; shown++) meter.count()
  })
  const count = 8 * WAKING_MAX
  await Promise.all(range(count).map(() => log.append(newBatch())))
  assert.ok(meter.most <= 3 * WAKING_MAX, `a turn has shown ${meter.most} batches`)
  assert.deepEqual([...settled, log.settled], [0, count])
  assert.equal(log.tail.read(0, 2 ** 30)?.length, count)
})

/** A body whose batches lie in one leased frame, which the caller holds. */
function newBody(t: TestContext) {
  const bytes = batchBytes()
  const count = 4 * WIDE
  const frame = newBuffers()
    .lease(Math.max(LEASED_BYTES_MIN, count * bytes.length))
    .fill(bytes)
  const meter = newMeter(t, STEP_ITEMS)
  const extents = range(count).map(partition => {
    const extent = new Extent({ handle: { topicId: TOPIC_ID, partition } as never }, 0)
    extent.add(new RecordBatch(frame.subarray(partition * bytes.length).subarray(0, bytes.length)))
    return extent
  })
  const body = new ObjectBody(extents)
  for (const { batches } of extents) {
    const [batch] = batches
    const get = () => {
      meter.count()
      return batch
    }
    Object.defineProperty(batches, 0, { get })
  }
  return { body, frame, meter, count, isReleased: () => frame.includes('released') }
}

test('a body is gathered in several turns, and holds its batches during the upload', async t => {
  const { body, frame, meter, count, isReleased } = newBody(t)
  const object = await body.lend(async pieces => {
    release(frame)
    assert.equal(isReleased(), false)
    return Buffer.concat(pieces)
  })
  assert.equal(isReleased(), true)
  assert.ok(meter.most <= count / 4, `a turn has gathered ${meter.most} batches`)
  assert.equal(object.length, body.sizeBytes)
  const last = decodeFooter(object)[count - 1]
  assert.deepEqual(last.topicPartition, { topicId: TOPIC_ID, partition: count - 1 })
  assert.deepEqual(object.subarray(last.position, body.footerPosition), batchBytes())
})

test('a body whose run ends in a pause is not uploaded, and lets its batches go', async t => {
  const { body, frame, isReleased } = newBody(t)
  const run = { dropped: undefined as KafkaError | undefined }
  const lending = body.lend(async () => assert.fail('it was uploaded'), run)
  run.dropped = notWritten(new Error('another term'))
  release(frame)
  await assert.rejects(lending, run.dropped)
  assert.equal(isReleased(), true)
})

for (const cause of ['a lost shard', 'a deleted topic'] as const) {
  test(`the partitions of ${cause} are dropped in several turns, and none is used`, async t => {
    await using storage = await openStorage()
    const { logs, lose } = newLosingLogs(storage)
    const all = await openAll(logs, WIDE)
    const meter = newMeter(t, STEP_ITEMS / 2)
    meet(t, 'onDropped', meter.count)
    if (cause === 'a lost shard') lose()
    else logs.remove(TOPIC_ID)
    assert.equal(logs.get(TOPIC_ID, WIDE - 1), undefined)
    while (all.some(({ dropped }) => dropped === undefined)) await nextTurn()
    assert.ok(meter.most <= 2 * STEP_ITEMS, `a turn has dropped ${meter.most} partitions`)
  })
}

test('a state that is read while a lost shard is dropped stays, if its term is later', async t => {
  await using storage = await openStorage()
  const { logs, lose } = newLosingLogs(storage)
  const all = await openAll(logs, WIDE)
  const [last] = all.splice(-1)
  Object.assign(last, { term: 100 })
  meet(t, 'onDropped', newMeter(t, STEP_ITEMS / 2).count)
  lose()
  while (all.some(({ dropped }) => dropped === undefined)) await nextTurn()
  await nextTurn()
  assert.equal(last.dropped, undefined)
})

test('producers are forgotten some at a time, and stay within their limit', () => {
  const statesMax = 40 * VISITED_MAX
  const known = new KnownProducers(statesMax * 1024)
  let [forgotten, most] = [0, 0]
  for (const _ of range(2 * statesMax)) {
    const keeper = {
      forgetIdleProducers(): void {
        forgotten++
        known.note(keeper, 0)
      },
    }
    forgotten = 0
    known.makeRoom()
    most = Math.max(most, forgotten)
    known.note(keeper, 1)
    assert.ok(known.usedBytes() <= known.bytesMax)
  }
  assert.equal(most, VISITED_MAX)
})
