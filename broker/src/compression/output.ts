/**
 * Where snappy and LZ4 put what they decode. Both consist of literals, and of copies of earlier
 * output. Short runs are moved in whole words, so up to SLACK bytes behind the end are overwritten.
 * The bytes lie in the memory of the loops (loops.ts), where these can run.
 */
import { Loops, SLACK, WINDOW_BYTES } from './loops.ts'

const WORD_BYTES = 8
const FIRST_BYTES = 256 * 1024
/** From this length on, a call into the engine is faster than a loop. */
const LONG_RUN = 128
/** From this length on, fill() is faster than copy(), which moves shared memory byte by byte. */
const FILLED_RUN = 512

/** The bytes are not what their codec writes. */
export class DamageError extends Error {
  override readonly name = 'DamageError'
}

/** The decoded bytes would be more than the caller allows. */
export class TooLargeError extends Error {
  override readonly name = 'TooLargeError'
}

/** Without loops: the last decoder's memory. The next one uses it, unless it was collected. */
let spare: WeakRef<Buffer> | undefined

export class Output {
  /** The number of bytes written. */
  length = 0
  /** Copies must not reach below this position. */
  floor = 0
  /** Where the newest copy begins. */
  copyAt = -1
  readonly inputWords: DataView
  words: DataView
  /** Up to this length nothing has to be checked or grown. */
  room: number
  readonly #input: Buffer
  readonly #sizeBytesMax: number
  #bytes: Buffer
  #loops = Loops.spare(FIRST_BYTES)
  /** The part of the input that the loops have. */
  #windowAt = 0
  #windowEnd = 0

  constructor(input: Buffer, sizeBytesMax: number) {
    this.#input = input
    this.inputWords = wordsOf(input)
    this.#sizeBytesMax = sizeBytesMax
    this.#bytes = this.#loops?.output ?? spare?.deref() ?? allocate(FIRST_BYTES)
    this.words = wordsOf(this.#bytes)
    this.room = Math.min(this.#bytes.length - SLACK, sizeBytesMax)
  }

  /** The written bytes from `from` on. The next Output overwrites them. */
  view(from = 0): Buffer {
    return this.#bytes.subarray(from, this.length)
  }

  get hasLoops(): boolean {
    return this.#loops !== undefined
  }

  /**
   * Lets a loop decode what is plain in a block. `from` must not fall from call to call.
   * @returns where it has stopped: at `from`, if there are no loops
   */
  decodePlain(codec: 'lz4' | 'snappy', from: number, end: number): number {
    const loops = this.#loops
    if (loops === undefined || from === end) return from
    if (from >= this.#windowEnd) {
      this.#windowAt = from
      this.#windowEnd = Math.min(from + WINDOW_BYTES, this.#input.length)
      loops.load(this.#input.subarray(from, this.#windowEnd))
    }
    const base = this.#windowAt
    return base + loops[codec](from - base, Math.min(end, this.#windowEnd) - base, this)
  }

  /** Appends bytes of the input. The caller has checked that it has them. */
  literal(from: number, count: number): void {
    const to = this.#extend(count)
    if (count >= FILLED_RUN) {
      this.#bytes.fill(this.#input.subarray(from, from + count), to, to + count)
    } else if (count >= LONG_RUN || from + count + WORD_BYTES > this.#input.length) {
      this.#input.copy(this.#bytes, to, from, from + count)
    } else {
      moveWords(this.inputWords, from, this.words, to, count)
    }
  }

  /** Appends the bytes that begin `distance` before the end. They may overlap the new ones. */
  repeat(distance: number, count: number): void {
    const from = this.length - distance
    if (distance === 0 || from < this.floor) throw new DamageError('a copy has no source')
    const to = this.#extend(count)
    const bytes = this.#bytes
    this.copyAt = to
    if (count >= LONG_RUN) {
      // Each round doubles the bytes that can be copied at once.
      for (let at = to; at < to + count; at += at - from) {
        bytes.copyWithin(at, from, from + Math.min(at - from, to + count - at))
      }
    } else if (distance >= 4) {
      moveWords(this.words, from, this.words, to, count)
    } else {
      for (let i = 0; i < count; i++) bytes[to + i] = bytes[from + i]
    }
  }

  /** @returns where the new bytes begin */
  #extend(count: number): number {
    const at = this.length
    if (at + count > this.room) this.#grow(at + count)
    this.length = at + count
    return at
  }

  #grow(length: number): void {
    if (length > this.#sizeBytesMax) throw new TooLargeError()
    this.room = Math.min(Math.max(length, 4 * this.room), this.#sizeBytesMax)
    if (this.#loops?.grow(this.room)) this.#bytes = this.#loops.output
    else {
      const larger = allocate(this.room)
      this.#bytes.copy(larger, 0, 0, this.length)
      this.#bytes = larger
      this.#loops = undefined
    }
    this.words = wordsOf(this.#bytes)
  }
}

function allocate(sizeBytes: number): Buffer {
  const bytes = Buffer.allocUnsafeSlow(sizeBytes + SLACK)
  spare = new WeakRef(bytes)
  return bytes
}

function wordsOf({ buffer, byteOffset, length }: Buffer): DataView {
  return new DataView(buffer, byteOffset, length)
}

function moveWords(
  source: DataView,
  from: number,
  target: DataView,
  to: number,
  count: number,
): void {
  for (let i = 0; i < count; i += WORD_BYTES) {
    target.setInt32(to + i, source.getInt32(from + i, true), true)
    target.setInt32(to + i + 4, source.getInt32(from + i + 4, true), true)
  }
}

/** @throws DamageError when a field that ends at `needed` goes beyond `end` */
export function expectUpTo(needed: number, end: number): void {
  if (needed > end) throw new DamageError('it ends too early')
}
