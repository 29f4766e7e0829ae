/**
 * Goal: the rules of an overload: when it begins and ends, who is refused, and in which order.
 * Method: the real backlog, shedder, queue and interval, on a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Metastore } from 'waymark'
import { clock } from 'waymark/internal'
import { simulateClock } from '../../../test/support/simulated-clock.ts'
import { type Entry, FairQueue } from '../../src/log/upload/fair-queue.ts'
import type { ObjectBody } from '../../src/log/upload/object-body.ts'
import { type Offer, PLACES_MAX, Shedder } from '../../src/log/upload/shedder.ts'
import { UploadBacklog } from '../../src/log/upload/upload-backlog.ts'
import { UploadInterval } from '../../src/log/upload/upload-interval.ts'
import { Uploads } from '../../src/log/upload/uploads.ts'
import type { RecordBatch } from '../../src/protocol/record-batch.ts'

const MB = 1_000_000

const sleep = (ms: number): Promise<void> => new Promise(done => void clock.setTimeout(done, ms))

class Scene {
  nowMs = 0
  waitingBytes = 0
  readonly backlog = new UploadBacklog(() => this.waitingBytes, { ms: 250 })
  readonly shedder = new Shedder(this.backlog)

  constructor(t: TestContext) {
    const { monotonicMs } = clock
    clock.monotonicMs = () => this.nowMs
    t.after(() => Object.assign(clock, { monotonicMs }))
  }

  upload(sizeBytes: number, tookMs: number): void {
    const end = this.backlog.begin(sizeBytes)
    this.nowMs += tookMs
    end(true)
  }

  /** A link of 2 MB/s has so much work left. */
  overload(waitS: number): this {
    this.waitingBytes = 100 * MB
    this.isShedding()
    for (let i = 0; i < 3; i++) this.upload(4 * MB, 2000)
    assert.ok(this.isShedding())
    this.waitingBytes = waitS * 2 * MB
    return this
  }

  isShedding(timeoutMs = 30_000): boolean {
    return this.shedder.isShedding(timeoutMs)
  }

  takes(offer: Offer): boolean {
    return this.shedder.admit(offer) !== undefined
  }
}

function offerOf(sender: string, partition: string, fields: object = {}, length = MB): Offer {
  const batch = { bytes: { length }, producerId: 7, producerEpoch: 0, baseSequence: 0, ...fields }
  return { sender, partition, batch: batch as RecordBatch }
}

const atSequence = (baseSequence: number): Offer => offerOf('a', 'p', { baseSequence })

function atTime(firstTimestamp: number, maxTimestamp = firstTimestamp): Offer {
  return offerOf('a', 'p', { producerId: -1, producerEpoch: -1, firstTimestamp, maxTimestamp })
}

test('a burst is no overload, neither after a straggler nor beside one', t => {
  const scene = new Scene(t)
  scene.waitingBytes = 1000
  scene.isShedding()
  scene.upload(100_000, 20_000)
  scene.waitingBytes = 60 * MB
  assert.equal(scene.isShedding(), false)
  scene.waitingBytes = 0
  scene.backlog.begin(10_000)
  for (let i = 0; i < 300; i++) {
    scene.isShedding()
    scene.upload(10_000, 60)
  }
  scene.waitingBytes = 60 * MB
  assert.equal(scene.isShedding(), false)
})

test('a standing backlog is an overload only for clients that would give up', t => {
  const scene = new Scene(t)
  scene.waitingBytes = 20 * MB
  for (let i = 0; i < 20; i++) {
    assert.equal(scene.isShedding(), false)
    scene.upload(4 * MB, 2000)
  }
  scene.isShedding(10_000)
  for (let i = 0; i < 3; i++) scene.upload(4 * MB, 2000)
  assert.equal(scene.isShedding(10_000), true)
})

test('an overload lasts while batches are refused, and then ends', t => {
  const scene = new Scene(t).overload(0)
  for (let i = 0; i < 5; i++) {
    scene.shedder.refuse(atSequence(0))
    scene.nowMs += 10_000
    assert.ok(scene.isShedding())
  }
  scene.nowMs += 10_000
  assert.equal(scene.isShedding(), false)
})

test("the low mark leaves room for a far bucket's latency", t => {
  const scene = new Scene(t).overload(0)
  for (let i = 0; i < 20; i++) scene.upload(MB, 8000)
  scene.waitingBytes = 1.2 * MB
  assert.equal(scene.backlog.pressure, 0)
})

