/**
 * Knows when a request to the bucket is slow, and whether the budget allows a repeat. Both are kept
 * for each class of requests, by method and size: so slow reads cannot use up the budget of
 * uploads, and many small requests do not pay for large repeats.
 *
 * All threads of a store share the memory. When two of them learn at once, one lesson may be lost.
 * No word leads to another, so their order in memory does not matter.
 */

/** A request of up to this size takes the time of a request, whatever its bytes. */
const SMALL_BYTES = 256 * 1024
/** Tails are tiny and frequent. By their pace, each larger put on a thin link would look slow. */
const SMALL_PUT_BYTES = 64 * 1024
/** Each class of sizes ends at twice the one before; the last one of puts at 16 MiB. */
const SIZE_CLASSES = 9
const METHODS = ['put', 'range', 'get', 'head', 'list'] as const

/** No request is slow before this time. */
export const SLOW_MS_MIN = 100
/** While the usual time is unknown, a request is slow after 1 s, and 1 s more for each 2 MiB. */
const UNKNOWN_SLOW_MS = 1000
const UNKNOWN_BYTES_A_MS = 2048
/** The weight of a new time in the moving averages. */
const GAIN = 1 / 16
/** Keeps the microseconds within a word. */
const TOOK_MS_MAX = 600_000

/** So many requests pay for one repeat. */
const REQUESTS_A_REPEAT = 10
/** So many repeats can be saved up. A new store has them all. */
const SAVED_REPEATS_MAX = 10

/** The words of a class: moving averages in microseconds, and the requests that are owed. */
const [USUAL, DEVIATION, DEBT, CLASS_WORDS] = [0, 1, 2, 3]
/** Word 0 counts the repeats. */
const CLASSES_AT = 1

/** 'range' is a get of known size. */
export type PacedMethod = (typeof METHODS)[number]

export function newPaceWords(): Int32Array {
  const words = CLASSES_AT + METHODS.length * SIZE_CLASSES * CLASS_WORDS
  return new Int32Array(new SharedArrayBuffer(4 * words))
}

/** One thread's view of the paces. */
export class RequestPaces {
  readonly words: Int32Array
  /** False until the bucket has answered this thread: the first requests also load its client. */
  isWarm = false

  constructor(words: Int32Array) {
    this.words = words
  }

  /** Repeats that all threads have sent. */
  get repeats(): number {
    return Atomics.load(this.words, 0) >>> 0
  }

  /** A request begins, and adds to the budget of its class. */
  begin(method: PacedMethod, sizeBytes: number): Pace {
    const smallBytes = method === 'put' ? SMALL_PUT_BYTES : SMALL_BYTES
    const doublings = Math.ceil(Math.log2(Math.max(1, sizeBytes / smallBytes)))
    const number = METHODS.indexOf(method) * SIZE_CLASSES + Math.min(doublings, SIZE_CLASSES - 1)
    const at = CLASSES_AT + number * CLASS_WORDS
    if (Atomics.load(this.words, at + DEBT) > 0) Atomics.sub(this.words, at + DEBT, 1)
    return new Pace(this, at, sizeBytes, sizeBytes > smallBytes)
  }
}

/** The pace of one request's class. */
export class Pace {
  /** Whether the request's bytes, and not the round trip, decide its time. */
  readonly isBulk: boolean
  readonly #paces: RequestPaces
  readonly #words: Int32Array
  readonly #at: number
  readonly #sizeBytes: number
  readonly #beganWarm: boolean

  constructor(paces: RequestPaces, at: number, sizeBytes: number, isBulk: boolean) {
    this.isBulk = isBulk
    this.#paces = paces
    this.#words = paces.words
    this.#at = at
    this.#sizeBytes = sizeBytes
    this.#beganWarm = paces.isWarm
  }

  /** Whether the usual time of such a request is known. */
  get isKnown(): boolean {
    return this.#beganWarm && this.#ms(USUAL) > 0
  }

  /** As TCP's timeout (RFC 6298), but twice the usual time at least. */
  get slowMs(): number {
    if (!this.isKnown) return UNKNOWN_SLOW_MS + this.#sizeBytes / UNKNOWN_BYTES_A_MS
    const usualMs = this.#ms(USUAL)
    return Math.max(SLOW_MS_MIN, 2 * usualMs, usualMs + 4 * this.#ms(DEVIATION))
  }

  /** Takes one repeat from the budget; false when it has none. */
  takeRepeat(): boolean {
    const debt = Atomics.add(this.#words, this.#at + DEBT, REQUESTS_A_REPEAT)
    if (debt > (SAVED_REPEATS_MAX - 1) * REQUESTS_A_REPEAT) {
      Atomics.sub(this.#words, this.#at + DEBT, REQUESTS_A_REPEAT)
      return false
    }
    Atomics.add(this.#words, 0, 1)
    return true
  }

  /** Learns from an answer. One very slow answer moves the averages only a little. */
  learn(tookMs: number): void {
    this.#paces.isWarm = true
    if (!this.#beganWarm) return
    const ms = Math.min(tookMs, 2 * this.slowMs, TOOK_MS_MAX)
    const [usualMs, deviationMs] = [this.#ms(USUAL), this.#ms(DEVIATION)]
    if (usualMs === 0) {
      this.#setMs(USUAL, ms)
      this.#setMs(DEVIATION, ms / 2)
    } else {
      this.#setMs(USUAL, usualMs + GAIN * (ms - usualMs))
      this.#setMs(DEVIATION, deviationMs + GAIN * (Math.abs(ms - usualMs) - deviationMs))
    }
  }

  #ms(word: number): number {
    return Atomics.load(this.#words, this.#at + word) / 1000
  }

  /** 0 is kept for "unknown". */
  #setMs(word: number, ms: number): void {
    Atomics.store(this.#words, this.#at + word, Math.max(1, Math.round(1000 * ms)))
  }
}
