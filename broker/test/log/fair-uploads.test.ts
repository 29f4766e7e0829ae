/**
 * Goal: a small producer passes greedy ones, these share equally, and the bucket stays busy.
 * Method: real runs, queue and window over a modelled link, in simulated time.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import type { Metastore } from 'waymark'
import { clock } from 'waymark/internal'
import { simulateClock } from '../../../test/support/simulated-clock.ts'
import type { ExtentOwner } from '../../src/log/upload/extent-owner.ts'
import { ShardLog } from '../../src/log/upload/shard-log.ts'
import { UploadRounds } from '../../src/log/upload/upload-rounds.ts'
import { UploadWindow } from '../../src/log/upload/upload-window.ts'
import { Uploads } from '../../src/log/upload/uploads.ts'
import type { RecordBatch } from '../../src/protocol/record-batch.ts'
import { TOPIC_ID } from './storage.ts'

const OBJECT_BYTES = 8 * 1024 * 1024
const LARGE = new Uint8Array(900_000)
const TINY = LARGE.subarray(0, 70)
const STEP_MS = 10
const USERS = { isWaiting: () => true, slowSteps: () => 0, onRoom: () => {} }

const sleep = (ms: number): Promise<void> => new Promise(done => void clock.setTimeout(done, ms))

interface Link {
  /** All uploads share this rate. */
  megabytes: number
  latencyMs: number
  /** The link takes one upload after the other. */
  readonly isSerial?: boolean
}

class Scene {
  /** The bytes that have crossed the link. */
  movedBytes = 0
  /** So many of the next uploads never end. */
  hanging = 0
  puts = 0
  readonly bucket = { throttledPuts: 0, noteOverload: (): void => {} }
  readonly #link: Link
  readonly #uploads: Uploads
  readonly #runs: ShardLog[]
  readonly #owners = new Map<number, ExtentOwner & { assigned: number }>()
  readonly #moving = new Set<{ leftBytes: number; done(): void }>()

