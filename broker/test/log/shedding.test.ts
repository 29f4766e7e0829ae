/**
 * Goal: the rules of an overload: when it begins and ends, who is refused, and in which order.
 * Method: the real backlog, shedder, queue and interval, on a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { BucketLoad, Metastore } from 'waymark'
import { CORES, clock } from 'waymark/internal'
import { simulateClock } from '../../../test/support/simulated-clock.ts'
import { type Entry, FairQueue } from '../../src/log/upload/fair-queue.ts'
import { PLACES_MAX } from '../../src/log/upload/fair-shares.ts'
import type { ObjectBody } from '../../src/log/upload/object-body.ts'
import { overloadError, retriesSafely } from '../../src/log/upload/refusals.ts'
import { type Offer, Shedder, type Ticket } from '../../src/log/upload/shedder.ts'
import { UploadBacklog } from '../../src/log/upload/upload-backlog.ts'
import { UploadInterval } from '../../src/log/upload/upload-interval.ts'
import { Uploads } from '../../src/log/upload/uploads.ts'
import { ERROR } from '../../src/protocol/errors.ts'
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
    this.backlog.onRequest(timeoutMs, MB)
    return this.backlog.isOverloaded
  }

  takes(offer: Offer): boolean {
    return this.shedder.admit(offer).refusal === undefined
  }

  /** The request is refused, as if it had expired in the queue. */
  refuse(offer: Offer): void {
    this.shedder.admit(offer).expire()
  }
}

function offerOf(sender: string, partition: string, fields: object = {}, length = MB): Offer {
  const batch = { bytes: { length }, producerId: 7, producerEpoch: 0, baseSequence: 0, ...fields }
  const batches = () => [{ partition, batch: batch as RecordBatch, needsRoom: true }]
  const client = { connection: sender, principal: sender, timeoutMs: 30_000, retriesSafely: true }
  return { ...client, sizeBytes: length, batches, onOverdue: () => {} }
}

/** One request with the batches of several. */
function joined(...offers: Offer[]): Offer {
  const sizeBytes = offers.reduce((sum, offer) => sum + offer.sizeBytes, 0)
  return { ...offers[0], sizeBytes, batches: () => offers.flatMap(offer => offer.batches()) }
}

const waiting = (fields = {}): Offer => ({ ...offerOf('w', 'p'), retriesSafely: false, ...fields })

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
  for (let i = 0; i < 200; i++) scene.isShedding(10_000)
  for (let i = 0; i < 3; i++) scene.upload(4 * MB, 2000)
  assert.equal(scene.isShedding(10_000), true)
})

test("a client's timeout counts by its bytes, and never for more than the usual one", t => {
  const scene = new Scene(t)
  const send = (timeoutMs: number, sizeBytes: number, retriesSafely = true): Ticket =>
    scene.shedder.admit({ ...offerOf('a', 'p', {}, sizeBytes), timeoutMs, retriesSafely })
  const seconds = (ms: number): number => Math.round(ms / 1000)
  send(5000, 200)
  send(120_000, MB)
  assert.equal(seconds(send(5000, 200).expiresAt), 10, 'nor does its expiry begin an overload')
  send(5000, MB, false)
  assert.equal(seconds(scene.backlog.timeoutMs), 30)
  send(10_000, 2 * MB)
  assert.equal(seconds(scene.backlog.timeoutMs), 20)
  scene.nowMs += 600_000
  send(10_000, MB)
  assert.equal(seconds(scene.backlog.timeoutMs), 10)
})

test('only the clients that are known to retry safely get a retriable refusal', t => {
  const safe = ['apache-kafka-java', 'librdkafka', 'confluent-kafka-python', 'rdkafka-ruby', 'kgo']
  const others = [undefined, '', 'sarama', 'platformatic-kafka', 'kgo2']
  assert.deepEqual([...safe, ...others].filter(retriesSafely), safe)
  const scene = new Scene(t).overload(24)
  assert.equal(scene.shedder.admit(offerOf('a', 'p')).refusal?.code, ERROR.NOT_ENOUGH_REPLICAS)
  const tickets = [5000, 60_000, 600_000].map(timeoutMs =>
    scene.shedder.admit(waiting({ timeoutMs })),
  )
  assert.deepEqual(
    tickets.map(({ refusal, expiresAt }) => refusal ?? expiresAt - scene.nowMs),
    [20_000, 40_000, 80_000],
  )
  assert.equal(tickets[0].expire().code, ERROR.POLICY_VIOLATION)
})

