/**
 * The memory of the block cache: decompressed blocks in one SharedArrayBuffer, which all threads of
 * a store read and fill without a lock.
 *
 *   header   64 words, see HEADER
 *   holds    a cache line for each seat: the frames + 1 that its reader holds, and its hits
 *   records  4 words a frame: tag | salt | block | u16 bytes, u16 shape (extent-block.ts)
 *   pins     i32 a frame: how many requests of workers use it
 *   ghosts, probation, uses   the state of eviction.ts
 *   frames   8 KiB and a cache line each; larger blocks are not cached
 *
 * Tag and salt name a table's memory. The tag is 0 in a free frame, and negative while a thread
 * writes the frame. A table's slots (TableMemory.slots) tell where to look for a block. They are
 * only hints, so a thread can evict a block of a table that it does not know.
 *
 * Invariants
 *  1. A frame has one writer at a time: the thread whose compareExchange made its tag negative.
 *  2. A reader holds or pins a frame, and then finds that the record names its block. A writer
 *     makes the tag negative, and then finds the frame in no holds and without pins, or restores
 *     the tag. Atomics order both (Michael, "Hazard Pointers", 2004). So no block changes under a
 *     reader.
 *  3. An attached thread may be terminated at any instruction. It has no pins, and its seat is in
 *     the tag of the frame that it writes. So vacate() can undo all that it has left.
 *
 * Memory order: a frame's bytes and record come before its tag, by Atomics.store, and a reader's
 * loads of them after its Atomics.load of the tag. These loads come before the atomic that ends the
 * hold or pin, and the next writer's stores after its Atomics.load of that word.
 */
import type { BlockBytes } from '../../codec/table/block-cursor.ts'
import { shapeOf } from '../../codec/table/extent-block.ts'
import { copyBytes } from '../memory/bulk-bytes.ts'
import { largeSharedMemory } from '../system/large-memory.ts'
import { SEATS_MAX } from '../threads/shard-words.ts'
import type { TableMemory } from './table-memory.ts'

export const FRAME_BYTES = 8192
/** A reader has one more hold, which it uses only while a block is copied. */
export const HOLDS_KEPT = 8
export const LINE_WORDS = 16
/** The seat of all workers as writers. Nobody vacates it. */
export const WORKERS: number = 1 + SEATS_MAX

/** The words that misses change are in other cache lines than those that stay. */
export const HEADER = {
  frames: 0,
  seats: 1,
  freed: 16,
  sweep: 17,
  clock: 18,
  probation: 19,
} as const
/** Indexes of 64-bit counts in the header. Readers count their hits in their own lines. */
export const COUNT = { workerHits: 16, misses: 24, evictions: 25 } as const
const HEADER_BYTES = 256
const LINE_BYTES: number = 4 * LINE_WORDS
/**
 * Every search of a block begins at its head. Heads that are a power of two apart would all compete
 * for the same few sets of the processor's caches.
 */
const FRAME_STRIDE: number = FRAME_BYTES + LINE_BYTES
const HOLDS: number = HOLDS_KEPT + 1
const HOLDS_BYTES: number = (1 + SEATS_MAX) * LINE_BYTES
/** Record, pins, ghost, place in probation, and two bytes of uses. */
const BYTES_BESIDE_FRAME: number = 16 + 4 + 4 + 4 + 2
const [TAG, SALT, BLOCK, SIZES] = [0, 1, 2, 3]

/** The addresses that a thread notes for loading ahead. Further ones are dropped. */
const EXPECTED_MAX = 256
/** Never read. Writing here keeps the compiler from dropping the loads ahead. */
const touched = new Int32Array(1)

export interface BlockCacheStats {
  frames: number
  /** Blocks that reads found in the cache, on all threads. */
  hits: number
  /** Blocks, or single packs of them, that reads took from a file or the bucket. */
  misses: number
  evictions: number
}

export class Frames {
  readonly count: number
  readonly words: Int32Array
  readonly counts: BigInt64Array
  readonly holds: Int32Array
  /** The same lines; the last number of each is its reader's hits. */
  readonly hits: Float64Array
  readonly pins: Int32Array
  readonly ghosts: Int32Array
  readonly probation: Int32Array
  readonly uses: Uint8Array
  readonly isMain: Uint8Array
  /** Both are the whole memory. */
  readonly bytes: Uint8Array
  readonly view: DataView
  readonly #records: Int32Array
  readonly #framesAt: number
  readonly #expected = new Uint32Array(EXPECTED_MAX)
  #expectedCount = 0

  /** @param bytesMax of the memory as a whole; with 0 the cache keeps nothing */
  static create(bytesMax: number): SharedArrayBuffer {
    const room = Math.max(0, bytesMax - HEADER_BYTES - HOLDS_BYTES)
    let count = Math.floor(room / (FRAME_STRIDE + BYTES_BESIDE_FRAME))
    if (count > 0 && framesOffset(count) + count * FRAME_STRIDE > bytesMax) count--
    const memory = largeSharedMemory(framesOffset(count) + count * FRAME_STRIDE)
    const words = new Int32Array(memory, 0, HEADER_BYTES / 4)
    words[HEADER.frames] = count
    words[HEADER.freed] = Math.min(count, 1)
    return memory
  }

