/**
 * Goal: a read replica never understates its lag, and does not overstate it once the bucket is well.
 * Method: the real ShardFollower in simulated time, over a model of a leader and its bucket. Requests
 * are slow or fail, the leader's clock is wrong, and tails are collected as soon as a flush allows.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { committedKey, manifestKey, tailKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { encodeCommitted } from '../../../src/codec/bucket/committed-pointer.ts'
import { encodeManifest, type Manifest } from '../../../src/codec/bucket/manifest.ts'
import type { Tail } from '../../../src/codec/bucket/tail.ts'
import {
  ShardFollower,
  type ShardFollowerOptions,
} from '../../../src/main/read-replica/shard-follower.ts'
import type { IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import { clock, sleep } from '../../../src/shared/clock.ts'
import { Dice } from '../../support/dice.ts'
import { seeds } from '../../support/seeds.ts'
import { simulateClock } from '../../support/simulated-clock.ts'
import { batchOf, CLUSTER, SHARD } from '../storage/tail-fixture.ts'

const SEEDS = 12
const RUN_MS = 120_000
const FAILURE = new Error('the bucket has failed')

class Model {
  readonly follower: ShardFollower
  readonly shard = {
    uuid: SHARD,
    manifest: null as Manifest | null,
    visibleSequence: 0,
    memtables: { frozen: [] as unknown[] },
    link: {},
    freeze() {},
    applyCommitted() {},
    noteCommitted() {},
    async synced() {},
    async install(manifest: Manifest) {
      this.manifest = manifest
    },
    tookEffect(sequence: number) {
      this.visibleSequence = sequence
    },
  }
  committed = 0
  isWell = false
  readonly #dice: Dice
  readonly #skewMs: number
  readonly #tails = new Map<string, Tail>()
  readonly #files = new Map<string, Uint8Array>()
  /** When each write reached the bucket, from sequence 1 on. */
  readonly #storedAt: number[] = []
  #manifest: Manifest | null = null

  constructor(dice: Dice) {
    this.#dice = dice
    this.#skewMs = dice.pick([0, 0, -5000, 5000])
    this.follower = new ShardFollower({
      shard: this.shard,
      io: { run: (task: IoTask) => this.#request(task) },
      lease: { ensure() {}, moveTo: () => this.#delay() },
      logger: { warn() {} },
      createdAt: clock.wallMs(),
    } as unknown as ShardFollowerOptions)
  }

  /** Since when the bucket has had a write that the replica lacks. */
  get lacksSince(): number | undefined {
    return this.#storedAt.at(this.shard.visibleSequence)
  }

  /** All objects of a shipment have the time of its start, as in every release. */
  async ship(): Promise<void> {
    const [goal, createdAt] = [this.committed, clock.wallMs() + this.#skewMs]
    while (this.#storedAt.length < goal) {
      const first = this.#storedAt.length + 1
      const last = this.#dice.whole(first, goal)
      const batches = Array.from({ length: last - first + 1 }, (_, i) => batchOf(first + i))
      const tail = { clusterId: CLUSTER, shard: SHARD, epoch: 1, first, last, createdAt, batches }
      await this.#delay()
      this.#tails.set(tailKey(tail), tail)
      this.#stored(last)
    }
  }

  /** A manifest has the time at which its table was stored, as in every release. */
  async flush(): Promise<void> {
    const lastSequence = this.committed
    await this.#delay()
    const manifest: Manifest = {
      clusterId: CLUSTER,
      shard: SHARD,
      epoch: 1,
      version: (this.#manifest?.version ?? 0) + 1,
      parent: null,
      lastSequence,
      lastIndex: lastSequence,
      nextTableId: 1,
      createdAt: clock.wallMs() + this.#skewMs,
      compactionCursors: [],
      tables: [],
    }
    this.#manifest = manifest
    this.#files.set(manifestKey(manifest), encodeManifest(manifest))
    this.#files.set(committedKey(SHARD), encodeCommitted(manifest))
    this.#stored(lastSequence)
    for (const [key, { last }] of this.#tails) if (last <= lastSequence) this.#tails.delete(key)
  }

  #stored(sequence: number): void {
    while (this.#storedAt.length < sequence) this.#storedAt.push(clock.monotonicMs())
  }

  #delay(): Promise<void> {
    return sleep(this.#dice.whole(1, !this.isWell && this.#dice.chance(20) ? 6000 : 50))
  }

  async #request(task: IoTask): Promise<unknown> {
    await this.#delay()
    const response = this.#respond(task)
    await this.#delay()
    if (!this.isWell && this.#dice.chance(10)) throw FAILURE
    return response
  }

  #respond(task: IoTask): unknown {
    if (task.type === 'read') return this.#files.get(task.key) ?? null
    if (task.type === 'readTail') return this.#tails.get(task.key) ?? null
    assert.ok(task.type === 'keys')
    const { prefix, after = '' } = task
    return [...this.#tails.keys()].filter(key => key.startsWith(prefix) && key > after).sort()
  }
}

test('the lag is never less than the age of a write that the replica lacks', async t => {
  const run = simulateClock(t)
  clock.wallMs = () => 1e12 + clock.monotonicMs()
  let comparisons = 0
  for (const seed of seeds(SEEDS)) {
    const dice = new Dice(seed)
    const model = new Model(dice)
    const { follower } = model
    const endsAt = clock.monotonicMs() + RUN_MS
    const repeat = async (pauseMsMax: number, work: () => unknown): Promise<void> => {
      while (clock.monotonicMs() < endsAt) await sleep(dice.whole(1, pauseMsMax)).then(work)
    }
    const compare = (): void => {
      if (model.lacksSince === undefined) return
      comparisons++
      const excessMs = follower.asOf - model.lacksSince
      assert.ok(excessMs <= 0, `seed ${seed}: the lag is understated by ${excessMs} ms`)
    }
    await run(
      Promise.all([
        repeat(dice.pick([1000, 8000]), () => model.committed++),
        repeat(2000, () => model.ship()),
        repeat(8000, () => model.flush()),
        repeat(3000, () => follower.refresh().catch(error => assert.equal(error, FAILURE))),
        repeat(400, compare),
      ]),
    )
    model.isWell = true
    const startedAt = clock.monotonicMs()
    await run(follower.refresh())
    assert.deepEqual([follower.asOf, model.lacksSince], [startedAt, undefined])
  }
  assert.ok(comparisons > 100 * SEEDS, `${comparisons} comparisons`)
})

test('the lag of a replica without room for the tail falls with each flush', async t => {
  const run = simulateClock(t)
  const model = new Model(new Dice(1))
  model.isWell = true
  model.shard.memtables.frozen.length = 8
  const starts: number[] = []
  for (let round = 0; round < 4; round++) {
    model.committed++
    await run(model.ship())
    starts.push(clock.monotonicMs())
    await run(model.follower.refresh())
    if (round > 0) assert.equal(model.follower.asOf, starts[round - 1])
    await run(model.flush())
  }
})