test('in an overload, a waiting request gives up early if others wait for its memory', t => {
  const scene = new Scene(t)
  const tickets = [true, false].map(is => scene.shedder.admit(waiting({ isInTheWay: () => is })))
  const lateAt = (now: number): boolean[] => tickets.map(ticket => ticket.isLate(now))
  assert.deepEqual(lateAt(3000), [false, false])
  scene.overload(12)
  assert.deepEqual([...lateAt(1000), ...lateAt(3000)], [false, false, true, false])
})

test('a waiting request gives up early if its upload would end too late', t => {
  const scene = new Scene(t)
  const lateAfter = (): number[] => {
    const ticket = scene.shedder.admit(waiting())
    return [1, 8, 12, 19, 21].filter(seconds => ticket.isLate(scene.nowMs + 1000 * seconds))
  }
  assert.deepEqual(lateAfter(), [21])
  scene.upload(MB, 15_000)
  assert.deepEqual(lateAfter(), [12, 19, 21])
})

test("a waiting client's time includes its request's wait for memory", t => {
  const scene = new Scene(t)
  const ticket = scene.shedder.admit(waiting({ waitedAt: scene.nowMs - 12_000 }))
  const isLateAfter = (seconds: number): boolean => ticket.isLate(scene.nowMs + 1000 * seconds)
  assert.deepEqual([7, 9].map(isLateAfter), [false, true])
})

test('a waiting client is told in time of a slow upload, but not of an outage', async t => {
  const run = simulateClock(t)
  const bucket = { putSteps: 0 }
  const shedder = new Shedder(new UploadBacklog(() => 0, { ms: 250 }, bucket as BucketLoad))
  const told: string[] = []
  const admit = (name: string, fields = {}): Ticket => {
    const onOverdue = () => told.push(`${name} ${Math.floor(clock.monotonicMs() / 1000)}`)
    return shedder.admit(waiting({ onOverdue, ...fields }))
  }
  admit('plain')
  admit('safe', { retriesSafely: true })
  admit('done').end()
  admit('read late', { waitedAt: clock.monotonicMs() - 5000 })
  await run(sleep(20_000))
  bucket.putSteps++
  admit('in an outage')
  await run(sleep(60_000))
  assert.deepEqual(told, ['read late 23', 'plain 28'])
  shedder.close()
})

test('a waiting client is told in time if a throttling bucket stores other uploads', async t => {
  const run = simulateClock(t)
  const isToldIf = async (isStored: boolean, isStretched: boolean): Promise<boolean> => {
    const backlog = new UploadBacklog(() => 0, { ms: 250, isStretched })
    const shedder = new Shedder(backlog)
    const onOverdue = t.mock.fn()
    await run(sleep(20_000))
    shedder.admit(waiting({ onOverdue }))
    await run(sleep(20_000))
    backlog.begin(MB)(isStored)
    await run(sleep(9000))
    shedder.close()
    return onOverdue.mock.callCount() > 0
  }
  assert.equal(await isToldIf(true, true), true)
  assert.equal(await isToldIf(false, true), false)
  assert.equal(await isToldIf(true, false), false)
})

test('a backlog that stands narrows the window of a link that has proven little', t => {
  const scene = new Scene(t)
  scene.backlog.begin(300_000)
  scene.isShedding()
  assert.equal(scene.backlog.windowBytes, 2 ** 21)
  scene.nowMs += 3000
  scene.isShedding()
  assert.equal(scene.backlog.windowBytes, 2 ** 18)
})

