/**
 * The segments of one log, oldest first, and how many live entries each still holds. An entry is
 * live until it is cut or replaced.
 */
import {
  encodeSegmentHeader,
  type LogGroupState,
  segmentHeaderBytes,
  segmentName,
} from '../../codec/log/segment-header.ts'
import type { LogFile } from './log-files.ts'
import type { Scrub } from './spare-segments.ts'

export class Segment {
  readonly sequence: number
  /** Size of its file; the records and zeros fill it. */
  readonly sizeBytes: number
  /** Whether its name says that the next segment exists. */
  isEnded = false
  /** Null until the file exists under its name, with its start on disk. */
  file: LogFile | null = null
  /** Its header, and the entries copied behind it; null once they are in the file. */
  start: Uint8Array | null = null
  startBytes = 0
  /** Where the records end, including those that are not written yet. */
  end = 0
  /** Bytes before this offset were on disk when the log was opened or the segment created. */
  syncedEnd = 0
  /** Where the records begin that the next recovery would write again. */
  lastAppendStart = 0
  /** Rounds that were written behind `syncedEnd`. */
  rounds = 0
  /** Undefined if its file cannot be used again. */
  scrub: Scrub | undefined
  liveEntries = 0
  /** Ticket of the last record that made an entry in here dead. */
  lastDropTicket = 0

  constructor(sequence: number, sizeBytes: number) {
    this.sequence = sequence
    this.sizeBytes = sizeBytes
  }

  /** Bytes behind its records. */
  get roomBytes(): number {
    return this.sizeBytes - this.end
  }

  /** The mean size of its rounds; Infinity before the first. */
  get roundBytes(): number {
    return this.rounds === 0 ? Infinity : (this.end - this.syncedEnd) / this.rounds
  }

  get name(): string {
    return segmentName(this.sequence, this.isEnded)
  }
}

/**
 * A segment that has no file yet.
 * @param previous undefined in a new log
 * @param groups their state after all records before the segment
 * @param copied records of entries, which follow the header
 * @param recordBytes of the next record: the segment has room for it, however large
 * @param usualBytes its size, unless it needs more
 */
export function newSegment(
  previous: Segment | undefined,
  groups: readonly LogGroupState[],
  copied: Uint8Array,
  recordBytes: number,
  usualBytes: number,
): Segment {
  const sequence = (previous?.sequence ?? 0) + 1
  const headerBytes = segmentHeaderBytes(groups)
  const startBytes = headerBytes + copied.length
  // At least half is for records, since the configurations in a header may take many MiB.
  const fileBytesMin = Math.max(usualBytes, startBytes + Math.max(startBytes, recordBytes))
  const previousEnd = previous?.end ?? 0
  const header = { sequence, previousEnd, fileBytesMin, startBytes, groups }
  const segment = new Segment(sequence, fileBytesMin)
  segment.start = new Uint8Array(startBytes)
  segment.start.set(encodeSegmentHeader(header))
  segment.start.set(copied, headerBytes)
  segment.startBytes = startBytes
  segment.end = startBytes
  segment.syncedEnd = startBytes
  segment.lastAppendStart = startBytes
  return segment
}

export class SegmentTable {
  readonly #segments: Segment[] = []
  /** Counts segments that came or went. */
  changes = 0

  /** `segment` has the sequence after that of the newest. */
  add(segment: Segment): void {
    this.#segments.push(segment)
    this.changes++
  }

  all(): readonly Segment[] {
    return this.#segments
  }

  get count(): number {
    return this.#segments.length
  }

  get oldest(): Segment {
    return this.#segments[0]
  }

  get newest(): Segment {
    return this.#segments[this.#segments.length - 1]
  }

  get sizeBytes(): number {
    let sum = 0
    for (const segment of this.#segments) sum += segment.end
    return sum
  }

  get(sequence: number): Segment {
    return this.#segments[sequence - this.#segments[0].sequence]
  }

  entryDropped(sequence: number, ticket: number): void {
    const segment = this.get(sequence)
    segment.liveEntries--
    segment.lastDropTicket = ticket
  }

  async closeFiles(): Promise<void> {
    for (const segment of this.#segments) {
      const { file } = segment
      segment.file = null
      await file?.close()
    }
  }

  removeOldest(): void {
    this.#segments.shift()
    this.changes++
  }

  /**
   * The oldest segment if it can be removed: no entry in it is live, the records that made them
   * dead are on disk, and so is the header of the next segment, which carries the groups' state.
   * Only the oldest can be removed, because recovery takes a gap between sequences for CORRUPTION.
   */
  removable(durableTicket: number): Segment | null {
    if (this.#segments.length < 2) return null
    const [oldest, next] = this.#segments
    if (oldest.liveEntries > 0 || oldest.lastDropTicket > durableTicket) return null
    return next.file === null ? null : oldest
  }
}
