/**
 * Has blocks and packs of local files read on another thread, for the awaited lookups and fetches
 * of one calling thread. The loads of a turn go there as one batch.
 *
 * Invariants
 *  1. Each load that was accepted ends exactly once, also when a thread fails, and at close().
 *  2. No load ends while a thread may still read its descriptor.
 *  3. Loads end in the order of their calls, and never within load() or another read.
 *  4. No load waits for a thread to start. Until one runs, the shards' workers read the blocks.
 */
import type { BlockPlace } from '../../codec/table/index-page.ts'
import { clock } from '../../shared/clock.ts'
import { FRAME_BYTES } from '../../shared/tables/frames.ts'
import {
  LOAD_OUTCOME,
  LOAD_SLOTS,
  type LoadRing,
  type PackQuery,
} from '../../shared/tables/load-ring.ts'
import { Queue } from '../base/queue.ts'
import { LoaderThreads } from '../threads/loader-threads.ts'
import { ResponsePump } from './response-pump.ts'

/** A thread's start costs as much as hundreds of misses, so a short task does without one. */
export const MISSES_BEFORE_START = 64
/** Further misses go to the shards' workers. */
const LOADS_MAX = 8192
/** After a thread has failed, the workers read all blocks for this long. */
const PAUSE_MS = 10_000

export interface BlockLoad {
  readonly descriptor: number
  /** The position of a block, or of a pack that is wanted as WHOLE_PACK. */
  readonly place: BlockPlace | PackQuery
  /**
   * Must not throw.
   * @param block verified and decompressed, valid until it returns. Undefined: the file lacks the
   *   block, it is damaged, or the loader has ended
   */
  end(block: Uint8Array | undefined): void
}

export interface PackLoad {
  readonly descriptor: number
  readonly place: PackQuery
  /** Must not throw. @param isFound whether the extent is in `found` (found-extent.ts) */
  endPack(isFound: boolean): void
}

type Load = BlockLoad | PackLoad

export class BlockLoader {
  #running: { readonly threads: LoaderThreads; readonly pump: ResponsePump } | undefined
  /** Set while threads end. */
  #stopping: Promise<void> | undefined
  #pausedUntilMs = Number.NEGATIVE_INFINITY
  /** The loads that have no slot yet, and those in the ring. The first of these has #oldest. */
  readonly #waiting = new Queue<Load>()
  readonly #inRing = new Queue<Load>()
  #oldest = 0
  #missesWithoutThread = 0
  #nextRoom = 0
  #isPublishDue = false

  get isBusy(): boolean {
    return this.#waiting.length + this.#inRing.length > 0
  }

  /** @returns false if the shard's worker has to read the block; then the load does not end */
  load(load: Load): boolean {
    if ('rawBytes' in load.place && load.place.rawBytes > FRAME_BYTES) return false
    if (this.#waiting.length === LOADS_MAX) return false
    if (!this.noteMiss()) return false
    this.#waiting.push(load)
    this.#publishSoon()
    return true
  }

  /** Starts a thread when there have been enough misses. @returns whether one takes loads */
  noteMiss(): boolean {
    if (this.#running !== undefined) return this.#running.threads.ring.isServed()
    if (++this.#missesWithoutThread >= MISSES_BEFORE_START) this.#start()
    return false
  }

  /** Ends the threads, and the loads under way without their blocks. */
  close(): Promise<void> {
    this.#pausedUntilMs = Number.POSITIVE_INFINITY
    return this.#stop()
  }

  #start(): void {
    if (this.#stopping !== undefined || clock.monotonicMs() < this.#pausedUntilMs) return
    try {
      const threads = new LoaderThreads(() => this.#onFailure())
      const pump = new ResponsePump(threads.doorbell, {
        handleResponses: () => this.#endLoads(threads),
        // Polling saves no CPU time, not even for one caller that awaits lookup after lookup.
        isAwaited: () => false,
      })
      this.#running = { threads, pump }
      pump.start()
    } catch {
      this.#onFailure()
    }
  }

  #publishSoon(): void {
    if (this.#isPublishDue) return
    this.#isPublishDue = true
    clock.setImmediate(this.#publish)
  }

  readonly #publish = (): void => {
    this.#isPublishDue = false
    const threads = this.#running?.threads
    const [waiting, inRing] = [this.#waiting, this.#inRing]
    if (threads === undefined || inRing.length === LOAD_SLOTS) return
    if (inRing.length === 0) {
      threads.keepAwake(true)
      // The first rooms are probably still in the processors' caches.
      this.#nextRoom = 0
    }
    while (waiting.length > 0 && inRing.length < LOAD_SLOTS) {
      const load = waiting.shift() as Load
      const number = (this.#oldest + inRing.length) | 0
      threads.ring.request(number, load.descriptor, load.place, this.#nextRoom)
      this.#nextRoom = (this.#nextRoom + 1) % LOAD_SLOTS
      inRing.push(load)
    }
    threads.ring.publish((this.#oldest + inRing.length) | 0)
  }

  /** @returns how many have ended */
  #endLoads(threads: LoaderThreads): number {
    const { ring } = threads
    const inRing = this.#inRing
    let count = 0
    for (; inRing.length > 0; count++) {
      const number = this.#oldest
      const outcome = ring.outcomeOf(number)
      if (outcome === LOAD_OUTCOME.pending) break
      this.#oldest = (number + 1) | 0
      const load = inRing.shift() as Load
      if (outcome === LOAD_OUTCOME.loaded) succeed(load, ring, number)
      else fail(load)
    }
    if (count === 0) return 0
    if (inRing.length === 0) threads.keepAwake(false)
    if (this.#waiting.length > 0) this.#publishSoon()
    threads.growIfSlow()
    return count
  }

  #onFailure(): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, clock.monotonicMs() + PAUSE_MS)
    void this.#stop()
  }

  async #stop(): Promise<void> {
    const running = this.#running
    this.#running = undefined
    running?.pump.stop()
    this.#stopping ??= running?.threads.stop().then(() => {
      for (const loads of [this.#inRing, this.#waiting]) {
        while (loads.length > 0) fail(loads.shift() as Load)
      }
      this.#oldest = 0
      this.#stopping = undefined
    })
    await this.#stopping
  }
}

function succeed(load: Load, ring: LoadRing, number: number): void {
  if ('end' in load) load.end(ring.blockOf(number))
  else {
    ring.takeExtent(number)
    load.endPack(true)
  }
}

function fail(load: Load): void {
  if ('end' in load) load.end(undefined)
  else load.endPack(false)
}
