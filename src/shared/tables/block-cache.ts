/**
 * The block cache, as each kind of thread uses it. frames.ts has its memory and invariants, and
 * eviction.ts its policy. The thread that has read a block from a file puts it here.
 *
 * Invariants
 *  1. A block from a worker's get() or put() is good until its next beginRequest(): it is pinned.
 *  2. A block from a reader's get() or hold() is good until end().
 *  3. A reader holds at most HOLDS_KEPT frames, and copies further blocks. So one that stalls or is
 *     terminated keeps no other frame from being used.
 */
import { constants } from 'node:buffer'
import { invalidRequest } from '../../codec/errors.ts'
import { type BlockBytes, wholeBlock } from '../../codec/table/block-cursor.ts'
import { claimFor, claimFree, noteUse } from './eviction.ts'
import {
  type BlockCacheStats,
  COUNT,
  FRAME_BYTES,
  Frames,
  HEADER,
  HOLDS_KEPT,
  hitsOf,
  LINE_WORDS,
  WORKERS,
} from './frames.ts'
import type { TableMemory } from './table-memory.ts'

/**
 * The memory of the cache for each worker. All share one, unless that would be larger than a buffer
 * of this Node: then they share as few as can be.
 */
export function blockCachesFor(
  workers: number,
  bytesMax: number,
  bufferBytesMax: number = constants.MAX_LENGTH,
): SharedArrayBuffer[] {
  const count = Math.max(1, Math.min(workers, Math.ceil(bytesMax / bufferBytesMax)))
  const bytes = Math.floor(bytesMax / count)
  if (bytes > bufferBytesMax) {
    throw invalidRequest(
      `blockCacheBytesMax gives each worker ${bytes} bytes, and this Node allows ` +
        `${bufferBytesMax}: lower it, or use more workers and shards`,
    )
  }
  const parts = Array.from({ length: count }, () => Frames.create(bytes))
  return Array.from({ length: workers }, (_, worker) => parts[worker % count])
}

/** A claimed frame for a block that a read has missed; -1 when it is not to be cached. */
function frameForMiss(
  frames: Frames,
  seat: number,
  table: TableMemory,
  block: number,
  bytes: Uint8Array,
): number {
  frames.countMiss()
  if (bytes.length > FRAME_BYTES || frames.find(table, block) >= 0) return -1
  return claimFor(frames, seat, table, block)
}

/** A worker's side. */
export class BlockCache {
  readonly #frames: Frames
  /** The frames of the present request, once for each pin. */
  readonly #pinned: number[] = []
  #hits = 0

  constructor(memory: SharedArrayBuffer) {
    this.#frames = new Frames(memory)
  }

