/**
 * A ring of variable-length records in shared memory, from one producer thread to one consumer
 * thread. (Lamport, "Specifying Concurrent Program Modules", 1983; in JavaScript, ringbuf.js.)
 *
 *   word  0    head: bytes consumed, modulo 2^32. The consumer stores it to free their space
 *   word 16    bytes of the data; never changes
 *   word 32    tail: bytes produced, modulo 2^32. The producer stores it in publish(), which hands
 *              over all records pushed since the last time
 *   word 48    1 when the producer has found no room; the consumer clears it when it wakes that
 *   byte 256   data, a power of two in size
 *
 * Memory order: head and tail are written by Atomics.store and read by Atomics.load. So what the
 * producer wrote before publish() comes before the consumer's loads of the record: that is how the
 * rows of a memtable become readable on other threads (row-nodes.ts). And these loads come before
 * the producer's next stores to that space.
 *
 *        consumed          pushed, unpublished
 *   ····|▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓|░░░░░░░░|···············
 *       head              tail     #tail
 *
 * A record is a word (payload length; bit 31 = more fragments of this record follow), an unused
 * word, and its payload, padded to 8 bytes. When it does not fit before the end of the ring, there
 * is a SKIP word, and the record is at the start. Payloads longer than a quarter of the ring are
 * cut into fragments. The counters may overflow: only their difference, modulo 2^32, is used.
 */
import { BULK_BYTES_MIN, copyBulk } from '../../codec/bytes.ts'
import { largeSharedMemory } from '../system/large-memory.ts'

const HEAD = 0
const CAPACITY = 16
/** In another cache line than the head, so that the two threads do not slow each other. */
const TAIL = 32
const WANTS_ROOM = 48
const DATA_BYTE = 256
/** Payloads begin at multiples of 8: set() copies into shared memory eight times faster then. */
const HEADER_BYTES = 8
const SKIP = 0xffffffff
const MORE_BIT = 0x80000000
const LENGTH_MASK = 0x7fffffff
const NOTHING: Uint8Array = new Uint8Array(0)

/** Reading so many bytes takes longer than waking a thread. */
const PUBLISHED_BYTES = 65_536
/** The most records that drain() takes by default, so that the other work of its thread goes on. */
export const RECORDS_A_DRAIN = 1024

/**
 * The memory of an empty ring.
 * @param capacityBytes of the data; a power of two, at most 2^30
 * @param counter start value of both counters, a multiple of 8: tests begin before the overflow
 */
export function createRing(capacityBytes: number, counter = 0): SharedArrayBuffer {
  const memory = largeSharedMemory(DATA_BYTE + capacityBytes)
  const words = new Int32Array(memory)
  words[CAPACITY] = capacityBytes
  words[HEAD] = counter
  words[TAIL] = counter
  return memory
}

/** Empties a ring that no thread uses any more. */
export function resetRing(memory: SharedArrayBuffer): void {
  new Int32Array(memory, 0, DATA_BYTE / 4).fill(0, 0, CAPACITY).fill(0, CAPACITY + 1)
}

export class RingProducer {
  readonly #control: Int32Array
  readonly #words: Uint32Array
  readonly #bytes: Uint8Array
  readonly #capacity: number
  readonly #fragmentBytes: number
  /** Bytes produced, published or not. */
  #tail: number
  /** #tail at the last publish(). */
  #published: number
  /** The head at the last look; the consumer may have freed more since. */
  #head: number
  /** Bytes of an unfinished push() that are already in the ring. */
  #done = 0

  constructor(memory: SharedArrayBuffer) {
    this.#control = new Int32Array(memory, 0, DATA_BYTE / 4)
    this.#capacity = this.#control[CAPACITY]
    this.#words = new Uint32Array(memory, DATA_BYTE, this.#capacity / 4)
    this.#bytes = new Uint8Array(memory, DATA_BYTE, this.#capacity)
    this.#fragmentBytes = this.#capacity / 4
    this.#tail = Atomics.load(this.#control, TAIL) >>> 0
    this.#published = this.#tail
    this.#head = Atomics.load(this.#control, HEAD) >>> 0
  }

  get hasUnpublished(): boolean {
    return this.#tail !== this.#published
  }

