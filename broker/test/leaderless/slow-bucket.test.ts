/**
 * Goal: GETs that are slow, hang or fail stop no other partition of a LeaderlessLog, have bounded
 * memory, and do not outlive their callers.
 * Method: GETs that end when the test says so. A call that waited for them would hang.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Metastore, TopicPartition } from 'waymark'
import { until } from '../../../test/support/until.ts'
import { PATIENCE_MS } from '../../src/log/read/piece.ts'
import { nameOfError } from '../../src/protocol/error-names.ts'
import {
  atSequence,
  batchOf,
  fetched,
  type LogKit,
  newTopic,
  openKit,
  outcomeOf,
  sized,
} from './log-kit.ts'
import { at, MIB, storeObject } from './read-kit.ts'

const TIMEOUT = { timeout: 120_000 }
const BRIEFLY = { waitMs: 1 }
const PATIENTLY = { waitMs: 3_600_000 }
/** The small GETs that a log sends side by side. */
const PLACES = 128

let kit: LogKit
/** Each has one small object of its own. */
let many: TopicPartition[]
before(async () => {
  kit = await openKit()
  many = newTopic(300)
  await Promise.all(many.map(tp => storeObject(kit.store, [tp], [batchOf('a')])))
})
after(() => kit[Symbol.asyncDispose]())

/** Holds the GETs of the objects with these keys, or of all. */
function holdGets(t: TestContext, keys?: readonly string[]) {
  const { objects } = kit.store
  const real = objects.get.bind(objects)
  const waiting: ((error?: Error) => Promise<unknown>)[] = []
  const held = {
    count: 0,
    sizeBytes: 0,
    /** Ends the GETs so far. Later ones are held again. */
    async end(error?: Error): Promise<void> {
      await Promise.allSettled(waiting.splice(0).map(end => end(error)))
      await sleep(1)
    },
  }
  const get: Metastore['objects']['get'] = (id, range, options) => {
    if (keys !== undefined && !keys.includes(`object/${id}`)) return real(id, range, options)
    held.count++
    held.sizeBytes += range?.sizeBytes ?? 0
    return new Promise(resolve =>
      waiting.push(error => {
        const getting = error === undefined ? real(id, range, options) : Promise.reject(error)
        resolve(getting)
        return getting
      }),
    )
  }
  t.mock.method(objects, 'get', get)
  return held
}

test(
  'an object that hangs stops no other partition, and later fetches join its GET',
  TIMEOUT,
  async t => {
    await using log = kit.newLog()
    const [healthy, ...stuck] = newTopic(21)
    const held = holdGets(t, [await storeObject(kit.store, stuck, [sized('a', 200)])])
    for (const tp of [healthy, stuck[0]]) await log.produce(tp, batchOf('b'))
    const requests = (offset: number) => [...stuck.map(tp => at(tp, 0)), at(healthy, offset)]
    const nothing = stuck.map(() => '')
    assert.deepEqual(await fetched(log, requests(0), BRIEFLY), [...nothing, '0:b'])
    // Each stuck partition would take the whole budget.
    assert.deepEqual(await fetched(log, requests(0), { maxBytes: 100 }), [...nothing, '0:b'])
    assert.deepEqual(await fetched(log, requests(1), BRIEFLY), [...nothing, ''])
    const waiting = fetched(log, requests(1), PATIENTLY)
    await storeObject(kit.store, [healthy], [batchOf('c')])
    assert.deepEqual(await waiting, [...nothing, '1:c'])
    const joining = fetched(log, [at(stuck[0], 0)], PATIENTLY)
    await held.end()
    assert.deepEqual([await joining, held.count], [['0:a 1:b'], 1])
  },
)

test('GETs that end between two fetches are not lost, even without a cache', TIMEOUT, async t => {
  await using log = kit.newLog({ cacheBytesMax: 0 })
  const held = holdGets(t)
  const requests = many.slice(0, 3).map(tp => at(tp, 0))
  for (let i = 0; i < 2; i++) assert.deepEqual(await fetched(log, requests, BRIEFLY), ['', '', ''])
  await held.end()
  await log.produce(newTopic()[0], batchOf('evicts'))
  assert.deepEqual(await fetched(log, requests, BRIEFLY), ['0:a', '0:a', '0:a'])
  assert.equal(held.count, 3)
})

test(
  'while every GET of backlogs hangs, their memory is bounded and new records pass',
  TIMEOUT,
  async t => {
    await using log = kit.newLog({ cacheBytesMax: 32 * MIB })
    const [live, first, ...lagging] = newTopic(14)
    const batches = new Array(4).fill(sized('a', 1_000_000))
    // This GET shows that the link is wide, so only the memory limits the others.
    await storeObject(kit.store, [first], batches)
    assert.deepEqual(await fetched(log, [at(first, 3)], PATIENTLY), ['3:a'])
    const held = holdGets(
      t,
      await Promise.all(lagging.map(tp => storeObject(kit.store, [tp], batches))),
    )
    assert.deepEqual(await fetched(log, [at(live, 0)]), [''])
    for (let i = 0; i < 3; i++)
      await Promise.all(lagging.map(tp => log.fetch([at(tp, 0)], BRIEFLY)))
    assert.ok(held.count > 2 && held.sizeBytes < 24 * MIB, `${held.sizeBytes} bytes`)
    await storeObject(kit.store, [live], [sized('new', 1_000_000)])
    assert.deepEqual(await fetched(log, [at(live, 0)]), ['0:new'])

    let served = 0
    const fetching = lagging.map(tp => fetched(log, [at(tp, 3)]).finally(() => served++))
    await until(() => held.end().then(() => served === lagging.length))
    assert.deepEqual(new Set((await Promise.all(fetching)).flat()), new Set(['3:a']))
  },
)

