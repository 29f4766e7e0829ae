/**
 * Keeps the files of removed segments for new ones, which then need no zeros: a busy log writes
 * each byte once instead of twice.
 *
 * A file is *scrubbed* before it is used again. Each *type word* in it (log-format.ts) is zeroed,
 * with the rest of what could be a header around it. The other bytes stay, as *leftovers*.
 *
 * Invariants
 *  1. Leftovers have no type word, so no record begins in them: neither an old one, nor one that a
 *     payload contains. That holds for every release that reads the log.
 *  2. A file is scrubbed only when its segment's name is durably gone, and gets a new segment's
 *     name only when the scrub is synced. Recovery ignores it in between, and removes it.
 *  3. Only a segment that this process has written from its beginning is kept, since only of that
 *     are all type words known. And only if they are few: small records get fresh zeros.
 *  4. Nothing relies on a spare. If its scrub fails, it is removed.
 */
import { LOG_RECORD_HEADER_BYTES, nextTypeWord, TYPE_WORD_AT } from '../../codec/log/log-format.ts'
import { segmentName } from '../../codec/log/segment-header.ts'
import type { LogFile, LogFiles } from './log-files.ts'

export const SPARE_SUFFIX = '.spare'
/** A flush frees several segments at once. Spares may take this part of `logBytesMax`. */
const SPARE_SHARE = 1 / 16
const SPARES_MAX = 8
/** A scrub pays if it has at most one write for so many bytes, and writes at most this part. */
const BYTES_A_RANGE = 32768
const ZEROED_SHARE = 1 / 32
/** Ranges that are closer share a write. */
const GAP_BYTES = 512

/** The ranges of a segment's file that have its type words. */
export class Scrub {
  /** Ascending: the beginning of a range, its end, the next beginning. */
  readonly ranges: number[]
  readonly #fileBytes: number
  #zeroedBytes: number

  constructor(startBytes: number, fileBytes: number) {
    this.ranges = [0, startBytes]
    this.#fileBytes = fileBytes
    this.#zeroedBytes = startBytes
  }

  /**
   * Takes note of the next round.
   * @returns false when a scrub would not pay any more; the ranges are incomplete then
   */
  add(bytes: Uint8Array, length: number, position: number): boolean {
    const { ranges } = this
    for (let at = nextTypeWord(bytes, 0, length); at < length; ) {
      const from = position + at - TYPE_WORD_AT
      const to = Math.min(this.#fileBytes, from + LOG_RECORD_HEADER_BYTES)
      if (from - ranges[ranges.length - 1] >= GAP_BYTES) ranges.push(from, from)
      this.#zeroedBytes += to - ranges[ranges.length - 1]
      ranges[ranges.length - 1] = to
      if (this.#zeroedBytes > this.#fileBytes * ZEROED_SHARE) return false
      if (ranges.length / 2 > this.#fileBytes / BYTES_A_RANGE) return false
      at = nextTypeWord(bytes, at + TYPE_WORD_AT, length)
    }
    return true
  }
}

export interface Spare {
  readonly name: string
  readonly ranges: readonly number[]
}

interface Removed {
  readonly sequence: number
  readonly sizeBytes: number
  readonly scrub: Scrub | undefined
}

export class SpareSegments {
  readonly #files: LogFiles
  readonly #sizeBytes: number
  readonly #countMax: number
  readonly #spares: Spare[] = []

  /** @param sizeBytes of the files that are kept: that of ordinary segments */
  constructor(files: LogFiles, sizeBytes: number, logBytesMax: number) {
    const fitting = Math.floor((logBytesMax * SPARE_SHARE) / sizeBytes)
    this.#files = files
    this.#sizeBytes = sizeBytes
    this.#countMax = files.zeroRanges === undefined ? 0 : Math.min(SPARES_MAX, fitting)
  }

  /** Whether the file of a segment of this size could be kept. */
  suits(sizeBytes: number): boolean {
    return sizeBytes === this.#sizeBytes && this.#countMax > 0
  }

  /** @returns what the segment's file is to become; undefined: remove it */
  spareOf({ sequence, sizeBytes, scrub }: Removed): Spare | undefined {
    const isWanted = this.suits(sizeBytes) && this.#spares.length < this.#countMax
    if (!isWanted || scrub === undefined) return undefined
    return { name: segmentName(sequence) + SPARE_SUFFIX, ranges: scrub.ranges }
  }

  /** The file has its name as a spare, durably. */
  add(spare: Spare): void {
    this.#spares.push(spare)
  }

  has(sizeBytes: number): boolean {
    return sizeBytes === this.#sizeBytes && this.#spares.length > 0
  }

  /** Call it if has() says so. @returns a scrubbed file, open; undefined if that has failed */
  async take(): Promise<{ name: string; file: LogFile } | undefined> {
    const { name, ranges } = this.#spares.pop() as Spare
    try {
      await this.#files.zeroRanges?.(name, ranges)
      return { name, file: await this.#files.open(name) }
    } catch {
      await this.#discard(name)
      return undefined
    }
  }

  /** Never rejects: the next clear() removes a file that stays. */
  async #discard(name: string): Promise<void> {
    await this.#files.remove(name).catch(() => undefined)
  }

  /** Removes the spares that wait to be taken. Never rejects. */
  async drop(): Promise<void> {
    for (const { name } of this.#spares.splice(0)) await this.#discard(name)
  }

  /** Removes all spares, also those that an earlier process has left. Never rejects. */
  async clear(): Promise<void> {
    this.#spares.length = 0
    const names = await this.#files.list().catch(() => [])
    for (const name of names) if (name.endsWith(SPARE_SUFFIX)) await this.#discard(name)
  }
}
