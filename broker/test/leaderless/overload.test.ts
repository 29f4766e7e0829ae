/**
 * Goal: an overloaded LeaderlessLog keeps the promises of ready() and close(), and a slow bucket
 * gets larger objects.
 * Method: the bucket holds the uploads, and the test moves the clock by which the log measures.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { clock } from 'waymark/internal'
import { simulateClock } from '../../../test/support/simulated-clock.ts'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { setCloseDeadline } from '../../src/leaderless/produce/close-deadline.ts'
import { Scrape } from '../metrics/scrape.ts'
import { batchOf, newTopic, openKit, outcomeOf, readAll, sized } from './log-kit.ts'

const REFUSED = 'NOT_ENOUGH_REPLICAS'

/** A log with so many uploads that do not end. */
async function withHeldUploads(t: TestContext, uploads: number, sizeBytes: number) {
  const kit = await openKit()
  const log = kit.newLog({ batchBytesMax: 3_000_000 })
  const [tp] = newTopic()
  const held = kit.bucket.hold(RECORD_PUTS)
  t.after(async () => {
    held.end()
    await log.close()
    await kit[Symbol.asyncDispose]()
  })
  for (let count = 1; count <= uploads; count++) {
    void log.produce(tp, sized('old', sizeBytes))
    await until('the upload is held', () => held.count === count)
  }
  return { kit, log, tp, held }
}

/** A log whose two uploads have not ended for 25 s. */
async function overloaded(t: TestContext) {
  const scene = await withHeldUploads(t, 2, 900_000)
  const { monotonicMs } = clock
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + 25_000)
  return scene
}

test('an overload refuses a batch without an upload, but none that cannot be sent again', async t => {
  const { kit, log, tp, held } = await overloaded(t)
  const outcomes = [undefined, { timeoutMs: -1, client: 'a' }, { timeoutMs: Infinity }].map(
    options => outcomeOf(log.produce(tp, batchOf('new'), options)),
  )
  const refused = (await Scrape.of(kit.store)).by('cause', 'refused_batches_total')
  assert.deepEqual(refused, { bucket: 2, memory: 0 })
  held.end()
  await log.close()
  assert.deepEqual(await Promise.all(outcomes), [REFUSED, REFUSED, 2])
  await using reader = kit.newLog()
  assert.equal(await readAll(reader, tp), '0:old 1:old 2:new')
})

test('a program that relies on ready() waits for an overload, and is not refused', async t => {
  const { log, tp, held } = await overloaded(t)
  const impatient = outcomeOf(log.produce(tp, batchOf('a'), { timeoutMs: 30_000 }))
  let isReady = false
  const readying = log.ready(tp).then(() => (isReady = true))
  await log.ready(tp, { timeoutMs: 3_600_000 })
  await new Promise(setImmediate)
  assert.equal(isReady, false)
  const patient = outcomeOf(log.produce(tp, batchOf('b')))
  held.end()
  await readying
  await log.close()
  assert.deepEqual([await impatient, await patient], [REFUSED, 2])
})

/** A new log whose first upload is held, and fills its window. */
async function withFullWindow(t: TestContext) {
  const { kit, log, tp, held } = await withHeldUploads(t, 1, 2_200_000)
  const produce = (batch: Buffer, timeoutMs = 30_000) =>
    outcomeOf(log.produce(tp, batch, { timeoutMs }))
  return { kit, log, tp, held, produce }
}

test('batches beyond the window wait in their order, until close() at the latest', async t => {
  const { log, held, produce } = await withFullWindow(t)
  const outcomes = [produce(batchOf('a')), produce(batchOf('b'), Infinity), produce(batchOf('c'))]
  await new Promise(resolve => setTimeout(resolve, 50))
  assert.equal(held.count, 1)
  const closing = log.close()
  await until('the batches are sent', () => held.count === 2)
  held.end()
  await closing
  assert.deepEqual(await Promise.all(outcomes), [1, 2, 3])
})

