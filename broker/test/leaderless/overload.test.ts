/**
 * Goal: an overloaded LeaderlessLog refuses whole requests, and keeps the promises of ready() and
 * close(). A slow bucket gets larger objects.
 * Method: the bucket holds the uploads, and the test moves the clock by which the log measures.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import type { TopicPartition } from 'waymark'
import { clock } from 'waymark/internal'
import type { LeaderlessLog, Producing } from 'waymark/leaderless'
import { simulateClock } from '../../../test/support/simulated-clock.ts'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { setCloseDeadline } from '../../src/leaderless/produce/close-deadline.ts'
import { Scrape } from '../metrics/scrape.ts'
import { batchOf, newTopic, openKit, outcomeOf, readAll, sized } from './log-kit.ts'

const REFUSED = 'NOT_ENOUGH_REPLICAS'
/** A batch of this size does not pass a full window. */
const LARGE = 100_000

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
  assert.deepEqual(refused, { bucket: 2, cpu: 0, memory: 0 })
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
  const outcomes = [
    produce(sized('a', LARGE)),
    produce(batchOf('b'), Infinity),
    produce(batchOf('c')),
  ]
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
  const outcomes = [produce(sized('a', LARGE))]
  await Promise.resolve()
  timers.mock.restore()
  const compressed = batchOf('b', { codec: [1, gzipSync] })
  outcomes.push(produce(batchOf('kept'), Infinity), produce(compressed))
  await Promise.resolve()
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + 10_500)
  looks[0]()
  await until('the batch without a timeout is sent', () => held.count === 2)
  const refused = (await Scrape.of(kit.store)).by('cause', 'refused_batches_total')
  assert.deepEqual(refused, { bucket: 2, cpu: 0, memory: 0 })
  held.end()
  await log.close()
  assert.deepEqual(await Promise.all(outcomes), [REFUSED, 1, REFUSED])
  await using reader = kit.newLog()
  assert.equal(await readAll(reader, tp), '0:old 1:kept')
})

const outcomesOf = async ({ results }: Producing) =>
  await Promise.all((await results).map(result => outcomeOf(Promise.resolve(result))))

/** A request with a batch for each partition. */
function request(log: LeaderlessLog, tps: TopicPartition[], sizeBytes: number, options = {}) {
  const batches = tps.map(topicPartition => ({ topicPartition, records: sized('r', sizeBytes) }))
  return log.produceRequest(batches, { connection: {}, ...options })
}

/** Lets so much time pass, and runs the timers that are set meanwhile. */
async function skipAfter<T>(t: TestContext, ms: number, begin: () => T): Promise<T> {
  const { monotonicMs, setTimeout } = clock
  const due: (() => void)[] = []
  const timers = t.mock.method(clock, 'setTimeout', (run: () => void, after: number) => {
    if (after <= ms) due.push(run)
    return setTimeout(run, after)
  })
  const result = begin()
  timers.mock.restore()
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + ms)
  for (const run of due) run()
  return result
}

test('an overload refuses only the requests of clients that retry safely', async t => {
  const { log, held } = await overloaded(t)
  const tps = newTopic(2)
  const clients = [{ clientSoftware: 'librdkafka' }, {}, { clientSoftware: 'kgo', acks: 0 }]
  const outcomes = clients.map(options => outcomesOf(request(log, tps, LARGE, options)))
  held.end()
  await log.close()
  assert.deepEqual(
    (await Promise.all(outcomes)).map(one =>
      one.map(o => (typeof o === 'number' ? 'ok' : o)).join(),
    ),
    [`${REFUSED},${REFUSED}`, 'ok,ok', 'ok,ok'],
  )
})

