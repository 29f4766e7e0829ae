/**
 * The shared memory in which a calling thread asks its loader threads for blocks and packs of local
 * files (main/shard/block-loader.ts, workers/loader-worker.ts). Loads are numbered modulo 2^32, and
 * load `n` has slot `n % LOAD_SLOTS`.
 *
 *   header   the words of HEADER, a pair of cache lines each
 *   slots    two cache lines each: outcome | descriptor | offset | stored bytes | raw bytes | room
 *            | for a pack, with 0 raw bytes: f64 base offset | f64 wanted offset | the extent
 *   rooms    8 KiB each, as many as slots: the verified and decompressed blocks, or whole packs
 *
 * Invariants
 *  1. A slot belongs to the caller until publish(), then to the one loader whose take() returns it,
 *     and after finish() to the caller again.
 *  2. The caller keeps a descriptor open until the load has an outcome, or all loaders have exited.
 *  3. A loader reads its bell before it looks for loads, and sleeps only while the bell has that
 *     value. So no wake-up is lost.
 *  4. publish() wakes only the first loader, whose code and memory so stay warm. The others are
 *     helpers, which have a bell of their own.
 *
 * Memory order: a request comes before the Atomics.store of `published`, and a loader reads it
 * after its Atomics.load of that word. A block or an extent comes before the Atomics.store of its
 * outcome, and the caller reads it after its Atomics.load of the outcome.
 */
import { foundWords } from '../../codec/found-extent.ts'
import type { BlockPlace } from '../../codec/table/index-page.ts'
import { copyBytes } from '../memory/bulk-bytes.ts'
import { FRAME_BYTES } from './frames.ts'

export const LOAD_SLOTS = 128
/** As the wanted offset of a pack: its bytes are wanted, and come as those of a block do. */
export const WHOLE_PACK = -1
export const LOAD_OUTCOME = { pending: 0, loaded: 1, failed: 2 } as const

const HEADER = {
  bell: 0,
  published: 1,
  isStopping: 2,
  helperBell: 3,
  isServed: 4,
  taken: 32,
  isDiskSlow: 64,
} as const
const HEADER_WORDS = 96
const SLOT_WORDS = 32
const [OUTCOME, DESCRIPTOR, OFFSET, STORED_BYTES, RAW_BYTES, ROOM] = [0, 1, 2, 3, 4, 5]
const [BASE_OFFSET, WANTED, EXTENT] = [6, 8, 10]
const WORDS: number = HEADER_WORDS + LOAD_SLOTS * SLOT_WORDS

/** A pack's bytes in its file, its first offset by the directory, and the offset to find in it. */
export interface PackQuery {
  readonly offset: number
  readonly storedBytes: number
  readonly baseOffset: number
  readonly wanted: number
}

/** The workerData of a loader thread. */
export interface LoaderData {
  readonly ring: SharedArrayBuffer
  /** The memory of the caller's doorbell. */
  readonly doorbell: SharedArrayBuffer
  readonly isHelper: boolean
}

export class LoadRing {
  readonly memory: SharedArrayBuffer
  readonly #words: Int32Array
  /** The same memory as #words. */
  readonly #numbers: Float64Array
  readonly #blocks: Uint8Array

  constructor(
    memory: SharedArrayBuffer = new SharedArrayBuffer(4 * WORDS + LOAD_SLOTS * FRAME_BYTES),
  ) {
    this.memory = memory
    this.#words = new Int32Array(memory, 0, WORDS)
    this.#numbers = new Float64Array(memory, 0, WORDS / 2)
    this.#blocks = new Uint8Array(memory, 4 * WORDS)
  }

  // -------------------------------------------------------------- the caller

  /** Whether a loader has started. It orders no other memory, and so needs no atomic load. */
  isServed(): boolean {
    return this.#words[HEADER.isServed] === 1
  }

  /**
   * @param place of a pack, or of a block that fits a frame of the block cache
   * @param room below LOAD_SLOTS, and of no other load in the ring
   */
  request(load: number, descriptor: number, place: BlockPlace | PackQuery, room: number): void {
    const words = this.#words
    const at = wordsOf(load)
    words[at + OUTCOME] = LOAD_OUTCOME.pending
    words[at + DESCRIPTOR] = descriptor
    words[at + OFFSET] = place.offset
    words[at + STORED_BYTES] = place.storedBytes
    words[at + ROOM] = room
    if ('rawBytes' in place) words[at + RAW_BYTES] = place.rawBytes
    else {
      words[at + RAW_BYTES] = 0
      this.#numbers[(at + BASE_OFFSET) >> 1] = place.baseOffset
      this.#numbers[(at + WANTED) >> 1] = place.wanted
    }
  }

