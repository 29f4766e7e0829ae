/**
 * A thread's ids of shared objects. docs/inside/storage.md, "Shared objects", numbers the rules.
 *
 * Invariants. Together they mean that an uploaded object gains no row once a collector asks.
 *  1. An id is given only when every shard that was sent its row has acknowledged it.
 *  2. No such write is sent twice. After a doubt, new ids are made.
 *  3. An id is given only in the first half of the lifetime of its oldest row.
 */
import type { ObjectId } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { uuidBytes } from '../../codec/uuid.ts'
import { clock, sleep } from '../../shared/clock.ts'
import { encodeWrite } from '../../shared/writes/parts.ts'
import { WRITE_KIND } from '../../shared/writes/write-kinds.ts'
import { waitUntil } from '../base/waits.ts'
import { networkLimitMs } from '../net/network-limit.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import { IdStock, isFresh, readIds, reservedTooSlowly } from './id-stock.ts'
import type { ApiShard } from './router.ts'
import { SilentShards } from './silent-shards.ts'

/** A refill is a write to each shard, so it must be rare. */
const RESERVE_MIN = 64
const RESERVE_MAX = 1024
/** A shard that no call has named for so long gets no more rows. */
const IDLE_MS = 600_000
/** How often a waiting caller checks for silent shards, or retries a refill. */
const CHECK_MS = 100
/** After this time without an acknowledgement, a shard is silent. An election is shorter. */
const PATIENCE_MS = 3000
/** A caller retries failed refills for so long. */
const RETRY_MS = 10_000

export interface SharedIdsEngine {
  readonly clusterShards: readonly Pick<ApiShard, 'write'>[]
  readonly options: { readonly preregistrationTtlMs: number }
  readonly electionTimeoutMs: number
  expectOpen(): void
}

interface Stock {
  readonly ids: IdStock
  /** Each id has a row in exactly these shards. */
  readonly shards: ReadonlySet<number>
}

export class SharedIds {
  readonly #engine: SharedIdsEngine
  /** By shard: when a call last named it. */
  readonly #namedAt = new Map<number, number>()
  readonly #silent: SilentShards
  #stock: Stock | undefined

  constructor(engine: SharedIdsEngine) {
    this.#engine = engine
    const patienceMs = networkLimitMs(PATIENCE_MS, engine)
    this.#silent = new SilentShards(patienceMs, shard => this.#send(shard, 1, []))
  }

  /** The lowest shard makes the ids for all nodes, so that they pack as well as ordinary ones. */
  async preregister(
    shards: Iterable<number>,
    count: number,
    limits?: CallLimits,
  ): Promise<ObjectId[]> {
    const [first, ...others] = [...shards].sort((a, b) => a - b)
    const ttlMs = this.#engine.options.preregistrationTtlMs
    const begun = { sentAtMs: clock.monotonicMs(), sentAtWallMs: clock.wallMs() }
    const ids = await this.#send(first, count, [], limits)
    const made = ids.map(id => uuidBytes(id))
    await Promise.all(others.map(shard => this.#send(shard, 0, made, limits)))
    if (!isFresh(begun, ttlMs)) throw reservedTooSlowly(ttlMs)
    return ids
  }

  /** An id with a row in each of the shards that is not silent. If all are, it waits for all. */
  async take(shards: readonly number[], limits?: CallLimits): Promise<ObjectId> {
    const calledAt = clock.monotonicMs()
    this.#noteNamed(shards, calledAt)
    for (;;) {
      limits?.expectGoing()
      for (const shard of shards) if (this.#silent.has(shard)) void this.#silent.probe(shard)
      const answering = shards.filter(shard => !this.#silent.has(shard))
      if (answering.length === 0) return (await this.preregister(shards, 1))[0]
      const stock = this.#stockFor(answering)
      const reserve = Math.min(RESERVE_MAX, Math.max(RESERVE_MIN, stock.ids.demand))
      try {
        const id = stock.ids.takeNow(reserve) ?? (await this.#awaitRefill(stock, reserve))
        if (id !== undefined) return id
      } catch (error) {
        const retryMs = networkLimitMs(RETRY_MS, this.#engine)
        if (!isPassing(error) || clock.monotonicMs() - calledAt >= retryMs) throw error
        await sleep(CHECK_MS)
      }
    }
  }

  /** See IdStock. */
  noteFailure(error: unknown): void {
    this.#stock?.ids.noteFailure(error)
  }

  #noteNamed(shards: readonly number[], nowMs: number): void {
    for (const shard of shards) this.#namedAt.set(shard, nowMs)
    for (const [shard, atMs] of this.#namedAt) {
      if (nowMs - atMs <= IDLE_MS) continue
      this.#namedAt.delete(shard)
      this.#stock = undefined
    }
  }

  /** A stock that lacks one of the shards is replaced, and its ids expire. */
  #stockFor(needed: readonly number[]): Stock {
    const present = this.#stock
    if (present !== undefined && needed.every(shard => present.shards.has(shard))) return present
    const named = [...this.#namedAt.keys()].filter(shard => !this.#silent.has(shard))
    const shards = new Set([...needed, ...named])
    const refill = async (count: number): Promise<ObjectId[]> => {
      // Retries against a shard that rejects writes must not fill the other shards with rows.
      await this.#silent.expectRecovered(shards)
      return await this.preregister(shards, count)
    }
    this.#stock = { shards, ids: new IdStock(refill, this.#engine.options.preregistrationTtlMs) }
    return this.#stock
  }

  /** @returns undefined if a shard of the stock is silent. The stock is then dropped */
  async #awaitRefill(stock: Stock, reserve: number): Promise<ObjectId | undefined> {
    const taking = stock.ids.take(reserve)
    const settled = Promise.allSettled([taking])
    while (![...stock.shards].some(shard => this.#silent.has(shard))) {
      if (await waitUntil(clock.monotonicMs() + CHECK_MS, settled)) return await taking
    }
    if (this.#stock === stock) {
      this.#stock = undefined
      // A silent lowest shard hides further ones, which would be found one after the other.
      for (const shard of stock.shards) void this.#silent.probe(shard)
    }
    return undefined
  }

  /** Makes `count` ids in a shard, or gives it rows for `ids`. */
  #send(
    shard: number,
    count: number,
    ids: readonly Uint8Array[],
    limits?: CallLimits,
  ): Promise<ObjectId[]> {
    const write = encodeWrite(WRITE_KIND.preregisterShared, undefined, out => {
      out.varint(count)
      for (const id of ids) out.raw(id)
    })
    return this.#silent.watch(shard, () => {
      this.#engine.expectOpen()
      return this.#engine.clusterShards[shard].write(write, readIds, false, limits)
    })
  }
}

function isPassing(error: unknown): boolean {
  return error instanceof MetastoreError && (error.retryable || error.code === 'INDETERMINATE')
}
