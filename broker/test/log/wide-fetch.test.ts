/**
 * Goal: a wide fetch pauses, and its answer is right whatever happens meanwhile.
 * Method: the handler over a metastore in memory. Each walk pauses as soon as it may.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextTurn } from 'waymark/internal'
import { until } from '../../../test/support/until.ts'
import { SLICE_ITEMS, STEP_ITEMS } from '../../src/base/in-slices.ts'
import { sharesOf } from '../../src/memory/shares.ts'
import { clientMemoryOf } from '../../src/network/client-memory.ts'
import { RequestRoom } from '../../src/network/request-room.ts'
import { APIS } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { fetch } from '../../src/requests/fetch.ts'
import { newBatch } from '../batches.ts'
import { newBuffers } from '../support/buffers.ts'
import { Pauses } from '../support/pauses.ts'
import { append, fetchAll, MIB, offsetsOf, requestOf, SIZE } from './fetches.ts'
import { newBroker, newClient, openStorage, TOPIC_ID } from './storage.ts'

const FOR_EVER = { maxWaitMs: 600_000 }
const TIMEOUT = { timeout: 60_000 }
/** The pauses of a fetch of STEP_ITEMS + 1 entries before it waits: one for each walk. */
const PAUSES_BEFORE_WAIT = 6

/** Partition 0 at this offset, and then many entries of partition 1. */
function wideFrom(offset: number, count = STEP_ITEMS) {
  return [{ partition: 0, offset }, ...new Array(count).fill({ partition: 1, offset: 0 })]
}

test('a commit during any pause wakes a wide fetch', TIMEOUT, async t => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const broker = newBroker(storage.store, logs, 2)
  const [log, other] = await Promise.all([0, 1].map(partition => logs.open(TOPIC_ID, partition)))
  const pauses = new Pauses(t)
  for (let at = 0; at < PAUSES_BEFORE_WAIT; at++) {
    pauses.count = 0
    pauses.during = index => index === at && append(logs, 0, 1)
    const [answer] = await fetchAll(broker, wideFrom(at), FOR_EVER)
    assert.deepEqual(offsetsOf(answer), [at])
    assert.equal(log.watchers.size + other.watchers.size, 0)
  }
})

test('a wide fetch ends if its logs are dropped during any pause', TIMEOUT, async t => {
  await using storage = await openStorage()
  const pauses = new Pauses(t)
  for (let at = 0; at < PAUSES_BEFORE_WAIT; at++) {
    const logs = storage.newLogs()
    await Promise.all([0, 1].map(partition => logs.open(TOPIC_ID, partition)))
    pauses.count = 0
    pauses.during = index => index === at && logs.close()
    const answers = await fetchAll(newBroker(storage.store, logs, 2), wideFrom(0), FOR_EVER)
    assert.ok(answers.some(({ errorCode }) => errorCode === ERROR.NOT_LEADER_OR_FOLLOWER))
  }
})

test('thousands of entries of one log share a watcher, and all are woken', TIMEOUT, async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const log = await logs.open(TOPIC_ID, 1)
  const fetching = fetchAll(newBroker(storage.store, logs, 2), wideFrom(0, 3000), FOR_EVER)
  await until(() => log.watchers.size > 0)
  assert.equal(log.watchers.size, 1)
  await append(logs, 1, 1)
  assert.equal((await fetching).filter(one => offsetsOf(one).length === 1).length, 3000)
})

test('the fetches that one commit wakes go on in several steps', TIMEOUT, async t => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const broker = newBroker(storage.store, logs, 1)
  const log = await logs.open(TOPIC_ID, 0)
  const count = 3 * SLICE_ITEMS
  let answered = 0
  const fetches = Array.from({ length: count }, () =>
    fetchAll(broker, [{ partition: 0, offset: 0 }], FOR_EVER).then(() => answered++),
  )
  await until(() => log.watchers.size === count)
  const goOn: (() => void)[] = []
  new Pauses(t).during = () => new Promise<void>(resolve => goOn.push(resolve))
  await append(logs, 0, 1)
  await nextTurn()
  // The commit shares the step's budget, and up to an eighth is carried over from earlier turns.
  assert.ok(answered <= SLICE_ITEMS && answered >= (7 / 8) * SLICE_ITEMS - 1, `${answered} answers`)
  for (const resume of goOn) resume()
  await Promise.all(fetches)
})

test('a fetch that pauses counts with all the records that it will take', async t => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const log = await logs.open(TOPIC_ID, 0)
  await append(logs, 0, 1)
  const room = new RequestRoom(
    clientMemoryOf(64 * MIB, sharesOf(64 * MIB), newBuffers()),
    APIS.Fetch.request.api,
    100,
  )
  const count = 2 * STEP_ITEMS
  const read = t.mock.method(log.tail, 'read')
  const counted: number[] = []
  new Pauses(t).during = async () => {
    await nextTurn()
    if (read.mock.callCount() > 0 && read.mock.callCount() < count) counted.push(room.answerBytes)
  }
  const request = requestOf(new Array(count).fill({ partition: 0, offset: 0 }), {})
  await fetch.handle(newBroker(storage.store, logs, 1), request, { ...newClient(11), room })
  assert.ok(counted.length > 0 && counted.every(sizeBytes => sizeBytes >= count * SIZE))
  assert.equal(room.answerBytes, count * SIZE)
})

test('many small batches are taken and checked in steps', async t => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const log = await logs.open(TOPIC_ID, 0)
  const offsets = [...new Array(4000).keys()]
  await Promise.all(offsets.map(() => log.append(newBatch())))
  const pauses = new Pauses(t)
  const read = (from: typeof logs, bytes?: number) =>
    fetchAll(newBroker(storage.store, from, 1), [{ partition: 0, offset: 0, bytes: bytes ?? MIB }])
  assert.deepEqual(offsetsOf((await read(logs, 1000 * SIZE))[0]), offsets.slice(0, 1000))

  pauses.during = () => log.tail.removeBefore(2 * STEP_ITEMS)
  assert.deepEqual(offsetsOf((await read(logs))[0]), offsets.slice(0, STEP_ITEMS))

  const cold = storage.newLogs()
  const checked = [0]
  pauses.during = () => checked.push(cold.extents.checkedBytes)
  assert.deepEqual(offsetsOf((await read(cold))[0]), offsets)
  assert.equal(checked.at(-1), offsets.length * SIZE)
  assert.ok(
    checked.every((bytes, i) => i === 0 || bytes - checked[i - 1] < 70_000),
    `${checked}`,
  )
})