test('in an outage, all fetches and searches fail with the first GETs', TIMEOUT, async t => {
  await using log = kit.newLog()
  const held = holdGets(t)
  const searches = many.map(tp => log.listOffset(tp, 0))
  await until(() => held.count === PLACES)
  const fetching = log.fetch(many.map(tp => at(tp, 0)))
  // This joins all GETs, so they are overdue after the pause.
  await log.fetch(
    many.map(tp => at(tp, 0)),
    BRIEFLY,
  )
  await sleep(1.1 * PATIENCE_MS)
  const sent = held.count
  await held.end(new Error('503'))
  const results = [...(await Promise.all(searches)), ...(await fetching)]
  const errors = new Set(results.map(({ errorCode }) => nameOfError(errorCode)))
  assert.deepEqual([errors, held.count], [new Set(['KAFKA_STORAGE_ERROR']), sent])
  assert.ok(sent < many.length)
})

test('a slow failure beside GETs that succeed is no outage', TIMEOUT, async t => {
  await using log = kit.newLog()
  const slow = holdGets(t)
  const bad = holdGets(t, [`object/${(await kit.store.findByOffset(many[0], 0)).objectId}`])
  const failing = log.listOffset(many[0], 0)
  await until(() => bad.count === 1)
  let ended = 0
  const searches = many.slice(1).map(tp => log.listOffset(tp, 0).finally(() => ended++))
  await sleep(2 * PATIENCE_MS)
  await slow.end()
  await bad.end(new Error('500'))
  assert.equal(nameOfError((await failing).errorCode), 'KAFKA_STORAGE_ERROR')
  await until(() => slow.end().then(() => ended === searches.length))
  assert.ok((await Promise.all(searches)).every(({ offset }) => offset === 0))
  // Mocks are restored in their order, which would leave the first one in place.
  t.mock.reset()
  Reflect.deleteProperty(kit.store.objects, 'get')
})

test("a signal ends a fetch and its queued GETs, but not another reader's", TIMEOUT, async t => {
  await using log = kit.newLog()
  const held = holdGets(t)
  const leaving = new AbortController()
  const fetching = log.fetch(
    many.map(tp => at(tp, 0)),
    { signal: leaving.signal },
  )
  await until(() => held.count === PLACES)
  const staying = fetched(log, [at(many[299], 0)])
  await log.fetch([at(many[299], 0)], BRIEFLY)
  leaving.abort(new Error('gone'))
  await assert.rejects(fetching, /gone/)
  await held.end()
  await until(() => held.count > PLACES)
  await held.end()
  assert.deepEqual([await staying, held.count], [['0:a'], PLACES + 1])
})

test('a signal ends searches by time, and their queued GETs', TIMEOUT, async t => {
  await using log = kit.newLog()
  const held = holdGets(t)
  const leaving = new AbortController()
  const searches = many.map(tp => log.listOffset(tp, 0, { signal: leaving.signal }))
  await until(() => held.count === PLACES)
  leaving.abort(new Error('gone'))
  await Promise.all(searches.map(search => assert.rejects(search, /gone/)))
  await held.end()
  assert.equal(held.count, PLACES)
})

test('the queued GETs of a consumer that has left expire', TIMEOUT, async t => {
  await using log = kit.newLog()
  const held = holdGets(t)
  await log.fetch(
    many.map(tp => at(tp, 0)),
    BRIEFLY,
  )
  await sleep(5 * PATIENCE_MS)
  await held.end()
  assert.equal(held.count, PLACES)
})

test('close() ends fetches, both kinds of search, and their queued GETs', TIMEOUT, async t => {
  const log = kit.newLog()
  const [tp] = newTopic()
  const batches = Array.from({ length: 7 }, (_, i) => atSequence(i, 'a'))
  await storeObject(kit.store, [tp], batches)
  const held = holdGets(t)
  const retrying = outcomeOf(log.produce(tp, batches[0]))
  const searching = log.listOffset(many[0], 0)
  await until(() => held.count === 2)
  const fetching = fetched(
    log,
    many.map(one => at(one, 0)),
  )
  await until(() => held.count === PLACES + 2)
  await log.close()
  const errors = new Set([nameOfError((await searching).errorCode), ...(await fetching)])
  assert.deepEqual(errors, new Set(['NOT_LEADER_OR_FOLLOWER']))
  assert.equal(await retrying, 'REQUEST_TIMED_OUT')
  await held.end()
  assert.equal(held.count, PLACES + 2)
})
