/**
 * Decompressed blocks in one SharedArrayBuffer, for a shard worker and its readers: the main thread
 * and attached threads. The worker alone writes frames.
 *
 *   header   64 words: seats of readers, frames, hits, misses, evictions
 *   holds    a cache line for each seat: the frames + 1 that its reader holds; none without frames
 *   sizes    u16 u16 a frame: the bytes of its block, and its shape (extent-block.ts)
 *   uses     u8 a frame: 0 to 3, how often it was read lately
 *   frames   8 KiB and a cache line each; larger blocks are not cached
 *
 * A table's own memory says which frame has a block (TableMemory.slots).
 *
 * Invariants
 *  1. A frame's bytes never change while a slot names the frame.
 *  2. A block from the worker's get() is good until the next beginRequest(): the frames that a
 *     request uses are pinned.
 *  3. A block from a reader's get() or hold() is good until end(). The reader writes the frame into
 *     its holds, and then finds that the slot still names it. The worker clears the slot, and then
 *     finds the frame in no holds. Atomics order both (Michael, "Hazard Pointers", 2004).
 *  4. A reader holds at most HOLDS frames, and copies further blocks. So one that stalls or is
 *     terminated keeps no other frame from being used.
 *
 * Memory order: a frame's bytes and sizes come before its slot, by Atomics.store, and a reader's
 * loads of them after its Atomics.load of the slot. These loads come before the Atomics.store that
 * ends the hold, and the worker's next bytes after its Atomics.load of the holds.
 *
 * Eviction is S3-FIFO (Yang et al., "FIFO queues are all you need for cache eviction", SOSP 2023).
 * A new block goes into a small queue. At its end, a block that was read again moves to the main
 * queue, and any other is evicted; if it comes back soon, it goes straight to the main queue. So a
 * long scan only flushes the small queue.
 */
import { constants } from 'node:buffer'
import { invalidRequest } from '../../codec/errors.ts'
import { type BlockBytes, wholeBlock } from '../../codec/table/block-cursor.ts'
import { shapeOf } from '../../codec/table/extent-block.ts'
import { largeSharedMemory } from '../system/large-memory.ts'
import { SEATS_MAX } from '../threads/shard-words.ts'
import { FrameQueue } from './frame-queue.ts'
import type { TableMemory } from './table-memory.ts'

export const FRAME_BYTES = 8192
const LINE_BYTES = 64
/**
 * Every search of a block begins at its head. Heads that are a power of two apart would all compete
 * for the same few sets of the processor's caches.
 */
const FRAME_STRIDE: number = FRAME_BYTES + LINE_BYTES
const HEADER_WORDS = 64
const SEATS = 0
const FRAMES = 1
const HITS = 2
const MISSES = 3
const EVICTIONS = 4

/** A reader has one more hold, which it uses only while a block is copied. */
export const HOLDS_KEPT = 8
const HOLDS: number = HOLDS_KEPT + 1
const LINE_WORDS: number = LINE_BYTES / 4
const HOLDS_WORDS: number = (1 + SEATS_MAX) * LINE_WORDS
/** Bytes before the sizes, in a cache that has frames. */
const FIXED_BYTES: number = (HEADER_WORDS + HOLDS_WORDS) * 4

const USES_MAX = 3
/** Share of the frames that new blocks may take. */
const SMALL_SHARE = 0.1
/** More than a table has blocks and pages. */
const BLOCKS_MAX = 2 ** 22

/** The addresses that a thread notes for loading ahead. Further ones are dropped. */
const EXPECTED_MAX = 256
/** Never read. Writing here keeps the compiler from dropping the loads ahead. */
const touched = new Int32Array(1)

export interface BlockCacheStats {
  frames: number
  hits: number
  misses: number
  evictions: number
}

