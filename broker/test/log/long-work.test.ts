/**
 * Goal: the main thread walks through no more records in a step than its limit allows, whatever a
 * batch decodes to and whoever asks for it. The thread for long work gives the same results.
 * Method: real brokers. The test counts the bytes that the main thread checks or searches.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { clock, ThreadPool } from 'waymark/internal'
import { freePorts } from '../../../test/support/free-ports.ts'
import { STEP_BYTES } from '../../src/base/effort.ts'
import { LongWork } from '../../src/base/long-work.ts'
import { TURN_MS, TURNS } from '../../src/base/turns.ts'
import { Loops } from '../../src/compression/loops.ts'
import { SMALL_EFFORT_BYTES } from '../../src/log/batch-checks.ts'
import { RequestChecks } from '../../src/log/request-checks.ts'
import { RequestRoom } from '../../src/network/request-room.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { isIntact, RecordBatch } from '../../src/protocol/record-batch.ts'
import { batchBytes } from '../batches.ts'
import { CODECS } from '../compressors.ts'
import { startBroker } from '../support/kit.ts'
import { WireClient } from '../support/wire-client.ts'
import { fetchBatches, produceBatch } from '../support/wire-records.ts'

const NOW = Date.now()
const LARGE = { 'max.message.bytes': String(4 * STEP_BYTES) }

/** Each check asks the loops whether they hold its records. @returns the most bytes so far */
function watchChecks(t: TestContext): () => number {
  const { mock } = t.mock.method(Loops, 'holding')
  return () => Math.max(0, ...mock.calls.map(call => call.arguments[0].length))
}

for (const memoryBytesMax of [2 ** 27, 2 ** 30]) {
  test(`costly batches are long work without check threads: ${memoryBytesMax} bytes`, async t => {
    const mostBytes = watchChecks(t)
    await using kit = await startBroker({ checkThreads: 0, memoryBytesMax })
    await kit.createTopic('tea', 1, LARGE)
    using client = await WireClient.connect(kit.broker.address)
    const value = Buffer.alloc(STEP_BYTES)
    // The check corrects the time in each header, also in a copy of the request.
    const sent = Object.values(CODECS).flatMap(codec => [
      batchBytes({ timestamps: [NOW], maxTimestamp: 1, value, codec }),
      batchBytes({ timestamps: [NOW], codec }),
    ])
    const answers = await Promise.all(sent.map(bytes => produceBatch(client, 'tea', 0, bytes)))
    assert.deepEqual(
      answers.map(({ errorCode, baseOffset }) => [errorCode, baseOffset]),
      sent.map((_, offset) => [ERROR.NONE, offset]),
    )
    assert.ok(mostBytes() > 0 && mostBytes() < 1000, `${mostBytes()} bytes`)
    for (const offsets = [0]; offsets[0] < sent.length; ) {
      for (const { bytes } of (await fetchBatches(client, 'tea', offsets))[0]) {
        assert.deepEqual([isIntact(bytes), new RecordBatch(bytes).maxTimestamp], [true, NOW])
      }
    }
  })
}

test('records and compressing again cost too, and all checks are in the metric', async t => {
  const jobs = t.mock.method(LongWork.prototype, 'onThread')
  await using kit = await startBroker({ checkThreads: 1 })
  await kit.createTopic('tea')
  using client = await WireClient.connect(kit.broker.address)
  const [, gzip] = CODECS.gzip
  const twice = (bytes: Buffer): Buffer =>
    Buffer.concat([gzip(bytes.subarray(0, 3)), gzip(bytes.subarray(3))])
  const value = Buffer.alloc(SMALL_EFFORT_BYTES / 4)
  const jobsFor = async (bytes: Buffer): Promise<number> => {
    jobs.mock.resetCalls()
    assert.equal((await produceBatch(client, 'tea', 0, bytes)).errorCode, ERROR.NONE)
    return jobs.mock.callCount()
  }
  assert.equal(await jobsFor(batchBytes({ timestamps: [NOW], value, codec: CODECS.gzip })), 0)
  assert.match(await kit.broker.metrics(), /_check_seconds_total\{thread="main"\} (?!0$)/m)
  assert.equal(await jobsFor(batchBytes({ timestamps: [NOW], value, codec: [1, twice] })), 1)
  // No check thread is ready yet. The bytes alone would be within the limit.
  const timestamps = new Array<number>(150_000).fill(NOW)
  const many = batchBytes({ timestamps, value: Buffer.alloc(0), codec: CODECS.gzip })
  assert.equal(await jobsFor(many), 1)
})