  /** Hands over the loads before `end`, and wakes the first loader. */
  publish(end: number): void {
    Atomics.store(this.#words, HEADER.published, end)
    this.#ring(HEADER.bell, 1)
  }

  outcomeOf(load: number): number {
    return Atomics.load(this.#words, wordsOf(load) + OUTCOME)
  }

  /** The block or whole pack that was loaded; valid until its room gets another request. */
  blockOf(load: number): Uint8Array {
    const start = this.#roomOf(load)
    const at = wordsOf(load)
    const length = this.#words[at + RAW_BYTES] || this.#words[at + STORED_BYTES]
    return this.#blocks.subarray(start, start + length)
  }

  /** Copies the extent of a pack's load that has succeeded to `found` (found-extent.ts). */
  takeExtent(load: number): void {
    const at = wordsOf(load) + EXTENT
    for (let i = 0; i < foundWords.length; i++) foundWords[i] = this.#words[at + i]
  }

  /** Whether a loader has asked for more threads since the last call. */
  takeDiskSlow(): boolean {
    return Atomics.exchange(this.#words, HEADER.isDiskSlow, 0) === 1
  }

  stop(): void {
    Atomics.store(this.#words, HEADER.isStopping, 1)
    this.#ring(HEADER.bell, 1)
    this.#ring(HEADER.helperBell, Number.POSITIVE_INFINITY)
  }

  // -------------------------------------------------------------- the loaders

  noteStart(): void {
    Atomics.store(this.#words, HEADER.isServed, 1)
  }

  bellOf(isHelper: boolean): number {
    return Atomics.load(this.#words, isHelper ? HEADER.helperBell : HEADER.bell)
  }

  /** Blocks the thread while its bell has the value `seen`. */
  sleep(isHelper: boolean, seen: number): void {
    Atomics.wait(this.#words, isHelper ? HEADER.helperBell : HEADER.bell, seen)
  }

  get isStopping(): boolean {
    return Atomics.load(this.#words, HEADER.isStopping) === 1
  }

  /** Whether a published load waits for a loader. */
  get hasLoads(): boolean {
    return Atomics.load(this.#words, HEADER.taken) !== Atomics.load(this.#words, HEADER.published)
  }

  /** The oldest load that no loader has taken, if there is one. */
  take(): number | undefined {
    const words = this.#words
    for (;;) {
      const load = Atomics.load(words, HEADER.taken)
      if (load === Atomics.load(words, HEADER.published)) return undefined
      if (Atomics.compareExchange(words, HEADER.taken, load, load + 1) === load) return load
    }
  }

  descriptorOf(load: number): number {
    return this.#words[wordsOf(load) + DESCRIPTOR]
  }

  placeOf(load: number): BlockPlace | PackQuery {
    const words = this.#words
    const at = wordsOf(load)
    const storedBytes = words[at + STORED_BYTES]
    const offset = words[at + OFFSET]
    if (words[at + RAW_BYTES] > 0) return { offset, storedBytes, rawBytes: words[at + RAW_BYTES] }
    const baseOffset = this.#numbers[(at + BASE_OFFSET) >> 1]
    return { offset, storedBytes, baseOffset, wanted: this.#numbers[(at + WANTED) >> 1] }
  }

  /** @param isFound whether the pack's extent is in `found` */
  finishPack(load: number, isFound: boolean): void {
    const at = wordsOf(load)
    for (let i = 0; i < foundWords.length; i++) this.#words[at + EXTENT + i] = foundWords[i]
    Atomics.store(this.#words, at + OUTCOME, isFound ? LOAD_OUTCOME.loaded : LOAD_OUTCOME.failed)
  }

  /** @param block undefined: the file lacks it, or it is damaged */
  finish(load: number, block: Uint8Array | undefined): void {
    if (block !== undefined) copyBytes(block, this.#blocks, this.#roomOf(load))
    const outcome = block === undefined ? LOAD_OUTCOME.failed : LOAD_OUTCOME.loaded
    Atomics.store(this.#words, wordsOf(load) + OUTCOME, outcome)
  }

  /** Wakes a helper, and asks the caller to start another. */
  noteDiskSlow(): void {
    Atomics.store(this.#words, HEADER.isDiskSlow, 1)
    this.#ring(HEADER.helperBell, 1)
  }

  #ring(bell: number, sleepers: number): void {
    Atomics.add(this.#words, bell, 1)
    Atomics.notify(this.#words, bell, sleepers)
  }

  #roomOf(load: number): number {
    return this.#words[wordsOf(load) + ROOM] * FRAME_BYTES
  }
}

function wordsOf(load: number): number {
  return HEADER_WORDS + (load & (LOAD_SLOTS - 1)) * SLOT_WORDS
}
