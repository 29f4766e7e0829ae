/**
 * A hash of an object's footer position, size and extents, and of the records that are written with
 * them. addObjects stores it in the object's row to recognise a repeated request
 * (docs/inside/formats.md). Two 32-bit hashes of each extent are added up, so the order of the
 * extents does not matter.
 */
import { hash32 } from '../../codec/hash.ts'
import { TP_BYTES } from '../../codec/keys.ts'

const SEEDS = [0x57415931, 0x4d41524b] as const
const TP_WORDS = TP_BYTES / 4
const TWO_32 = 4294967296

/** Input of the hash, as little-endian words. */
const words = new Uint32Array(TP_WORDS + 10)

/** The hash of the records of a partition, for all objects that have an extent of it. */
export type RecordsHash = readonly [first: number, second: number]

/** @param rows as in a row batch */
export function hashRecords(rows: Uint8Array): RecordsHash {
  return [hash32(rows, 0, rows.length, SEEDS[0]), hash32(rows, 0, rows.length, SEEDS[1])]
}

export class ContentHash {
  first = 0
  second = 0

  constructor(footerPosition: number, sizeBytes: number, extents: number) {
    putNumber(0, footerPosition)
    putNumber(2, sizeBytes)
    putNumber(4, extents)
    this.#add(6)
  }

  addExtent(
    tp: Uint8Array,
    baseOffset: number,
    lastOffset: number,
    maxTimestamp: number,
    position: number,
    sizeBytes: number,
  ): void {
    for (let i = 0; i < TP_WORDS; i++) {
      const at = i * 4
      words[i] = tp[at] | (tp[at + 1] << 8) | (tp[at + 2] << 16) | (tp[at + 3] << 24)
    }
    putNumber(TP_WORDS, baseOffset)
    putNumber(TP_WORDS + 2, lastOffset)
    putNumber(TP_WORDS + 4, maxTimestamp)
    putNumber(TP_WORDS + 6, position)
    putNumber(TP_WORDS + 8, sizeBytes)
    this.#add(TP_WORDS + 10)
  }

  addRecords([first, second]: RecordsHash): void {
    this.first = (this.first + first) >>> 0
    this.second = (this.second + second) >>> 0
  }

  /** MurmurHash3 (x86, 32 bits) of the first `count` words, with both seeds at once. */
  #add(count: number): void {
    let g: number = SEEDS[0]
    let h: number = SEEDS[1]
    for (let i = 0; i < count; i++) {
      let k = Math.imul(words[i], 0xcc9e2d51)
      k = Math.imul((k << 15) | (k >>> 17), 0x1b873593)
      g ^= k
      g = (Math.imul((g << 13) | (g >>> 19), 5) + 0xe6546b64) | 0
      h ^= k
      h = (Math.imul((h << 13) | (h >>> 19), 5) + 0xe6546b64) | 0
    }
    this.first = (this.first + finish(g ^ (count * 4))) >>> 0
    this.second = (this.second + finish(h ^ (count * 4))) >>> 0
  }
}

function putNumber(at: number, value: number): void {
  const low = value >>> 0
  words[at] = low
  words[at + 1] = (value - low) / TWO_32
}

function finish(hash: number): number {
  let h = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35)
  return (h ^ (h >>> 16)) >>> 0
}
