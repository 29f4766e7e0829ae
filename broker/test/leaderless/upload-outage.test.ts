/**
 * Goal: no batch is uploaded or committed long after its client has given it up.
 * Method: the bucket holds the uploads, and the test moves the clock by which the log measures them.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { clock } from 'waymark/internal'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import {
  batchOf,
  holdAppends,
  newTopic,
  oneOfEachShard,
  openKit,
  outcomeOf,
  readAll,
} from './log-kit.ts'

function skipTime(t: TestContext, ms: number): void {
  const { monotonicMs } = clock
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + ms)
}

/** Each batch gets its own object. @returns when the store has all of them */
async function queueBatches(t: TestContext, count: number) {
  const kit = await openKit()
  const log = kit.newLog({ objectBytesMax: 1 })
  const [tp] = newTopic()
  let failFirst = () => {}
  const failing = new Promise((_, reject) => {
    failFirst = () => reject(new Error('503'))
  })
  const held = kit.bucket.hold(RECORD_PUTS)
  const put = kit.store.objects.put.bind(kit.store.objects)
  const puts: Promise<unknown>[] = []
  kit.store.objects.put = (...args) => {
    puts.push(put(...args))
    return Promise.race(puts.length === 1 ? [failing, puts[0]] : puts.slice(-1)) as Promise<void>
  }
  t.after(async () => {
    held.end()
    await log.close()
    await kit[Symbol.asyncDispose]()
  })
  const outcomes = Array.from({ length: count }, () => outcomeOf(log.produce(tp, batchOf('old'))))
  await until('all uploads are queued', () => puts.length === count && held.count > 0)
  return { kit, log, tp, held, puts, failFirst, outcomes: Promise.all(outcomes) }
}

test('in an outage, one failed request ends the queued batches, and none is sent later', async t => {
  const { kit, log, tp, held, puts, failFirst, outcomes } = await queueBatches(t, 200)
  skipTime(t, 6000)
  const young = outcomeOf(log.produce(tp, batchOf('new')))
  await until('the young upload is queued', () => puts.length === 201)
  failFirst()
  await new Promise(setImmediate)
  held.end()
  assert.deepEqual(new Set(await outcomes), new Set(['KAFKA_STORAGE_ERROR']))
  assert.equal(await young, 0)
  await Promise.allSettled(puts)
  assert.ok(kit.bucket.count(RECORD_PUTS) < 100, `${kit.bucket.count(RECORD_PUTS)} puts`)
  assert.equal(await readAll(log, tp), '0:new')
})

test('slow uploads that do not fail are all committed', async t => {
  const { held, outcomes } = await queueBatches(t, 100)
  skipTime(t, 120_000)
  held.end()
  assert.deepEqual(await outcomes, [...new Array(100).keys()])
})

test('close() gives up uploads and commits at its deadline, and writes nothing later', async () => {
  await using kit = await openKit()
  const log = kit.newLog({ objectBytesMax: 1, closeTimeoutMs: 20 })
  const [tp] = newTopic()
  const appends = holdAppends(kit.store, 0)
  const append = kit.store.append
  let isCalled = false
  kit.store.append = (...args) => {
    isCalled = true
    return append(...args)
  }
  const uploaded = outcomeOf(log.produce(tp, batchOf('a')))
  await until('the commit waits', () => isCalled)
  const held = kit.bucket.hold(RECORD_PUTS)
  const uploading = outcomeOf(log.produce(tp, batchOf('b')))
  await held.reached()
  await log.close()
  assert.deepEqual([await uploaded, await uploading], ['REQUEST_TIMED_OUT', 'REQUEST_TIMED_OUT'])
  held.end()
  appends[Symbol.dispose]()
  await using next = kit.newLog()
  await next.produce(tp, batchOf('c'))
  assert.equal(await readAll(next, tp), '0:c')
})

test('the waits for a shared id and for start offsets follow the election timeout', async t => {
  await using kit = await openKit({ shards: 2, sharedObjects: true })
  const { store } = kit
  Object.defineProperty(store, 'electionTimeoutMs', { value: 3000 })
  const calls = [t.mock.method(store, 'newSharedObjectId'), t.mock.method(store, 'planFetch')]
  await using log = kit.newLog()
  await Promise.all(oneOfEachShard(store).map(tp => log.produce(tp, batchOf('a'))))
  assert.deepEqual(
    calls.map(({ mock }) => mock.calls[0].arguments[1]?.timeoutMs),
    [750, 3000],
  )
})

test('with awaitRunning, a signal ends only the puts that are queued', async () => {
  await using kit = await openKit()
  const held = kit.bucket.hold(RECORD_PUTS)
  const ending = new AbortController()
  const options = { signal: ending.signal, awaitRunning: true }
  const outcomes = Array.from({ length: 200 }, () =>
    kit.store.objects.put(crypto.randomUUID(), Buffer.from('tea'), options).catch(e => e.code),
  )
  await held.reached()
  ending.abort()
  assert.equal(await outcomes[199], 'UNAVAILABLE')
  held.end()
  const stored = (await Promise.all(outcomes)).filter(code => code === undefined)
  assert.equal((await kit.bucket.storedKeys('object/')).length, stored.length)
  assert.ok(stored.length > 0)
})