test('a lookup by time and the page open a costly batch on the thread', async t => {
  const [port] = await freePorts(1)
  await using kit = await startBroker({ http: { port } })
  await kit.createTopic('tea')
  using client = await WireClient.connect(kit.broker.address)
  const value = Buffer.alloc(STEP_BYTES, 'a')
  const batch = batchBytes({ timestamps: [NOW - 1, NOW], value, codec: CODECS.gzip })
  await produceBatch(client, 'tea', 0, batch)
  const { mock } = t.mock.method(ThreadPool.prototype, 'run')
  const partitions = [
    { partitionIndex: 0, currentLeaderEpoch: -1, timestamp: NOW, maxNumOffsets: 1 },
  ]
  const request = { replicaId: -1, isolationLevel: 0, topics: [{ name: 'tea', partitions }] }
  const [found] = (await client.call('ListOffsets', 5, request)).topics[0].partitions
  assert.deepEqual([found.offset, found.timestamp], [1, NOW])
  const page = await fetch(`http://127.0.0.1:${port}/kafka/records?name=tea`)
  const { records } = (await page.json()) as { records: { value: { sizeBytes: number } }[] }
  assert.deepEqual(
    records.map(({ value }) => value.sizeBytes),
    [STEP_BYTES, STEP_BYTES],
  )
  const jobs = mock.calls.flatMap(({ arguments: [, task] }) => ('job' in task ? [task.job] : []))
  assert.deepEqual(jobs, ['findRecord', 'wantedRecords'])
})

test('pipelined requests are read and checked in turns', async t => {
  await using kit = await startBroker()
  await kit.createTopic('tea')
  await kit.produce('tea')
  using client = await WireClient.connect(kit.broker.address)
  // Each request seems to take a whole turn to decode, and another to check.
  const { monotonicMs } = clock
  let [addedMs, steps, most] = [0, 0, 0]
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + addedMs)
  const step = (): void => {
    addedMs += TURN_MS
    if (steps++ === 0) setImmediate(() => (steps = 0))
    most = Math.max(most, steps)
  }
  const { onDecoded } = RequestRoom.prototype
  t.mock.method(RequestRoom.prototype, 'onDecoded', function (this: RequestRoom, count: number) {
    step()
    onDecoded.call(this, count)
  })
  const { checkHere } = RequestChecks.prototype
  t.mock.method(
    RequestChecks.prototype,
    'checkHere',
    function (this: RequestChecks, ...given: Parameters<typeof checkHere>) {
      step()
      return checkHere.apply(this, given)
    },
  )
  const batch = batchBytes({ timestamps: [NOW] })
  const sent = Array.from({ length: 30 }, () => produceBatch(client, 'tea', 0, batch))
  assert.deepEqual(
    (await Promise.all(sent)).map(({ baseOffset }) => baseOffset),
    sent.map((_, i) => i + 1),
  )
  // The count is reset within a turn, so it may span two.
  assert.ok(most <= 2, `a turn had ${most} steps`)
  const turns = /_turn_duration_seconds_count (\d+)/.exec(await kit.broker.metrics())
  assert.ok(Number(turns?.[1]) >= sent.length, `the metric has ${turns?.[1]} turns`)
})

test('a frame that grows over several turns keeps its bytes', async t => {
  await using kit = await startBroker()
  await kit.createTopic('tea', 1, LARGE)
  using client = await WireClient.connect(kit.broker.address)
  // Each step seems to take a whole turn.
  let isSpent = false
  t.mock.method(TURNS, 'admits', (goOn: () => void) => {
    if (isSpent) setImmediate(goOn)
    isSpent = !isSpent
    return isSpent
  })
  const batch = batchBytes({ timestamps: [NOW], value: randomBytes(3 * STEP_BYTES) })
  assert.equal((await produceBatch(client, 'tea', 0, batch)).errorCode, ERROR.NONE)
})