test('batches that have waited too long are refused, with those that are being checked', async t => {
  const { kit, log, tp, held, produce } = await withFullWindow(t)
  const looks: (() => void)[] = []
  const { monotonicMs, setTimeout } = clock
  const timers = t.mock.method(clock, 'setTimeout', (run: () => void, ms: number) => {
    looks.push(run)
    return setTimeout(run, ms)
  })
  const outcomes = [produce(batchOf('a'))]
  timers.mock.restore()
  const compressed = batchOf('b', { codec: [1, gzipSync] })
  outcomes.push(produce(batchOf('kept'), Infinity), produce(compressed))
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + 10_500)
  looks[0]()
  await until('the batch without a timeout is sent', () => held.count === 2)
  const refused = (await Scrape.of(kit.store)).by('cause', 'refused_batches_total')
  assert.deepEqual(refused, { bucket: 2, memory: 0 })
  held.end()
  await log.close()
  assert.deepEqual(await Promise.all(outcomes), [REFUSED, 1, REFUSED])
  await using reader = kit.newLog()
  assert.equal(await readAll(reader, tp), '0:old 1:kept')
})

test('with a timeout, ready() resolves although the memory is full', async () => {
  await using kit = await openKit()
  await using log = kit.newLog({ bufferBytesMax: 100_000 })
  const [tp] = newTopic()
  using _held = kit.bucket.hold(RECORD_PUTS)
  void log.produce(tp, sized('a', 45_000))
  const patient = log.ready(tp).then(() => 'patient')
  assert.equal(await Promise.race([patient, log.ready(tp, { timeoutMs: 5 })]), undefined)
  await assert.rejects(log.ready(tp, { timeoutMs: -1 }), /timeoutMs must be/)
  await assert.rejects(log.produce(tp, null, { timeoutMs: Number.NaN }), /timeoutMs must be/)
})

test('while the store has no place for a put, the intervals make one object', async () => {
  await using kit = await openKit()
  await using log = kit.newLog()
  const [tp] = newTopic()
  const held = kit.bucket.hold(RECORD_PUTS)
  const outcomes = []
  for (let i = 0; i < 60; i++) {
    outcomes.push(outcomeOf(log.produce(tp, batchOf('a'))))
    if (i < 24) await until('the upload is held', () => held.count > i)
    else await new Promise(resolve => setTimeout(resolve, 2))
  }
  held.end()
  assert.deepEqual(await Promise.all(outcomes), [...new Array(60).keys()])
  assert.equal(kit.bucket.count(RECORD_PUTS), 25)
})

/** When close() gives up, if uploads advance until `movesUntilMs`. */
async function givenUpAt(t: TestContext, timeoutMs: number | undefined, movesUntilMs: number) {
  const run = simulateClock(t)
  const progress = (): number => Math.min(clock.monotonicMs(), movesUntilMs)
  await run(new Promise<void>(giveUp => setCloseDeadline(timeoutMs, progress, giveUp)))
  return clock.monotonicMs()
}

test('close() gives up 10 s after the last progress, or at an explicit limit', async t => {
  assert.equal(await givenUpAt(t, undefined, 0), 10_000)
  assert.equal(await givenUpAt(t, undefined, 60_000), 70_000)
  assert.equal(await givenUpAt(t, 10_000, 60_000), 10_000)
})

test('close() outlasts an upload of a minute that reports its progress', async t => {
  await using kit = await openKit()
  const log = kit.newLog()
  const [tp] = newTopic()
  const { monotonicMs, setTimeout } = clock
  const put = kit.bucket.put.bind(kit.bucket)
  let [skippedMs, onLook] = [0, () => {}]
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + skippedMs)
  // The deadline looks at the progress every 500 ms. Here it does so at once.
  t.mock.method(clock, 'setTimeout', (run: () => void, ms: number) =>
    ms === 500 ? setTimeout(() => [run(), onLook()], 1) : setTimeout(run, ms),
  )
  kit.bucket.put = async (key, body, options) => {
    while (key.startsWith('object/') && skippedMs < 60_000) {
      skippedMs += 4000
      options?.onProgress?.()
      await new Promise<void>(resolve => (onLook = resolve))
    }
    return await put(key, body, options)
  }
  const outcome = outcomeOf(log.produce(tp, batchOf('a')))
  await log.close()
  assert.deepEqual([await outcome, skippedMs], [0, 60_000])
})
