/**
 * The head of each partition, which an append needs: next offset, size, number of extents and last
 * term, in one cache line. This is a cache: a missing entry is read from the rows again.
 *
 * Invariant: an entry agrees with the rows of all accepted writes. A write changes entries before
 * its batch is accepted; if it is not accepted, the next begin() drops them.
 */
import { getU32be, TP_BYTES } from '../../codec/keys.ts'

/**
 * Words of an entry: 5 with the topic partition, 1 that says if it is used, 2 free, the numbers.
 */
const ENTRY_WORDS = 16
const TP_WORDS = TP_BYTES / 4
const IS_USED = TP_WORDS
/** An entry as 64-bit floats. */
const ENTRY_NUMBERS = 8
const NUMBER = { nextOffset: 4, sizeBytes: 5, extentCount: 6, lastTerm: 7 } as const

const ENTRIES_MIN = 64
const ENTRIES_MAX = 16_384
/** A partition may have any of so many entries, from that of its hash on. */
const PROBES = 8

/** The words of the partition that is searched for. */
const wanted = new Uint32Array(TP_WORDS)

export class PartitionHeads {
  #words = new Uint32Array(0)
  #numbers = new Float64Array(0)
  /** Number of entries, a power of two, minus 1. */
  #mask = -1
  /** How many entries have replaced another partition's since the table has grown. */
  #evictions = 0
  /** Entries that the present write has changed. An emptied array would lose its memory. */
  readonly #changed: number[] = []
  #changedCount = 0

  protected get isCleared(): boolean {
    return this.#mask < 0
  }

  /** The number of a partition's entry; -1 when it has none. */
  find(tp: Uint8Array): number {
    if (this.#mask < 0) return -1
    const words = this.#words
    const hash = want(tp)
    for (let probe = 0; probe < PROBES; probe++) {
      const entry = (hash + probe) & this.#mask
      const at = entry * ENTRY_WORDS
      let difference = words[at + IS_USED] ^ 1
      for (let i = 0; i < TP_WORDS; i++) difference |= words[at + i] ^ wanted[i]
      if (difference === 0) return entry
    }
    return -1
  }

  nextOffset(entry: number): number {
    return this.#numbers[entry * ENTRY_NUMBERS + NUMBER.nextOffset]
  }

  sizeBytes(entry: number): number {
    return this.#numbers[entry * ENTRY_NUMBERS + NUMBER.sizeBytes]
  }

  /** -1 when the partition has no row. */
  extentCount(entry: number): number {
    return this.#numbers[entry * ENTRY_NUMBERS + NUMBER.extentCount]
  }

  /** -1 when the partition has no term. */
  lastTerm(entry: number): number {
    return this.#numbers[entry * ENTRY_NUMBERS + NUMBER.lastTerm]
  }

  /** Gives an entry to a partition that has none: a free one, or else another partition's. */
  add(tp: Uint8Array): number {
    const words = this.#words
    const hash = want(tp)
    let entry = hash & this.#mask
    for (let probe = 1; probe < PROBES && words[entry * ENTRY_WORDS + IS_USED] !== 0; probe++) {
      entry = (hash + probe) & this.#mask
    }
    const at = entry * ENTRY_WORDS
    this.#evictions += words[at + IS_USED]
    words.set(wanted, at)
    words[at + IS_USED] = 1
    return entry
  }

  set(
    entry: number,
    nextOffset: number,
    sizeBytes: number,
    extentCount: number,
    lastTerm: number,
  ): void {
    const numbers = this.#numbers
    const at = entry * ENTRY_NUMBERS
    numbers[at + NUMBER.nextOffset] = nextOffset
    numbers[at + NUMBER.sizeBytes] = sizeBytes
    numbers[at + NUMBER.extentCount] = extentCount
    numbers[at + NUMBER.lastTerm] = lastTerm
    this.#changed[this.#changedCount++] = entry
  }

  /** Forgets all partitions. */
  clear(): void {
    if (this.#mask < 0) return
    this.#words = new Uint32Array(0)
    this.#numbers = new Float64Array(0)
    this.#mask = -1
    this.#evictions = 0
    this.#changedCount = 0
  }

  /** Begins a write, and drops the entries of the last one if it was not accepted. */
  begin(): void {
    for (let i = 0; i < this.#changedCount; i++) {
      this.#words[this.#changed[i] * ENTRY_WORDS + IS_USED] = 0
    }
    this.#changedCount = 0
    if ((this.#evictions === 0 && this.#mask >= 0) || this.#mask + 1 === ENTRIES_MAX) return
    const entries = Math.max(ENTRIES_MIN, (this.#mask + 1) * 4)
    this.#words = new Uint32Array(entries * ENTRY_WORDS)
    this.#numbers = new Float64Array(this.#words.buffer)
    this.#mask = entries - 1
    this.#evictions = 0
  }

  /** The batch of the write was inserted. */
  accept(): void {
    this.#changedCount = 0
  }
}

/**
 * The heads for a trial of a write (cold/look-ahead.ts). It changes copies: a real entry that it
 * had changed would be dropped, and would have to be read from the rows again.
 */
export class TrialHeads extends PartitionHeads {
  readonly #real: PartitionHeads

  constructor(real: PartitionHeads) {
    super()
    this.#real = real
  }

  override begin(): void {
    this.#real.begin()
    super.begin()
  }

  override find(tp: Uint8Array): number {
    const real = this.#real
    const own = super.find(tp)
    // After clear() there is no room for a copy.
    const known = own < 0 && !this.isCleared ? real.find(tp) : -1
    if (known < 0) return own
    const copy = this.add(tp)
    const [nextOffset, sizeBytes] = [real.nextOffset(known), real.sizeBytes(known)]
    this.set(copy, nextOffset, sizeBytes, real.extentCount(known), real.lastTerm(known))
    return copy
  }
}

/** Sets `wanted`. @returns the partition's hash: topic ids are random, partitions count from 0 */
function want(tp: Uint8Array): number {
  for (let i = 0; i < TP_WORDS; i++) wanted[i] = getU32be(tp, i * 4)
  const hash = Math.imul(wanted[3] ^ Math.imul(wanted[4], 0x9e3779b1), 0x85ebca6b)
  return hash ^ (hash >>> 15)
}