test('a request that has waited in vain gets a final error, and none of it is stored', async t => {
  const { kit, log, held } = await withFullWindow(t)
  const tps = newTopic(3)
  const refused = await skipAfter(t, 20_500, () => request(log, tps, 20_000))
  assert.deepEqual(await outcomesOf(refused), new Array(3).fill('POLICY_VIOLATION'))
  held.end()
  assert.deepEqual(await outcomesOf(request(log, tps, 20_000)), [0, 0, 0])
  assert.equal((await Scrape.of(kit.store)).sum('refused_batches_total'), 3)
})

/** A log whose memory has room for one more batch of 10 kB, but not for three. */
async function withLittleMemory(t: TestContext) {
  const kit = await openKit()
  const log = kit.newLog({ bufferBytesMax: 100_000 })
  const held = kit.bucket.hold(RECORD_PUTS)
  t.after(async () => {
    held.end()
    await log.close()
    await kit[Symbol.asyncDispose]()
  })
  void log.produce(newTopic()[0], sized('old', 30_000))
  await until('the upload is held', () => held.count === 1)
  return { kit, log, held, tps: newTopic(4) }
}

test('a full memory refuses a whole request, also one that comes as several calls', async t => {
  const { log, held, tps } = await withLittleMemory(t)
  const whole = outcomesOf(request(log, tps, 10_000, { clientSoftware: 'librdkafka' }))
  const call = (client: string) => (tp: TopicPartition) =>
    outcomeOf(log.produce(tp, sized('c', 10_000), { client }))
  const calls = [...tps.map(call('wide')), call('narrow')(tps[0])]
  assert.deepEqual(await whole, new Array(4).fill(REFUSED))
  held.end()
  assert.deepEqual(await Promise.all(calls), [...new Array(4).fill(REFUSED), 0])
})

test('any other client waits for memory, which pauses its connection', async t => {
  const { log, held, tps } = await withLittleMemory(t)
  const producing = request(log, tps, 10_000)
  const turn = new Promise(resolve => setImmediate(resolve, 'paused'))
  assert.equal(await Promise.race([producing.ready, producing.results, turn]), 'paused')
  held.end()
  await producing.ready
  assert.deepEqual(await outcomesOf(producing), [0, 0, 0, 0])
})

test('a wait for memory ends with a final error, or with close()', async t => {
  const { kit, log, held, tps } = await withLittleMemory(t)
  const late = await skipAfter(t, 20_500, () => request(log, tps, 10_000))
  assert.deepEqual(await outcomesOf(late), new Array(4).fill('POLICY_VIOLATION'))
  assert.equal((await Scrape.of(kit.store)).sum('refused_batches_total', { cause: 'memory' }), 4)
  const outcomes = outcomesOf(request(log, tps, 10_000))
  const closing = log.close()
  assert.deepEqual(await outcomes, new Array(4).fill('NOT_LEADER_OR_FOLLOWER'))
  held.end()
  await closing
  assert.deepEqual(await outcomesOf(request(log, [tps[0]], 1)), ['NOT_LEADER_OR_FOLLOWER'])
})

test("a request's bad batch fails alone, and a program's mistake takes none", async () => {
  await using kit = await openKit()
  await using log = kit.newLog()
  const [a, b] = newTopic(2)
  const good = { topicPartition: a, records: batchOf('a') }
  const options = { connection: {} }
  const mistakes = [
    [[good, { ...good, batchBytesMax: -1 }], options, /batches\[1\].batchBytesMax/],
    [[good, null], options, /each of batches/],
    [[good], {}, /connection must be/],
    [[good], { ...options, client: 'a' }, /client/],
  ] as const
  for (const [batches, given, message] of mistakes) {
    assert.throws(() => log.produceRequest(batches as never, given as never), message)
  }
  const bad = [
    { topicPartition: b, records: null },
    { ...good, batchBytesMax: 1 },
  ]
  const outcomes = await outcomesOf(log.produceRequest([...bad, good], options))
  assert.deepEqual(outcomes, ['INVALID_RECORD', 'MESSAGE_TOO_LARGE', 0])
  assert.deepEqual(await outcomesOf(log.produceRequest([], options)), [])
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