  constructor(memory: SharedArrayBuffer) {
    this.bytes = new Uint8Array(memory)
    this.view = new DataView(memory)
    this.words = new Int32Array(memory, 0, HEADER_BYTES / 4)
    this.counts = new BigInt64Array(memory, 0, HEADER_BYTES / 8)
    const count = this.words[HEADER.frames]
    this.count = count
    let at = HEADER_BYTES
    const words = (length: number): Int32Array => {
      at += 4 * length
      return new Int32Array(memory, at - 4 * length, length)
    }
    this.holds = words(count === 0 ? 0 : HOLDS_BYTES / 4)
    this.hits = new Float64Array(memory, HEADER_BYTES, this.holds.length / 2)
    this.#records = words(4 * count)
    this.pins = words(count)
    this.ghosts = words(count)
    this.probation = words(count)
    this.uses = new Uint8Array(memory, at, count)
    this.isMain = new Uint8Array(memory, at + count, count)
    this.#framesAt = framesOffset(count)
  }

  get stats(): BlockCacheStats {
    const [ofWorkers, misses, evictions] = [COUNT.workerHits, COUNT.misses, COUNT.evictions].map(
      at => Number(Atomics.load(this.counts, at)),
    )
    let hits = ofWorkers
    for (let at = hitsOf(0); at < this.hits.length; at += LINE_WORDS / 2) hits += this.hits[at]
    return { frames: this.count, hits, misses, evictions }
  }

  /** A hint. False: no block can be put without evicting another. */
  get mayHaveRoom(): boolean {
    return this.words[HEADER.freed] !== 0
  }

  countMiss(): void {
    Atomics.add(this.counts, COUNT.misses, 1n)
  }

  // -------------------------------------------------------------- readers

  /** The frame that probably has a block, else -1. Only has() is certain. */
  find(table: TableMemory, block: number): number {
    const frame = table.slots[block] - 1
    if (frame < 0) return -1
    const records = this.#records
    return records[4 * frame + TAG] === table.tag && records[4 * frame + BLOCK] === block
      ? frame
      : -1
  }

  /** Invariant 2: ask after the frame was held or pinned. */
  has(frame: number, table: TableMemory, block: number): boolean {
    const records = this.#records
    return (
      Atomics.load(records, 4 * frame + TAG) === table.tag &&
      records[4 * frame + BLOCK] === block &&
      records[4 * frame + SALT] === table.salt
    )
  }

  startOf(frame: number): number {
    return this.#framesAt + frame * FRAME_STRIDE
  }

  lengthOf(frame: number): number {
    return this.#records[4 * frame + SIZES] & 0xffff
  }

  shapeOf(frame: number): number {
    return this.#records[4 * frame + SIZES] >>> 16
  }

  blockIn(frame: number): BlockBytes {
    const start = this.startOf(frame)
    return { bytes: this.bytes, view: this.view, start, end: start + this.lengthOf(frame) }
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

  // -------------------------------------------------------------- writers

  /** Without a claim, these two only guide eviction. */
  tagOf(frame: number): number {
    return this.#records[4 * frame + TAG]
  }

  blockOf(frame: number): number {
    return this.#records[4 * frame + BLOCK]
  }

  /** Makes a seat the frame's writer, if the frame still has this tag and nobody reads it. */
  claim(frame: number, tag: number, seat: number): boolean {
    const at = 4 * frame + TAG
    if (tag < 0 || Atomics.compareExchange(this.#records, at, tag, -1 - seat) !== tag) return false
    if (!this.#isRead(frame)) return true
    Atomics.store(this.#records, at, tag)
    return false
  }

  #isRead(frame: number): boolean {
    if (Atomics.load(this.pins, frame) !== 0) return true
    const end = Atomics.load(this.words, HEADER.seats) * LINE_WORDS
    for (let line = 0; line < end; line += LINE_WORDS) {
      for (let at = line; at < line + HOLDS; at++) {
        if (Atomics.load(this.holds, at) === frame + 1) return true
      }
    }
    return false
  }

  /** Writes a block into a claimed frame, and publishes it. */
  fill(frame: number, table: TableMemory, block: number, bytes: Uint8Array): void {
    const [records, start] = [this.#records, this.startOf(frame)]
    copyBytes(bytes, this.bytes, start)
    const shape = shapeOf({ bytes: this.bytes, view: this.view, start, end: start + bytes.length })
    records[4 * frame + SALT] = table.salt
    records[4 * frame + BLOCK] = block
    records[4 * frame + SIZES] = bytes.length | (shape << 16)
    Atomics.store(records, 4 * frame + TAG, table.tag)
    table.slots[block] = frame + 1
  }

  /** Frees a frame if it still has this tag. Its readers may finish. */
  free(frame: number, tag: number): void {
    if (Atomics.compareExchange(this.#records, 4 * frame + TAG, tag, 0) !== tag) return
    this.uses[frame] = 0
    Atomics.add(this.words, HEADER.freed, 1)
  }

  /** Undoes what a seat's thread has left when it was terminated. */
  vacate(seat: number): void {
    if (this.count === 0) return
    for (let nth = 0; nth < HOLDS; nth++) Atomics.store(this.holds, seat * LINE_WORDS + nth, 0)
    for (let frame = 0; frame < this.count; frame++) {
      if (this.tagOf(frame) === -1 - seat) this.free(frame, -1 - seat)
    }
  }
}

/** The index of a seat's count in Frames.hits. */
export function hitsOf(seat: number): number {
  return ((seat + 1) * LINE_WORDS) / 2 - 1
}

function framesOffset(count: number): number {
  if (count === 0) return HEADER_BYTES
  const bytes = HEADER_BYTES + HOLDS_BYTES + count * BYTES_BESIDE_FRAME
  return Math.ceil(bytes / LINE_BYTES) * LINE_BYTES
}