test('a broker that lacks CPU time says so', t => {
  const scene = new Scene(t).overload(24)
  let user = 0
  t.mock.method(process, 'cpuUsage', () => ({ user, system: 0 }))
  const refusalAfter = (busyShare: number) => {
    scene.nowMs += 600_000
    user += busyShare * 600_000_000 * CORES
    return scene.shedder.admit(offerOf('a', 'p')).refusal
  }
  const refusals = [0, 0.5, 0.95, 0.5].map(refusalAfter)
  assert.deepEqual(
    refusals.map(refusal => refusal?.bottleneck),
    ['bucket', 'bucket', 'cpu', 'bucket'],
  )
  assert.match(String(refusals[2]), /lacks the CPU time/)
})

test('an overload lasts while batches are refused, and then ends', t => {
  const scene = new Scene(t).overload(0)
  for (let i = 0; i < 5; i++) {
    scene.refuse(atSequence(0))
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
  for (let i = 0; i < 16; i++) scene.refuse(offerOf(`${i}`, 'p'))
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
  for (const ticket of results) ticket.end()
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
  const results: Ticket[][] = []
  for (let second = 0; second < 600; second++) {
    const taken: Ticket[] = []
    // Each partition always has a batch, and a producer's first ones always ask first.
    for (let i = 0; i < counts.length; i++) {
      const producer = (second + i) % counts.length
      const ofProducer = counts[producer]
      for (const [partition, baseSequence] of ofProducer.entries()) {
        const ticket = scene.shedder.admit(offerOf(`${producer}`, `${partition}`, { baseSequence }))
        if (ticket.refusal !== undefined) continue
        taken.push(ticket)
        ofProducer[partition]++
        scene.waitingBytes += MB
      }
    }
    scene.waitingBytes -= 2 * MB
    assert.ok(scene.waitingBytes >= 0 && scene.waitingBytes < 24 * MB, `${scene.waitingBytes}`)
    scene.upload(2 * MB, 1000)
    if (results.push(taken) > 6) for (const ticket of results.shift() ?? []) ticket.end()
  }
  const sums = counts.map(ofProducer => ofProducer.reduce((sum, one) => sum + one))
  assert.ok(Math.min(...sums) >= 0.8 * Math.max(...sums), `${sums}`)
  for (const one of counts) assert.ok(Math.min(...one) >= 0.5 * Math.max(...one), `${one}`)
})

for (const [name, at] of Object.entries({ sequences: atSequence, timestamps: atTime })) {
  test(`no batch overtakes a refused one, by their ${name}`, t => {
    const scene = new Scene(t).overload(0)
    // The response waits for the slow commit of an earlier request.
    assert.ok(scene.takes(at(0)))
    scene.refuse(at(1))
    assert.equal(scene.takes(at(2)), false)
    scene.nowMs += 15_000
    const order = [3, 1, 4, 2, 3, 4, 5].filter(position => scene.takes(at(position)))
    assert.deepEqual(order, [1, 2, 3, 4, 5])
  })

  test(`a batch that never comes again holds the others only for a while, by their ${name}`, t => {
    const scene = new Scene(t).overload(0)
    assert.ok(scene.takes(at(0)))
    scene.refuse(at(1))
    scene.nowMs += 32_000
    assert.ok(scene.takes(at(2)))
  })
}

test('a retry that skips the refused batch, or a new epoch, is not held back', t => {
  const scene = new Scene(t).overload(0)
  scene.refuse(atSequence(1))
  assert.deepEqual([scene.takes(atSequence(2)), scene.takes(atSequence(2))], [false, true])
  scene.refuse(atSequence(3))
  assert.ok(scene.takes(offerOf('a', 'p', { producerEpoch: 1, baseSequence: 9 })))
})

test('without idempotence, a retry comes after the pause, and may join several batches', t => {
  const scene = new Scene(t).overload(0)
  scene.refuse(atTime(1))
  assert.deepEqual([scene.takes(atTime(1)), scene.takes(atTime(2))], [false, false])
  scene.nowMs += 2000
  assert.deepEqual([scene.takes(atTime(1, 2)), scene.takes(atTime(3))], [true, true])
})

test('a retry with a new timestamp is judged on its own, once its producer has heard', t => {
  const scene = new Scene(t).overload(0)
  const earlier = scene.shedder.admit(atTime(0))
  scene.refuse(atTime(1))
  scene.nowMs += 5000
  assert.equal(scene.takes(atTime(2)), false)
  scene.nowMs += 5000
  earlier.end()
  assert.equal(scene.takes(atTime(3)), false, 'it was sent before the responses came')
  scene.nowMs += 2500
  assert.equal(scene.takes(atTime(4)), true)
})

test('without idempotence, retries may come in any order, and may give the first one up', t => {
  const scene = new Scene(t).overload(0)
  const round = (...times: number[]): number[] => {
    scene.nowMs += 2500
    const tickets = times.map(time => scene.shedder.admit(atTime(time)))
    for (const ticket of tickets) ticket.end()
    return times.filter((_, i) => tickets[i].refusal === undefined)
  }
  for (const time of [1, 2, 3]) scene.refuse(atTime(time))
  assert.deepEqual([round(3, 2, 1), round(3), round(3), round(3)], [[1], [], [], [3]])
})

test('a request is refused wholly, for the load and for the order of one batch', t => {
  const scene = new Scene(t).overload(12)
  const tiny = (partition: string, baseSequence = 0) =>
    offerOf('a', partition, { baseSequence }, 100)
  assert.equal(scene.takes(joined(tiny('p'), offerOf('a', 'q', {}, 40 * MB))), false)
  scene.waitingBytes = 0
  assert.equal(scene.takes(tiny('p', 1)), false, 'the tiny batch is in a line')
  assert.equal(scene.takes(joined(tiny('r'), tiny('q', 1))), false)
  assert.equal(scene.takes(joined(tiny('p'), tiny('q'), tiny('r'))), true)
})

test('a partition that spoils the request of older ones yields to them', t => {
  const scene = new Scene(t).overload(0)
  const at = (partition: string, baseSequence: number) => offerOf('a', partition, { baseSequence })
  scene.refuse(at('old', 0))
  scene.nowMs += 1000
  scene.refuse(at('young', 0))
  const offers = [
    joined(at('old', 0), at('young', 1)),
    at('young', 0),
    at('old', 0),
    at('young', 0),
  ]
  assert.deepEqual(
    offers.map(offer => scene.takes(offer)),
    [false, false, true, true],
  )
})

test('the places are bounded, and the oldest goes first', t => {
  const scene = new Scene(t).overload(0)
  for (let i = 0; i <= PLACES_MAX; i++) scene.refuse(offerOf('a', `${i}`, {}, 100))
  const takes = (partition: string) => scene.takes(offerOf('a', partition, { baseSequence: 1 }))
  assert.deepEqual([takes('1'), takes('0')], [false, true])
})

test('refusals share a pause, which close() ends', async t => {
  const run = simulateClock(t)
  const shedder = new Shedder(new UploadBacklog(() => 0, { ms: 0 }))
  const pause = (): Promise<void> => shedder.pause(overloadError('bucket', 'load'))
  await run(shedder.pause(overloadError('bucket', 'final')))
  await run(Promise.all([pause(), sleep(500).then(pause)]))
  assert.equal(clock.monotonicMs(), 2000)
  const pausing = pause()
  shedder.close()
  await run(Promise.all([pausing, pause()]))
  assert.equal(clock.monotonicMs(), 2000)
})

/** A queue whose link has room for as many entries as the test says. */
function queueScene(t: TestContext, passingBytesMax = 0) {
  const run = simulateClock(t)
  const queue = new FairQueue(passingBytesMax)
  const events: string[] = []
  let room = 0
  const requestOf = (expiresAt: number, sizeBytes = 100) => {
    const refusal = undefined as Error | undefined
    const request = {
      ...{ sizeBytes, madeAt: clock.monotonicMs(), hasBegun: false, refusal },
      isLate: (now: number) => now > expiresAt,
      expire: (): Error => (request.refusal ??= new Error()),
    }
    return request
  }
  const add = (name: string, from: object, request?: Entry<void>['request']): void => {
    const go = async (): Promise<void> => {
      room--
      events.push(name)
    }
    const entry = { sizeBytes: 100, request, hasRoom: () => room > 0, go }
    queue.add(from, entry).catch(() => events.push(`!${name}`))
  }
  /** @returns the entries that have gone or, behind a `!`, expired */
  const pass = async (ms: number, entries = 0): Promise<string> => {
    room = entries
    queue.advanceSoon()
    await run(sleep(ms))
    return events.splice(0).join(' ')
  }
  t.after(() => queue.close())
  return { queue, requestOf, add, pass }
}

test("a sender's requests expire with its first, except those that cannot", async t => {
  const { requestOf, add, pass } = queueScene(t)
  const [late, unchecked] = [{}, requestOf(9000)]
  add('first', late, requestOf(1000))
  add('deaf', late)
  add('third', late, requestOf(9000))
  add('other', {}, requestOf(9000))
  assert.equal(await pass(2000), '!first !third')
  add('unchecked', late, unchecked)
  add('new', late, requestOf(9000))
  assert.equal(await pass(1, 9), '!unchecked other deaf new')
})

test('a request that has begun does not expire, and goes before the others', async t => {
  const { requestOf, add, pass } = queueScene(t)
  for (const name of ['a', 'b', 'c']) {
    const [from, request] = [{}, requestOf(1000, 300)]
    for (const i of [1, 2, 3]) add(`${name}${i}`, from, request)
  }
  assert.equal(await pass(1, 4), 'a1 a2 a3 b1')
  assert.equal(await pass(2000), '!c1 !c2 !c3')
  assert.equal(await pass(1, 9), 'b2 b3')
})

test('of the requests that have begun, only a few wait for a shard without room', async t => {
  const { queue, requestOf, add, pass } = queueScene(t)
  queue.finishingMax = 2
  for (const name of ['a', 'b', 'c']) {
    const [from, request] = [{}, requestOf(1000, 200)]
    add(name, from, request)
    const stuck = { sizeBytes: 100, request, hasRoom: () => false, go: async () => {} }
    queue.add(from, stuck).catch(() => {})
  }
  add('single', {}, requestOf(1000))
  assert.equal(await pass(2000, 9), 'a b single !c')
})

test('only a request that is small as a whole passes a full link', async t => {
  const { requestOf, add, pass } = queueScene(t, 400)
  add('wide', {}, requestOf(9000, 1000))
  add('small', {}, requestOf(9000))
  assert.equal(await pass(1), 'small')
})

test('a sender whose request has expired keeps its turn', async t => {
  const { requestOf, add, pass } = queueScene(t)
  const [unlucky, busy] = [{}, {}]
  add('lost', unlucky, requestOf(1000))
  assert.equal(await pass(2000), '!lost')
  for (const i of [1, 2, 3]) add(`busy${i}`, busy)
  assert.equal(await pass(1, 2), 'busy1 busy2')
  add('again', unlucky, requestOf(9000))
  assert.equal(await pass(1, 2), 'again busy3')
})

test('an object yields to an older upload only while that may be throttled', t => {
  const scene = new Scene(t)
  const bucket = { throttledPuts: 0 }
  const interval = new UploadInterval(250, bucket)
  const yieldsAfter = (seconds: number, throttled: number, sinceMs = 1): boolean => {
    for (let second = 0; second < seconds; second++) {
      scene.nowMs += 1000
      bucket.throttledPuts += throttled
      interval.mustYield(sinceMs)
    }
    return interval.mustYield(sinceMs)
  }
  const end = interval.begin()
  assert.equal(yieldsAfter(1, 2), false, 'the upload is young')
  assert.equal(yieldsAfter(5, 2), true)
  assert.equal(yieldsAfter(1, 2, 0), false, 'the object has waited for longer')
  assert.equal(yieldsAfter(4, 0), true, 'the upload is in its backoff')
  assert.deepEqual([yieldsAfter(3, 0), interval.isStretched], [false, true], 'it hangs')
  assert.equal(yieldsAfter(1, 2), true)
  end()
  assert.equal(yieldsAfter(1, 2), false)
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