test('the window follows the proven rate, and only a late upload narrows it', t => {
  const scene = new Scene(t)
  const { backlog } = scene
  assert.equal(backlog.roomBytes, 2 ** 21)
  scene.upload(MB, 1000)
  scene.upload(1000, 1000)
  assert.equal(backlog.roomBytes, 8 * MB)
  scene.upload(8 * MB, 16_000)
  assert.equal(backlog.roomBytes, 4 * MB)
  backlog.begin(3 * MB)
  scene.upload(10_000, 50)
  assert.equal(backlog.roomBytes, MB, 'a small upload beside a large one')
})

test('a batch that could not be committed in time is refused, however old and small', t => {
  const scene = new Scene(t).overload(24)
  const tiny = offerOf('a', 'p', {}, 100)
  assert.equal(scene.takes(tiny), false)
  scene.nowMs += 100_000
  assert.equal(scene.takes(tiny), false)
})

test('a light producer passes while busy ones are refused', t => {
  const scene = new Scene(t).overload(12)
  for (let i = 0; i < 20; i++) assert.equal(scene.takes(offerOf(`${i}`, 'p', {}, 4 * MB)), false)
  assert.ok(scene.takes(offerOf('light', 'p', {}, 10_000)))
})

test('whoever asks first gets only its share of a short backlog, and all of an idle link', t => {
  const scene = new Scene(t).overload(2)
  for (let i = 0; i < 16; i++) scene.shedder.refuse(offerOf(`${i}`, 'p'))
  const takenOf = (sender: string): number =>
    Array.from({ length: 20 }, (_, i) => offerOf(sender, `${i}`, {}, MB / 4)).filter(offer =>
      scene.takes(offer),
    ).length
  assert.equal(takenOf('early'), 3)
  scene.waitingBytes = 0
  assert.equal(takenOf('alone'), 20)
})

test('a refused batch is not held up by the later ones that have overtaken it', t => {
  const scene = new Scene(t).overload(0)
  const takes = (partition: string): boolean => scene.takes(offerOf('a', partition))
  const results = Array.from({ length: 20 }, (_, i) => scene.shedder.admit(offerOf('a', `${i}`)))
  scene.waitingBytes = 16 * MB
  assert.equal(takes('last'), false)
  for (const onResult of results) onResult?.()
  scene.nowMs += 2000
  scene.waitingBytes = 0
  for (let i = 0; i < 20; i++) assert.ok(takes(`${i}`))
  scene.waitingBytes = 16 * MB
  assert.deepEqual([takes('new'), takes('last')], [false, true])
})

test('uploads lag for a while after a slow one, also without an overload', t => {
  const scene = new Scene(t)
  scene.upload(MB, 1900)
  assert.equal(scene.backlog.isLagging, false)
  scene.upload(MB, 3000)
  scene.upload(1000, 100)
  assert.deepEqual([scene.backlog.isLagging, scene.backlog.isOverloaded], [true, false])
  scene.nowMs += 15_000
  assert.equal(scene.backlog.isLagging, false)
})

test("the broker's uploads, and the batches that pass them, fit the proven rate", async t => {
  const run = simulateClock(t)
  const uploads = new Uploads(
    { objects: { put: () => sleep(1000) } } as unknown as Metastore,
    8 * MB,
  )
  const { queue, window } = uploads
  assert.equal(queue.passingBytesMax, 2 ** 18)
  // A window widens only while somebody waits for it.
  void queue.wait({}, { sizeBytes: MB, hasRoom: () => false, go: async () => {} })
  for (const sizeBytes of [1000, 4 * MB]) {
    const body = { sizeBytes, lend: (use: () => unknown) => use() } as unknown as ObjectBody
    await run(uploads.put(Promise.resolve('id'), body, { dropped: undefined }))
  }
  assert.equal(queue.passingBytesMax, 2 * MB)
  let count = 0
  for (; window.hasRoom(); count++) window.begin(8 * MB)
  assert.equal(count, 4, 'the link carries 32 MB in 8 s')
})

test('producers get equal bytes whatever their partitions, which take turns', t => {
  const scene = new Scene(t).overload(6)
  const widths = [4, 16, 64]
  const counts = widths.map(width => new Array<number>(width).fill(0))
  const results: (() => void)[][] = []
  for (let second = 0; second < 600; second++) {
    const taken: (() => void)[] = []
    // Each partition always has a batch, and a producer's first ones always ask first.
    for (let i = 0; i < counts.length; i++) {
      const producer = (second + i) % counts.length
      const ofProducer = counts[producer]
      for (const [partition, baseSequence] of ofProducer.entries()) {
        const onResult = scene.shedder.admit(
          offerOf(`${producer}`, `${partition}`, { baseSequence }),
        )
        if (onResult === undefined) continue
        taken.push(onResult)
        ofProducer[partition]++
        scene.waitingBytes += MB
      }
    }
    scene.waitingBytes -= 2 * MB
    assert.ok(scene.waitingBytes >= 0 && scene.waitingBytes < 24 * MB, `${scene.waitingBytes}`)
    scene.upload(2 * MB, 1000)
    if (results.push(taken) > 6) for (const onResult of results.shift() ?? []) onResult()
  }
  const sums = counts.map(ofProducer => ofProducer.reduce((sum, one) => sum + one))
  assert.ok(Math.min(...sums) >= 0.8 * Math.max(...sums), `${sums}`)
  for (const one of counts) assert.ok(Math.min(...one) >= 0.5 * Math.max(...one), `${one}`)
})