  get stats(): BlockCacheStats {
    const { stats } = this.#frames
    return { ...stats, hits: stats.hits + this.#hits }
  }

  get mayHaveRoom(): boolean {
    return this.#frames.mayHaveRoom
  }

  /** Releases the blocks of the last request, so that they can be evicted. */
  beginRequest(): void {
    const pinned = this.#pinned
    while (pinned.length > 0) Atomics.sub(this.#frames.pins, pinned.pop() as number, 1)
    this.publishHits()
  }

  /** Call it before a response, so that its caller finds the request's hits in the counts. */
  publishHits(): void {
    if (this.#hits > 0) Atomics.add(this.#frames.counts, COUNT.workerHits, BigInt(this.#hits))
    this.#hits = 0
  }

  /** Only a hint: another thread may evict the block at any time. */
  has(table: TableMemory, block: number): boolean {
    return this.#frames.find(table, block) >= 0
  }

  /** A block, good until the next beginRequest(); undefined when it is not cached. */
  get(table: TableMemory, block: number, isScan = false): BlockBytes | undefined {
    const frames = this.#frames
    const frame = frames.find(table, block)
    if (frame < 0) return undefined
    this.#pin(frame)
    if (!frames.has(frame, table, block)) return undefined
    this.#hits++
    noteUse(frames, frame, isScan)
    return frames.blockIn(frame)
  }

  /**
   * Caches a copy of a block that a read has missed, if a frame can be had.
   * @returns the copy, else the original
   */
  put(table: TableMemory, block: number, bytes: Uint8Array): BlockBytes {
    const frames = this.#frames
    const frame = frameForMiss(frames, WORKERS, table, block, bytes)
    if (frame < 0) return wholeBlock(bytes)
    this.#pin(frame)
    frames.fill(frame, table, block, bytes)
    return frames.blockIn(frame)
  }

  /**
   * Caches a block that no read has asked for yet.
   * @returns false when it has found no frame
   */
  putAhead(table: TableMemory, block: number, bytes: Uint8Array, mayEvict: boolean): boolean {
    if (bytes.length > FRAME_BYTES) return true
    const frames = this.#frames
    const frame = mayEvict ? claimFor(frames, WORKERS, table, block) : claimFree(frames, WORKERS)
    if (frame >= 0) frames.fill(frame, table, block, bytes)
    return frame >= 0
  }

  /** Frees the frames of a table that is not read any more. */
  forget(table: TableMemory): void {
    for (let block = 0; block < table.slots.length; block++) {
      const frame = this.#frames.find(table, block)
      if (frame >= 0) this.#frames.free(frame, table.tag)
    }
  }

  #pin(frame: number): void {
    const pinned = this.#pinned
    if (pinned.length > 0 && pinned[pinned.length - 1] === frame) return
    Atomics.add(this.#frames.pins, frame, 1)
    pinned.push(frame)
  }
}

/** The side of the main thread, or of an attached thread. A seat has one for each memory. */
export class BlockCacheReader {
  readonly frames: Frames
  readonly #seat: number
  /** Its holds are [#first, #next). */
  readonly #first: number
  #next: number
  readonly #hitsAt: number
  /** The slot of skipNextHit(), or 0. */
  #missedSlot = 0

  /** A reader for each of the memories, of which several may be the same. */
  static ofEach(memories: readonly SharedArrayBuffer[], seat = 0): BlockCacheReader[] {
    const readers = new Map(
      [...new Set(memories)].map(one => [one, new BlockCacheReader(one, seat)]),
    )
    return memories.map(memory => readers.get(memory) as BlockCacheReader)
  }

  constructor(memory: SharedArrayBuffer, seat = 0) {
    this.frames = new Frames(memory)
    this.#seat = seat
    this.#first = seat * LINE_WORDS
    this.#next = this.#first
    this.#hitsAt = hitsOf(seat)
    for (let seats = 0; seats <= seat; ) {
      seats = Atomics.compareExchange(this.frames.words, HEADER.seats, seats, seat + 1)
    }
  }

  get stats(): BlockCacheStats {
    return this.frames.stats
  }

  /** The blocks from get() are not used any more. */
  end(): void {
    while (this.#next > this.#first) Atomics.store(this.frames.holds, --this.#next, 0)
  }

  /** A block, good until end(); undefined when it is not cached. */
  get(table: TableMemory, block: number, isScan = false): BlockBytes | undefined {
    const nth = this.#next - this.#first
    const frame = this.hold(nth, table, block, isScan)
    const found = frame < 0 ? undefined : this.frames.blockIn(frame)
    if (found !== undefined && nth < HOLDS_KEPT) return found
    const copy = found && wholeBlock(found.bytes.slice(found.start, found.end))
    if (this.#next > this.#first + nth) Atomics.store(this.frames.holds, --this.#next, 0)
    return copy
  }

  /**
   * Holds a block until end(), in place of the one that hold `nth` has. Not between calls of get().
   * @returns its frame; -1 when it is not cached
   */
  hold(nth: number, table: TableMemory, block: number, isScan = false): number {
    const slot = table.slots[block]
    if (slot === 0) return -1
    const { frames } = this
    const hold = this.#first + nth
    if (hold >= this.#next) this.#next = hold + 1
    Atomics.store(frames.holds, hold, slot)
    if (!frames.has(slot - 1, table, block)) return -1
    if (slot === this.#missedSlot) this.#missedSlot = 0
    else {
      frames.hits[this.#hitsAt]++
      noteUse(frames, slot - 1, isScan)
    }
    return slot - 1
  }

  /** Caches a copy of a block that a read has missed. @returns whether it has found a frame */
  put(table: TableMemory, block: number, bytes: Uint8Array): boolean {
    const frame = frameForMiss(this.frames, this.#seat, table, block, bytes)
    if (frame >= 0) this.frames.fill(frame, table, block, bytes)
    return frame >= 0
  }

  /** As put(). @returns the copy, good until end(); undefined if there is none, or no hold left */
  putAndGet(table: TableMemory, block: number, bytes: Uint8Array): BlockBytes | undefined {
    const { frames } = this
    const frame = frameForMiss(frames, this.#seat, table, block, bytes)
    if (frame < 0) return undefined
    const isHeld = this.#next - this.#first < HOLDS_KEPT
    // Before the frame is published, so that no other thread can evict it.
    if (isHeld) Atomics.store(frames.holds, this.#next++, frame + 1)
    frames.fill(frame, table, block, bytes)
    return isHeld ? frames.blockIn(frame) : undefined
  }

  /**
   * The read that has missed a block will now take it from the cache. That is no hit, and must not
   * end the block's probation.
   */
  skipNextHit(table: TableMemory, block: number): void {
    this.#missedSlot = table.slots[block]
  }
}