export class Frames {
  readonly words: Int32Array
  readonly holds: Int32Array
  readonly uses: Uint8Array
  readonly count: number
  /** Both are the whole memory. */
  readonly bytes: Uint8Array
  readonly view: DataView
  readonly #sizes: Uint16Array
  readonly #framesAt: number
  readonly #expected = new Uint32Array(EXPECTED_MAX)
  #expectedCount = 0

  constructor(memory: SharedArrayBuffer) {
    this.bytes = new Uint8Array(memory)
    this.view = new DataView(memory)
    this.words = new Int32Array(memory, 0, HEADER_WORDS)
    this.count = this.words[FRAMES]
    const sizesAt = this.count === 0 ? HEADER_WORDS * 4 : FIXED_BYTES
    this.holds = new Int32Array(memory, HEADER_WORDS * 4, sizesAt / 4 - HEADER_WORDS)
    this.#sizes = new Uint16Array(memory, sizesAt, this.count * 2)
    this.uses = new Uint8Array(memory, sizesAt + this.count * 4, this.count)
    this.#framesAt = framesOffset(this.count)
  }

  startOf(frame: number): number {
    return this.#framesAt + frame * FRAME_STRIDE
  }

  lengthOf(frame: number): number {
    return this.#sizes[2 * frame]
  }

  shapeOf(frame: number): number {
    return this.#sizes[2 * frame + 1]
  }