for (const [name, at] of Object.entries({ sequences: atSequence, timestamps: atTime })) {
  test(`no batch overtakes a refused one, by their ${name}`, t => {
    const scene = new Scene(t).overload(0)
    scene.shedder.refuse(at(1))
    assert.equal(scene.takes(at(2)), false)
    // The response has waited for a slow commit.
    scene.nowMs += 15_000
    const order = [3, 1, 4, 2, 3, 4, 5].filter(position => scene.takes(at(position)))
    assert.deepEqual(order, [1, 2, 3, 4, 5])
  })

  test(`a batch that never comes again holds the others only for a while, by their ${name}`, t => {
    const scene = new Scene(t).overload(0)
    scene.shedder.refuse(at(1))
    scene.nowMs += 32_000
    assert.ok(scene.takes(at(2)))
  })
}

test('a retry that skips the refused batch, or a new epoch, is not held back', t => {
  const scene = new Scene(t).overload(0)
  scene.shedder.refuse(atSequence(1))
  assert.deepEqual([scene.takes(atSequence(2)), scene.takes(atSequence(2))], [false, true])
  scene.shedder.refuse(atSequence(3))
  assert.ok(scene.takes(offerOf('a', 'p', { producerEpoch: 1, baseSequence: 9 })))
})

test('without idempotence, a retry comes after the pause, and may join several batches', t => {
  const scene = new Scene(t).overload(0)
  scene.shedder.refuse(atTime(1))
  assert.deepEqual([scene.takes(atTime(1)), scene.takes(atTime(2))], [false, false])
  scene.nowMs += 2000
  assert.deepEqual([scene.takes(atTime(1, 2)), scene.takes(atTime(3))], [true, true])
})

test('the places are bounded, and the oldest goes first', t => {
  const scene = new Scene(t).overload(0)
  for (let i = 0; i <= PLACES_MAX; i++) scene.shedder.refuse(offerOf('a', `${i}`))
  const takes = (partition: string) => scene.takes(offerOf('a', partition, { baseSequence: 1 }))
  assert.deepEqual([takes('1'), takes('0')], [false, true])
})

test('refusals share a pause, which close() ends', async t => {
  const run = simulateClock(t)
  const shedder = new Shedder(new UploadBacklog(() => 0, { ms: 0 }))
  await run(Promise.all([shedder.pause(), sleep(500).then(() => shedder.pause())]))
  assert.equal(clock.monotonicMs(), 2000)
  const pausing = shedder.pause()
  shedder.close()
  await run(Promise.all([pausing, shedder.pause()]))
  assert.equal(clock.monotonicMs(), 2000)
})

test("a sender's entries expire with its first, except those that cannot", async t => {
  const run = simulateClock(t)
  const queue = new FairQueue(0)
  let hasRoom = false
  const add = (from: object, expiresAt?: number): Promise<string> => {
    const entry: Entry<string> = {
      ...{ sizeBytes: 100, expiresAt, expire: () => 'expired' },
      ...{ hasRoom: () => hasRoom, go: async () => 'gone' },
    }
    return queue.add(from, entry).catch(String)
  }
  const late = {}
  const outcomes = [add(late, 1000), add(late), add(late, 9000), add({}, 9000)]
  await run(sleep(2000))
  hasRoom = true
  queue.advanceSoon()
  assert.deepEqual(await run(Promise.all(outcomes)), ['expired', 'gone', 'expired', 'gone'])
})

test('the interval grows while puts are throttled, and returns afterwards', t => {
  const scene = new Scene(t)
  const bucket = { throttledPuts: 2 ** 32 - 1 }
  const interval = new UploadInterval(250, bucket)
  const pass = (count: number, throttled: number): number => {
    for (let i = 0; i < count; i++) {
      scene.nowMs += interval.ms + 1
      bucket.throttledPuts = (bucket.throttledPuts + throttled) >>> 0
    }
    return interval.ms
  }
  assert.deepEqual([pass(5, 0), interval.isStretched], [250, false])
  assert.deepEqual([pass(1, 1), interval.isStretched], [300, true])
  assert.equal(pass(10, 3), 1000)
  assert.deepEqual([pass(25, 0), interval.isStretched], [250, false])
})