  /** Whether the consumer should begin now, while the producer goes on. */
  get isWorthPublishing(): boolean {
    return (this.#tail - this.#published) >>> 0 >= PUBLISHED_BYTES
  }

  /**
   * Copies a record in, unpublished.
   * @param rest follows `payload` in the record
   * @returns false when there is no room. Then push the same record again, before any other one:
   *   some of its fragments may already be in the ring
   */
  push(payload: Uint8Array, rest: Uint8Array = NOTHING): boolean {
    const length = payload.length + rest.length
    while (length - this.#done > this.#fragmentBytes) {
      if (!this.#put(payload, rest, this.#fragmentBytes, MORE_BIT)) return false
      this.#done += this.#fragmentBytes
    }
    if (!this.#put(payload, rest, length - this.#done, 0)) return false
    this.#done = 0
    return true
  }

  /** Hands all records pushed so far to the consumer. */
  publish(): void {
    Atomics.store(this.#control, TAIL, this.#tail)
    this.#published = this.#tail
  }

  /** Copies `length` bytes of the record, from #done on. */
  #put(payload: Uint8Array, rest: Uint8Array, length: number, flags: number): boolean {
    const size = recordBytes(length)
    let at = this.#tail & (this.#capacity - 1)
    const left = this.#capacity - at
    const skipped = size > left ? left : 0
    if (!this.#hasRoom(size + skipped)) return false
    if (skipped !== 0) {
      this.#words[at >>> 2] = SKIP
      at = 0
    }
    this.#words[at >>> 2] = length | flags
    const first = Math.max(0, Math.min(length, payload.length - this.#done))
    copy(payload, this.#done, first, this.#bytes, at + HEADER_BYTES)
    if (first < length) {
      const from = this.#done + first - payload.length
      copy(rest, from, length - first, this.#bytes, at + HEADER_BYTES + first)
    }
    this.#tail = (this.#tail + skipped + size) >>> 0
    return true
  }

  #hasRoom(size: number): boolean {
    if (this.#capacity - ((this.#tail - this.#head) >>> 0) >= size) return true
    if (this.#findsRoom(size)) return true
    // The word is set before the last look: either that finds room, or the consumer finds it.
    Atomics.store(this.#control, WANTS_ROOM, 1)
    return this.#findsRoom(size)
  }

  #findsRoom(size: number): boolean {
    this.#head = Atomics.load(this.#control, HEAD) >>> 0
    return this.#capacity - ((this.#tail - this.#head) >>> 0) >= size
  }
}

/** Receives a record: `bytes[start, end)`, good during the call. */
export type RecordHandler = (bytes: Uint8Array, start: number, end: number) => void

export class RingConsumer {
  readonly #control: Int32Array
  readonly #words: Uint32Array
  readonly #bytes: Uint8Array
  readonly #capacity: number
  #head: number
  /** #head when takeMadeRoom() was true last. */
  #toldHead: number
  /** Fragments of a record whose last one has not come yet. */
  #partial: Uint8Array = NOTHING
  #partialLength = 0

  constructor(memory: SharedArrayBuffer) {
    this.#control = new Int32Array(memory, 0, DATA_BYTE / 4)
    this.#capacity = this.#control[CAPACITY]
    this.#words = new Uint32Array(memory, DATA_BYTE, this.#capacity / 4)
    this.#bytes = new Uint8Array(memory, DATA_BYTE, this.#capacity)
    this.#head = Atomics.load(this.#control, HEAD) >>> 0
    this.#toldHead = this.#head
  }

  /**
   * Whether the producer has to be woken after a drain(), because it waits for room. It waits only
   * while half of the ring is unread, so once for each eighth is enough.
   */
  takeMadeRoom(): boolean {
    if ((this.#head - this.#toldHead) >>> 0 < this.#capacity / 8) return false
    if (Atomics.exchange(this.#control, WANTS_ROOM, 0) === 0) return false
    this.#toldHead = this.#head
    return true
  }

  /** Whether all published records are consumed. */
  get isEmpty(): boolean {
    return Atomics.load(this.#control, TAIL) >>> 0 === this.#head
  }

  /**
   * Calls `handler` for the published records, at most `recordsMax`, then frees their space.
   * @returns fragments and records consumed
   */
  drain(handler: RecordHandler, recordsMax: number = RECORDS_A_DRAIN): number {
    const tail = Atomics.load(this.#control, TAIL) >>> 0
    let consumed = 0
    try {
      while (this.#head !== tail && consumed < recordsMax) {
        consumed++
        this.#take(handler)
      }
    } finally {
      // If the handler throws, its record counts as consumed.
      if (consumed > 0) Atomics.store(this.#control, HEAD, this.#head)
    }
    return consumed
  }

  #take(handler: RecordHandler): void {
    let at = this.#head & (this.#capacity - 1)
    let word = this.#words[at >>> 2]
    if (word === SKIP) {
      this.#head = (this.#head + this.#capacity - at) >>> 0
      at = 0
      word = this.#words[0]
    }
    const length = word & LENGTH_MASK
    this.#head = (this.#head + recordBytes(length)) >>> 0
    const start = at + HEADER_BYTES
    if ((word & MORE_BIT) === 0 && this.#partialLength === 0) {
      handler(this.#bytes, start, start + length)
      return
    }
    this.#append(start, length)
    if ((word & MORE_BIT) !== 0) return
    const whole = this.#partial
    const end = this.#partialLength
    // New memory for each record would cause collections. Only very large memory is let go.
    if (whole.length > this.#capacity) this.#partial = NOTHING
    this.#partialLength = 0
    handler(whole, 0, end)
  }

  #append(start: number, length: number): void {
    const needed = this.#partialLength + length
    if (needed > this.#partial.length) {
      const grown = new Uint8Array(Math.max(needed, this.#partial.length * 2))
      grown.set(this.#partial.subarray(0, this.#partialLength))
      this.#partial = grown
    }
    copy(this.#bytes, start, length, this.#partial, this.#partialLength)
    this.#partialLength = needed
  }
}

function recordBytes(payloadLength: number): number {
  return HEADER_BYTES + ((payloadLength + 7) & ~7)
}

/** For a few bytes, a loop is faster than set(). */
function copy(
  source: Uint8Array,
  from: number,
  length: number,
  target: Uint8Array,
  at: number,
): void {
  if (length > 32) {
    const part = length === source.length ? source : source.subarray(from, from + length)
    if (length >= BULK_BYTES_MIN) copyBulk(part, target, at)
    else target.set(part, at)
    return
  }
  for (let i = 0; i < length; i++) target[at + i] = source[from + i]
}