  /** Notes an address for loadExpected(). That needs no hold, since nobody looks at the byte. */
  expect(address: number): void {
    if (this.#expectedCount < EXPECTED_MAX) this.#expected[this.#expectedCount++] = address
  }

  /** The loop is so short that the processor waits for all its cache misses at once. */
  loadExpected(): void {
    const { bytes } = this
    const expected = this.#expected
    let loaded = 0
    for (let at = this.#expectedCount; at > 0; ) loaded ^= bytes[expected[--at]]
    touched[0] = loaded
    this.#expectedCount = 0
  }

  blockIn(frame: number): BlockBytes {
    const start = this.startOf(frame)
    return { bytes: this.bytes, view: this.view, start, end: start + this.lengthOf(frame) }
  }

  fill(frame: number, bytes: Uint8Array): BlockBytes {
    this.bytes.set(bytes, this.startOf(frame))
    this.#sizes[2 * frame] = bytes.length
    const block = this.blockIn(frame)
    this.#sizes[2 * frame + 1] = shapeOf(block)
    return block
  }

  isHeld(frame: number): boolean {
    const end = Atomics.load(this.words, SEATS) * LINE_WORDS
    for (let line = 0; line < end; line += LINE_WORDS) {
      for (let at = line; at < line + HOLDS; at++) {
        if (Atomics.load(this.holds, at) === frame + 1) return true
      }
    }
    return false
  }

  noteUse(frame: number): void {
    const uses = this.uses[frame]
    // Two threads may count two uses as one, which does not matter.
    if (uses < USES_MAX) this.uses[frame] = uses + 1
  }
}

function framesOffset(count: number): number {
  if (count === 0) return HEADER_WORDS * 4
  return Math.ceil((FIXED_BYTES + count * 5) / LINE_BYTES) * LINE_BYTES
}

function ghostOf({ number }: TableMemory, block: number): number {
  return number * BLOCKS_MAX + block
}

function statsOf({ words, count }: Frames): BlockCacheStats {
  return { frames: count, hits: words[HITS], misses: words[MISSES], evictions: words[EVICTIONS] }
}

/** The worker's side. */
export class BlockCache {
  readonly #frames: Frames
  /** The table whose block each frame has. */
  readonly #tables: TableMemory[]
  readonly #blocks: Int32Array
  /** The number of the request that used each frame last. */
  readonly #requests: Float64Array
  readonly #isMain: Uint8Array
  readonly #small: FrameQueue
  readonly #main: FrameQueue
  readonly #smallMax: number
  /** Blocks that were evicted from the small queue lately, oldest first. */
  readonly #ghosts = new Set<number>()
  /** Frames of tables that were forgotten, and evicted ones that a reader held. */
  readonly #free: FrameQueue
  /** Frames from here on were never used. */
  #fresh = 0
  #request = 1
  /** Frames that the present request uses. */
  #pinned = 0

  /** @param bytesMax of the memory as a whole; with 0 the cache keeps nothing */
  static create(bytesMax: number): SharedArrayBuffer {
    if (bytesMax > constants.MAX_LENGTH) {
      throw invalidRequest(
        `blockCacheBytesMax gives each worker ${bytesMax} bytes, and this Node allows ` +
          `${constants.MAX_LENGTH}: lower it, or use more workers and shards`,
      )
    }
    let count = Math.floor(Math.max(0, bytesMax - FIXED_BYTES) / (FRAME_STRIDE + 5))
    if (count > 0 && framesOffset(count) + count * FRAME_STRIDE > bytesMax) count--
    const memory = largeSharedMemory(framesOffset(count) + count * FRAME_STRIDE)
    new Int32Array(memory)[FRAMES] = count
    return memory
  }

  constructor(memory: SharedArrayBuffer) {
    const frames = new Frames(memory)
    this.#frames = frames
    this.#tables = new Array(frames.count)
    this.#blocks = new Int32Array(frames.count)
    this.#requests = new Float64Array(frames.count)
    this.#isMain = new Uint8Array(frames.count)
    this.#small = new FrameQueue(frames.count)
    this.#main = new FrameQueue(frames.count)
    this.#free = new FrameQueue(frames.count)
    this.#smallMax = Math.max(1, Math.floor(frames.count * SMALL_SHARE))
  }

  get stats(): BlockCacheStats {
    return statsOf(this.#frames)
  }

  /** Whether a block can be put without evicting another. */
  get hasRoom(): boolean {
    return this.#free.length > 0 || this.#fresh < this.#frames.count
  }

  /** Releases the blocks of the last request, so that they can be evicted. */
  beginRequest(): void {
    this.#request++
    this.#pinned = 0
  }

  /** A block, good until the next beginRequest(); undefined when it is not cached. */
  get(table: TableMemory, block: number): BlockBytes | undefined {
    const frame = table.slots[block] - 1
    if (frame < 0) {
      this.#frames.words[MISSES]++
      return undefined
    }
    this.#frames.words[HITS]++
    this.#frames.noteUse(frame)
    this.#pin(frame)
    return this.#frames.blockIn(frame)
  }

  /**
   * Caches a copy of a block if a frame can be had.
   * @param isMain puts it into the main queue, as if it had been read often
   * @returns the copy, else the original
   */
  put(table: TableMemory, block: number, bytes: Uint8Array, isMain = false): BlockBytes {
    if (bytes.length > FRAME_BYTES || table.slots[block] !== 0) return wholeBlock(bytes)
    const frame = this.#takeFrame()
    if (frame < 0) return wholeBlock(bytes)
    const isKept = this.#ghosts.delete(ghostOf(table, block)) || isMain
    const copy = this.#frames.fill(frame, bytes)
    this.#frames.uses[frame] = 0
    this.#tables[frame] = table
    this.#blocks[frame] = block
    this.#isMain[frame] = isKept ? 1 : 0
    this.#queueOf(frame).push(frame)
    this.#requests[frame] = 0
    this.#pin(frame)
    // Publishes the frame: a reader finds its bytes and sizes complete.
    Atomics.store(table.slots, block, frame + 1)
    return copy
  }

  /** Frees the frames of a table that is not read any more. */
  forget(table: TableMemory): void {
    for (let block = 0; block < table.slots.length; block++) {
      const frame = table.slots[block] - 1
      if (frame < 0) continue
      Atomics.store(table.slots, block, 0)
      this.#queueOf(frame).remove(frame)
      this.#free.push(frame)
    }
  }

  #queueOf(frame: number): FrameQueue {
    return this.#isMain[frame] === 1 ? this.#main : this.#small
  }

  #pin(frame: number): void {
    if (this.#requests[frame] === this.#request) return
    this.#requests[frame] = this.#request
    this.#pinned++
  }

  /** A frame that no thread reads; -1 when there is none now. */
  #takeFrame(): number {
    if (this.#fresh < this.#frames.count) return this.#fresh++
    for (let left = this.#free.length; left > 0; left--) {
      const frame = this.#free.shift()
      if (this.#requests[frame] !== this.#request && !this.#frames.isHeld(frame)) return frame
      this.#free.push(frame)
    }
    for (;;) {
      const frame = this.#evict()
      // Invariant 3: after the slot was cleared.
      if (frame < 0 || !this.#frames.isHeld(frame)) return frame
      this.#free.push(frame)
    }
  }

  /** Removes a frame from its queue and its slot; -1 when all are pinned. */
  #evict(): number {
    // The queues pass a frame once for each of its uses, and once because it is pinned.
    let left = (USES_MAX + 2) * this.#frames.count
    while (left-- > 0 && this.#pinned < this.#frames.count) {
      const isSmall = this.#small.length >= this.#smallMax || this.#main.length === 0
      const queue = isSmall ? this.#small : this.#main
      const frame = queue.shift()
      if (frame < 0) return -1
      const table = this.#tables[frame]
      if (this.#requests[frame] === this.#request) queue.push(frame)
      else if (this.#frames.uses[frame] > 0) this.#keep(frame)
      else {
        if (isSmall) this.#addGhost(ghostOf(table, this.#blocks[frame]))
        this.#frames.words[EVICTIONS]++
        Atomics.store(table.slots, this.#blocks[frame], 0)
        return frame
      }
    }
    return -1
  }

  /** Keeps a frame that was read: it goes to the end of the main queue. */
  #keep(frame: number): void {
    if (this.#isMain[frame] === 1) this.#frames.uses[frame]--
    else {
      this.#isMain[frame] = 1
      this.#frames.uses[frame] = 0
    }
    this.#main.push(frame)
  }

  #addGhost(ghost: number): void {
    this.#ghosts.add(ghost)
    if (this.#ghosts.size <= this.#frames.count) return
    for (const oldest of this.#ghosts) {
      this.#ghosts.delete(oldest)
      break
    }
  }
}

/** The side of the main thread, or of an attached thread. */
export class BlockCacheReader {
  readonly frames: Frames
  /** Its holds are [#first, #next). */
  readonly #first: number
  #next: number

  constructor(memory: SharedArrayBuffer, seat = 0) {
    this.frames = new Frames(memory)
    const { words } = this.frames
    this.#first = seat * LINE_WORDS
    this.#next = this.#first
    for (let seats = 0; seats <= seat; ) {
      seats = Atomics.compareExchange(words, SEATS, seats, seat + 1)
    }
  }

  get stats(): BlockCacheStats {
    return statsOf(this.frames)
  }

  /** Lets go of the frames that a seat's reader held when it was terminated. */
  static vacate(memory: SharedArrayBuffer, seat: number): void {
    new Frames(memory).holds.fill(0, seat * LINE_WORDS, (seat + 1) * LINE_WORDS)
  }

  /** The blocks from get() are not used any more. */
  end(): void {
    while (this.#next > this.#first) Atomics.store(this.frames.holds, --this.#next, 0)
  }

  /** A block, good until end(); undefined when it is not cached. */
  get(table: TableMemory, block: number): BlockBytes | undefined {
    const nth = this.#next - this.#first
    const frame = this.hold(nth, table, block)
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
  hold(nth: number, table: TableMemory, block: number): number {
    const { slots } = table
    const slot = slots[block]
    if (slot === 0) return -1
    const hold = this.#first + nth
    if (hold >= this.#next) this.#next = hold + 1
    Atomics.store(this.frames.holds, hold, slot)
    if (Atomics.load(slots, block) !== slot) return -1
    this.frames.noteUse(slot - 1)
    return slot - 1
  }
}