  constructor(link: Link, shards = 1) {
    const preregisterObjects = async (count: number) => Array<string>(count).fill(randomUUID())
    const store = {
      writeRoomMax: 2 ** 24,
      shardCount: shards,
      host: { bucket: this.bucket },
      route: ({ partition }: { partition: number }) => ({ shard: partition % shards }),
      partition: () => ({ preregisterObjects }),
      objects: { put: (_: string, pieces: Uint8Array[]) => this.#put(pieces) },
      addObjects: async () => ({ correctedNextOffsets: [] }),
    } as unknown as Metastore
    this.#link = link
    this.#uploads = new Uploads(store, OBJECT_BYTES)
    this.#runs = Array.from({ length: shards }, (_, shard) => {
      const [rounds, options] = [
        new UploadRounds({ ms: 250, mustYield: ms => this.#uploads.interval.mustYield(ms) }, false),
        { objectBatchesMax: Number.MAX_SAFE_INTEGER, objectBytesMax: OBJECT_BYTES },
      ]
      return new ShardLog(store, { shard, term: 1 }, this.#uploads, rounds, options)
    })
    this.#move()
  }

  async #put(pieces: Uint8Array[]): Promise<void> {
    const leftBytes = pieces.reduce((sum, { length }) => sum + length, 0)
    this.puts++
    await sleep(this.hanging-- > 0 ? 1e9 : this.#link.latencyMs)
    await new Promise<void>(done => this.#moving.add({ leftBytes, done }))
  }

  #move(): void {
    let bytes = this.#link.megabytes * 1000 * STEP_MS
    while (bytes >= 1 && this.#moving.size > 0) {
      const moving = [...this.#moving].slice(0, this.#link.isSerial ? 1 : undefined)
      const each = Math.min(bytes / moving.length, ...moving.map(one => one.leftBytes))
      for (const one of moving) {
        one.leftBytes -= each
        if (one.leftBytes < 1 && this.#moving.delete(one)) one.done()
      }
      bytes -= each * moving.length
      this.movedBytes += each * moving.length
    }
    clock.setTimeout(() => this.#move(), STEP_MS)
  }

  /** Checks that a partition's batches are committed in the order of their offsets. */
  #ownerOf(partition: number): ExtentOwner & { assigned: number } {
    let committed = 0
    const owner = this.#owners.get(partition) ?? {
      handle: { topicId: TOPIC_ID, partition } as ExtentOwner['handle'],
      assigned: 0,
      dropped: undefined,
      rowsWith: () => [],
      roomFor: () => 0,
      onDropped: (error: Error) => assert.fail(error),
      onExtent(batches: readonly RecordBatch[]): undefined {
        for (const { baseOffset } of batches) assert.equal(baseOffset, committed++)
      },
    }
    this.#owners.set(partition, owner)
    return owner
  }

  /** @param sender undefined: the batch is log-acknowledged, and has its offset already */
  produce(sender: object | undefined, partition: number, bytes: Uint8Array): Promise<void> {
    const [run, owner] = [this.#runs[partition % this.#runs.length], this.#ownerOf(partition)]
    const go = (onAssigned = (): void => {}): Promise<void> => {
      const baseOffset = owner.assigned++
      const batch = { bytes, baseOffset, lastOffset: baseOffset, maxTimestamp: 0, leaderEpoch: 1 }
      onAssigned()
      return run.write(owner, batch as RecordBatch, sender !== undefined)
    }
    if (sender === undefined) return go()
    const hasRoom = (): boolean => run.hasRoom
    return this.#uploads.queue.add(sender, { sizeBytes: bytes.length, hasRoom, go })
  }

  /** From now on the link counts as overloaded and busy. */
  makeBusy(): void {
    Object.defineProperty(this.#uploads, 'isBusy', { value: true })
  }

  /** Keeps so many batches under way, in the partitions from `first` on. */
  greedy(depth: number, { first = 0, partitions = 1, bytes = LARGE, isByLog = false } = {}) {
    const sender = { sizeBytes: 0 }
    let count = 0
    const send = async (): Promise<void> => {
      for (;;) {
        await this.produce(isByLog ? undefined : sender, first + (count++ % partitions), bytes)
        sender.sizeBytes += bytes.length
      }
    }
    for (let i = 0; i < depth; i++) void send()
    return sender
  }

  /** The most bytes that cross the link while a new sender's tiny batch waits. */
  async longestWait(partition: number, count = 16): Promise<number> {
    let longest = 0
    for (let i = 0; i < count; i++) {
      await sleep(37 * (i + 1))
      const before = this.movedBytes
      await this.produce({}, partition, TINY)
      longest = Math.max(longest, this.movedBytes - before)
    }
    return longest
  }
}

function sceneOf(context: TestContext, link: Link, shards?: number) {
  // The steps of the main thread outlast a test, so none may be left on its clock.
  context.after((): Promise<void> => run(sleep(1 / 2)))
  const run = simulateClock(context)
  return { run, scene: new Scene(link, shards) }
}

const SLOW: Link = { megabytes: 20, latencyMs: 0 }
const SLOW_LINKS: Record<string, Link> = {
  shared: SLOW,
  serial: { ...SLOW, isSerial: true },
  distant: { ...SLOW, latencyMs: 80 },
}

for (const [name, link] of Object.entries(SLOW_LINKS)) {
  test(`${name} link: a small batch waits for two objects in a greedy partition`, async context => {
    const { run, scene } = sceneOf(context, link)
    scene.greedy(140)
    const waited = await run(scene.longestWait(0))
    assert.ok(waited <= 2 * OBJECT_BYTES, `${waited} bytes`)
    const use = scene.movedBytes / (clock.monotonicMs() * 1000 * link.megabytes)
    assert.ok(use >= 0.95, `the link was used to ${use}`)
  })
}

const CROWDS: Record<string, (scene: Scene) => unknown> = {
  'many connections': scene => Array.from({ length: 140 }, () => scene.greedy(1)),
  'small batches': scene => scene.greedy(4000, { bytes: LARGE.subarray(0, 30_000) }),
  'all shards': scene => scene.greedy(140, { partitions: 6 }),
  'unsettled batches': scene => scene.greedy(70, { first: 3, isByLog: true }),
}

for (const [name, crowd] of Object.entries(CROWDS)) {
  test(`a small batch passes ${name}`, async context => {
    const { run, scene } = sceneOf(context, SLOW, 3)
    crowd(scene)
    const waited = await run(scene.longestWait(0, 8))
    assert.ok(waited <= 2 * OBJECT_BYTES, `${waited} bytes`)
  })
}

test('greedy senders get equal bytes, however many they have under way', async context => {
  const { run, scene } = sceneOf(context, SLOW)
  const senders = [
    scene.greedy(120),
    scene.greedy(20),
    scene.greedy(400, { bytes: LARGE.subarray(0, 50_000) }),
    scene.greedy(70, { first: 1, isByLog: true }),
  ]
  await run(sleep(20_000))
  const sizes = senders.map(({ sizeBytes }) => sizeBytes)
  assert.ok(Math.min(...sizes) >= 0.7 * Math.max(...sizes), `${sizes}`)
})

for (const latencyMs of [80, 250]) {
  test(`a lone sender has eight uploads of ${latencyMs} ms under way`, async context => {
    const { run, scene } = sceneOf(context, { megabytes: 1e6, latencyMs })
    const sender = scene.greedy(140)
    const laps = 120
    await run(sleep(laps * (latencyMs + STEP_MS)))
    assert.ok(sender.sizeBytes >= 0.95 * laps * 8 * 9e6, `${sender.sizeBytes} bytes`)
  })
}

test('the window opens at once if a large upload takes as long as a small one', async context => {
  const { run, scene } = sceneOf(context, { megabytes: 1e6, latencyMs: 250 })
  // The second batch proves that the link can carry a large object at all.
  for (const bytes of [TINY, LARGE]) await run(scene.produce({}, 0, bytes))
  const sender = scene.greedy(140)
  await run(sleep(600))
  assert.ok(sender.sizeBytes >= 8 * OBJECT_BYTES, `${sender.sizeBytes} bytes`)
})

test('the window narrows when the link becomes slow, and widens again', async context => {
  const link = { megabytes: 1000, latencyMs: 80 }
  const { run, scene } = sceneOf(context, link)
  const sender = scene.greedy(140)
  const bytesOfSecond = async (): Promise<number> => {
    await run(sleep(2000))
    const before = sender.sizeBytes
    await run(sleep(1000))
    return sender.sizeBytes - before
  }
  const first = await bytesOfSecond()
  link.megabytes = 20
  await run(sleep(10_000))
  assert.ok((await run(scene.longestWait(0, 4))) <= 2 * OBJECT_BYTES)
  link.megabytes = 1000
  assert.ok((await bytesOfSecond()) >= 0.8 * first)
})

test('an upload that hangs does not stop another shard', async context => {
  const { run, scene } = sceneOf(context, SLOW, 2)
  scene.hanging = 1
  scene.greedy(20)
  const other = scene.greedy(20, { first: 1 })
  await run(sleep(5000))
  assert.ok(other.sizeBytes > 2 * OBJECT_BYTES, `${other.sizeBytes} bytes`)
})

test('an idle shard passes a full window only when its uploads stand still', async t => {
  const run = simulateClock(t)
  let steps = 0
  const window = new UploadWindow(OBJECT_BYTES, { ...USERS, slowSteps: () => steps })
  const upload = window.begin(OBJECT_BYTES)
  for (; steps < 10; steps++) await run(sleep(1000))
  assert.equal(window.hasRoom(true), false)
  await run(sleep(4500))
  assert.deepEqual([window.hasRoom(true), window.hasRoom(false)], [true, false])
  upload.onEnded()
})

test('while puts are throttled, a shard sends no small object behind a full one', async t => {
  const putsOf = async (throttledPuts: number): Promise<number> => {
    const scene = new Scene({ megabytes: 1000, latencyMs: 1000 })
    await sleep(100)
    scene.bucket.throttledPuts = throttledPuts
    for (const bytes of [LARGE, LARGE, TINY]) void scene.produce(undefined, 0, bytes)
    await sleep(500)
    return scene.puts
  }
  const run = simulateClock(t)
  assert.deepEqual([await run(putsOf(0)), await run(putsOf(1))], [2, 1])
  await run(sleep(5000))
})

test('while the bucket throttles, a round waits for an old upload of another shard', async t => {
  const putsOf = async (throttledPuts: number): Promise<number[]> => {
    const scene = new Scene({ megabytes: 1000, latencyMs: 4000 }, 2)
    void scene.produce({}, 0, TINY)
    await sleep(3000)
    scene.bucket.throttledPuts = throttledPuts
    void scene.produce({}, 1, TINY)
    await sleep(500)
    const early = scene.puts
    await sleep(1000)
    return [early, scene.puts]
  }
  const run = simulateClock(t)
  assert.deepEqual(await run(putsOf(0)), [2, 2])
  assert.deepEqual(await run(putsOf(2)), [1, 2])
  await run(sleep(10_000))
})

test('while the bucket throttles, no object is cut short before its round', async t => {
  const putsOf = async (throttledPuts: number): Promise<number> => {
    const scene = new Scene({ megabytes: 1000, latencyMs: 10 }, 2)
    await sleep(100)
    scene.bucket.throttledPuts = throttledPuts
    for (const bytes of [TINY, LARGE]) {
      for (const partition of [0, 1]) void scene.produce({}, partition, bytes)
      await sleep(50)
    }
    return scene.puts
  }
  const run = simulateClock(t)
  assert.deepEqual([await run(putsOf(0)), await run(putsOf(1))], [4, 2])
  await run(sleep(5000))
})

test('the shards gather one object together while the link has proven few bytes', async t => {
  const run = simulateClock(t)
  const window = new UploadWindow(OBJECT_BYTES, USERS)
  const upload = window.begin(OBJECT_BYTES)
  await run(sleep(10))
  upload.onEnded()
  assert.equal(window.isNarrow, false)
  window.bytesMax = 2 * OBJECT_BYTES
  assert.equal(window.isNarrow, true)
})

test('on a busy link, a shard gathers batches until its upload has ended', async t => {
  const run = simulateClock(t)
  const scene = new Scene({ megabytes: 1, latencyMs: 5000 })
  const putsOfFour = async (): Promise<number> => {
    scene.puts = 0
    const delays = [0, 1000, 2000, 3000]
    await run(Promise.all(delays.map(ms => sleep(ms).then(() => scene.produce({}, 0, TINY)))))
    return scene.puts
  }
  assert.equal(await putsOfFour(), 4)
  scene.makeBusy()
  assert.equal(await putsOfFour(), 2)
})
