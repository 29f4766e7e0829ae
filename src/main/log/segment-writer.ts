/**
 * Appends records to the newest segment in rounds, each with one write and one sync. While one
 * round is being written, the records of the next one gather (group commit).
 *
 *   append() -> filling ---- write() ----> in flight -> durable
 *                  \-- segment is full --> sealed ------^
 *
 * A round lies in one segment. When a record does not fit, the filling round is sealed, and the
 * next round begins a new segment. SegmentPipeline makes the segment's file when all rounds before
 * it are on disk; on a full disk the round waits for that. The first failure ends the writer.
 *
 * A power cut leaves all records of an *atomic* round, or none. Its first bytes are written last,
 * when all others are on disk. Until then recovery takes the round for a torn write.
 */

import { invalidRequest } from '../../codec/errors.ts'
import {
  encodeLogRecord,
  LOG_ALIGNMENT_BYTES,
  LOG_PAYLOAD_BYTES_MAX,
  logRecordBytes,
} from '../../codec/log/log-format.ts'
import { type LogGroupState, segmentHeaderBytes } from '../../codec/log/segment-header.ts'
import { clock } from '../../shared/clock.ts'
import type { Done, LogFile } from './log-files.ts'
import { newSegment, type Segment } from './segment.ts'
import { SegmentPipeline, type SegmentPipelineOptions } from './segment-pipeline.ts'

const ROUND_BYTES_MIN = 65536
const NOTHING = new Uint8Array(0)
/** Larger buffers are not kept for reuse. */
const SPARE_BYTES_MAX = 8388608
/** One round is in flight, one is sealed and one fills. */
const SPARES_MAX = 3
/** The length and checksum of a record. They lie in one sector, so no power cut tears them. */
const HEAD_BYTES = LOG_ALIGNMENT_BYTES
/** A disk with more free space has room for the next files, although flushes write to it too. */
const PLENTY_BYTES = 268435456

export interface SegmentWriterOptions extends SegmentPipelineOptions {
  /** The groups' state after all records appended so far, for the header of a new segment. */
  readonly baseState: () => LogGroupState[]
  /** A round is durable, or a segment has got its file. */
  readonly onProgress: () => void
  readonly onFailure: (file: string, error: Error) => void
}

/** The bytes of one write. */
interface Round {
  segment: Segment
  /** Offset in the segment. */
  start: number
  bytes: Uint8Array
  length: number
  lastTicket: number
  /** A write that is still under way uses `bytes`, so they must never change. */
  isHeld: boolean
  isAtomic: boolean
}

/** The place in memory of a record that is not on disk yet; borrowed until the next turn. */
export interface BufferedRecord {
  bytes: Uint8Array
  at: number
}

export class SegmentWriter {
  readonly #options: SegmentWriterOptions
  #filling: Round
  readonly #sealed: Round[] = []
  /** Stays after a failure, so that its records can still be read. */
  #inFlight: Round | null = null
  /** Whether the round in flight is being written; else it waits for its segment's file. */
  #isWriting = false
  #isWriteWanted = false
  #isFailed = false
  readonly #pipeline: SegmentPipeline
  readonly #spares: Uint8Array[] = []
  readonly #waiters: (() => void)[] = []
  /** See DiskLog.timeRounds(). */
  onRound: ((seconds: number) => void) | undefined
  /** Ticket of the last record appended. */
  lastTicket = 0
  durableTicket = 0
  lastRoundMs = 0
  /** Bytes appended and not durable yet. */
  pendingBytes = 0

  private constructor(options: SegmentWriterOptions) {
    this.#options = options
    this.#filling = this.#newRound(options.segments.newest)
    const onStep = (): void => {
      this.#writeInFlight()
      options.onProgress()
      this.#wake()
    }
    this.#pipeline = new SegmentPipeline(options, onStep, (file, error) => this.#fail(file, error))
  }

  /** Continues after the last record of the newest segment. Creates the first one of a new log. */
  static async start(options: SegmentWriterOptions): Promise<SegmentWriter> {
    const { segments, sizes } = options
    const isNew = segments.count === 0
    if (isNew) {
      segments.add(newSegment(undefined, options.baseState(), NOTHING, 0, sizes.first))
    }
    const writer = new SegmentWriter(options)
    try {
      if (isNew) await writer.#pipeline.createFirst()
      return writer
    } catch (error) {
      await writer.close()
      throw error
    }
  }

  /** Whether the disk has no room for the next segment. */
  get isFull(): boolean {
    return this.#pipeline.isFull
  }

  /**
   * Encodes a record; `payload` is copied. Its segment is the table's newest afterwards.
   * @returns the record's offset in its segment.
   * @throws INVALID_REQUEST for a payload of more than LOG_PAYLOAD_BYTES_MAX.
   */
  append(
    type: number,
    kind: number,
    group: number,
    term: number,
    index: number,
    payload: Uint8Array,
  ): number {
    if (payload.length > LOG_PAYLOAD_BYTES_MAX) {
      throw invalidRequest(
        `a log record holds at most ${LOG_PAYLOAD_BYTES_MAX} bytes, not ${payload.length}`,
      )
    }
    const sizeBytes = logRecordBytes(payload.length)
    const { segment: newest } = this.#filling
    if (newest.end + sizeBytes > newest.sizeBytes) this.beginSegment(NOTHING, sizeBytes)
    const round = this.#filling
    const { segment } = round
    const at = round.length
    if (at + sizeBytes > round.bytes.length) growRound(round, at + sizeBytes)
    const appendStart = this.#options.durability === 'fsync' ? round.start : segment.syncedEnd
    const { bytes } = round
    const fileBytes = segment.sizeBytes
    encodeLogRecord(bytes, at, type, kind, group, appendStart, fileBytes, term, index, payload)
    round.length = at + sizeBytes
    round.lastTicket = ++this.lastTicket
    segment.end += sizeBytes
    segment.lastAppendStart = appendStart
    this.pendingBytes += sizeBytes
    return round.start + at
  }

  /** Calls `append`, whose records must fit into the newest segment, for one atomic round. */
  atomically(append: () => void): void {
    this.#seal()
    this.#filling.isAtomic = true
    append()
    this.#seal()
  }

  /** See DiskLog.hasRoomForRows(). */
  hasRoomForRows(rowBytes: number): boolean {
    const { segments, sizes, baseState } = this.#options
    const { newest } = segments
    const { blankBytes } = this.#pipeline
    const leftBytes = newest.roomBytes - rowBytes
    const reserveBytes = sizes.reserveOf(newest.sizeBytes)
    if (newest.file === null) {
      const isOnlyOne = segments.get(newest.sequence - 1).file !== null
      if (isOnlyOne && blankBytes >= newest.sizeBytes && leftBytes >= reserveBytes) return true
    } else if (leftBytes >= reserveBytes || (leftBytes >= 0 && blankBytes >= sizes.first)) {
      return true
    } else if (blankBytes > 0) {
      if (blankBytes >= sizes.forRows(segmentHeaderBytes(baseState()), rowBytes)) return true
    }
    return this.#hasPlenty(rowBytes)
  }

  /** See DiskLog.expectRows(). */
  expectRows(rowBytes: number): void {
    const { sizes, baseState } = this.#options
    const headerBytes = segmentHeaderBytes(baseState())
    this.#pipeline.need(rowBytes === 0 ? 0 : sizes.forRows(headerBytes, rowBytes))
  }

  /** On a disk with little space, resolves when the next file has been tried, if it is due. */
  async prepare(): Promise<void> {
    if (this.#hasPlenty(0)) return
    this.#pipeline.advance()
    await this.idle()
  }

  /** A file was removed, so a step that has found the disk full may succeed. */
  retry(): void {
    this.#pipeline.retry()
  }

  #hasPlenty(rowBytes: number): boolean {
    if (this.isFull) return false
    const freeBytes = this.#options.files.freeBytes?.() ?? Number.POSITIVE_INFINITY
    return freeBytes - this.pendingBytes - rowBytes >= PLENTY_BYTES
  }

  /** Whether a segment with these copies could begin at once. If not, its file is made now. */
  isNextReady(copiedBytes = 0): boolean {
    const { sizes, baseState } = this.#options
    // With plenty of space, the file may grow when it gets its start.
    const isAnyFile = copiedBytes === 0 || this.#hasPlenty(copiedBytes)
    const sizeBytes = isAnyFile
      ? 1
      : sizes.forRows(segmentHeaderBytes(baseState()) + copiedBytes, 0)
    return this.#pipeline.isNextReady(sizeBytes)
  }

  /**
   * Begins a new segment, which starts with copies of these records.
   * @param recordBytes the least room that it has behind them
   * @returns the offset of the first copy
   */
  beginSegment(copied: Uint8Array, recordBytes: number): number {
    const { segments, baseState } = this.#options
    const previous = this.#filling
    if (previous.length > 0) this.#sealed.push(previous)
    else this.#keepSpare(previous)
    const groups = baseState()
    const { nextBytes } = this.#pipeline
    const segment = newSegment(previous.segment, groups, copied, recordBytes, nextBytes)
    segments.add(segment)
    this.#filling = this.#newRound(segment)
    return segment.startBytes - copied.length
  }

  /** Starts to write the appended records, or does so after the round in flight. */
  write(): void {
    this.#isWriteWanted = true
    this.#startRound()
  }

  /** The record at this place while it is not durable; null when it is in the file. */
  buffered(sequence: number, offset: number): BufferedRecord | null {
    const { start } = this.#options.segments.get(sequence)
    if (start !== null && offset < start.length) return { bytes: start, at: offset }
    for (const round of [this.#filling, this.#inFlight, ...this.#sealed]) {
      if (round?.segment.sequence !== sequence) continue
      const at = offset - round.start
      if (at >= 0 && at < round.length) return { bytes: round.bytes, at }
    }
    return null
  }

  /** Resolves when no write and no sync is under way. */
  async idle(): Promise<void> {
    while (this.#isWriting || this.#pipeline.isBusy) await this.#change()
  }

  /** Resolves when a round waits for room on a full disk. */
  async stuck(): Promise<void> {
    while (this.#inFlight === null || this.#isWriting || !this.#pipeline.isWaiting) {
      await this.#change()
    }
  }

  /** Ends all writing. Writes that are under way finish: see idle(). */
  stop(): void {
    this.#isFailed = true
    this.#pipeline.stop()
  }

  /** Closes the file that was to become the next segment. Call it after stop() and idle(). */
  close(): Promise<void> {
    return this.#pipeline.close()
  }

  #newRound(segment: Segment): Round {
    const bytes = this.#spares.pop() ?? new Uint8Array(ROUND_BYTES_MIN)
    const start = segment.end
    return { segment, start, bytes, length: 0, lastTicket: 0, isHeld: false, isAtomic: false }
  }

  /** Later records belong to another round. */
  #seal(): void {
    const round = this.#filling
    if (round.length === 0) return
    this.#sealed.push(round)
    this.#filling = this.#newRound(round.segment)
  }

  #startRound(): void {
    if (!this.#isWriteWanted || this.#inFlight !== null || this.#isFailed) return
    let round = this.#sealed.shift()
    if (round === undefined) {
      this.#isWriteWanted = false
      if (this.#filling.length === 0) return
      round = this.#filling
      this.#filling = this.#newRound(round.segment)
    }
    this.#inFlight = round
    this.#writeInFlight()
  }

  /** Writes the round in flight, once its segment has a file. */
  #writeInFlight(): void {
    const round = this.#inFlight
    if (round === null || this.#isWriting || this.#isFailed) return
    const { segment } = round
    const { file } = segment
    if (file === null) {
      this.#pipeline.create(segment)
      return
    }
    this.#isWriting = true
    const startedAt = clock.monotonicMs()
    const ended = (error: Error | null): void => {
      if (error === null) {
        this.lastRoundMs = clock.monotonicMs() - startedAt
        this.onRound?.(this.lastRoundMs / 1000)
        this.#complete(round)
        return
      }
      this.#isWriting = false
      this.#fail(segment.name, error)
      this.#wake()
    }
    const written: Done = (error, isRepeated) => {
      round.isHeld = isRepeated === true
      if (error !== null || this.#options.durability === 'os' || file.syncsWrites) ended(error)
      else file.sync(ended)
    }
    if (round.isAtomic) writeHeadLast(file, round, written)
    else file.write(round.bytes, round.length, round.start, written, true)
    if (segment.scrub?.add(round.bytes, round.length, round.start) === false) {
      segment.scrub = undefined
    }
  }

  #complete(round: Round): void {
    this.#inFlight = null
    this.#isWriting = false
    this.durableTicket = round.lastTicket
    this.pendingBytes -= round.length
    round.segment.rounds++
    this.#keepSpare(round)
    this.#pipeline.advance()
    // Callers that waited for this round may append at once. Their records belong in the next
    // round: if it started first, callers would split into two halves that each pay for a sync.
    this.#options.onProgress()
    this.#startRound()
    this.#wake()
  }

  #keepSpare({ bytes, isHeld }: Round): void {
    if (isHeld || bytes.length > SPARE_BYTES_MAX || this.#spares.length >= SPARES_MAX) return
    this.#spares.push(bytes)
  }

  #fail(file: string, error: Error): void {
    if (this.#isFailed) return
    this.stop()
    this.#options.onFailure(file, error)
  }

  /** Resolves when a write or a step of the pipeline has ended. */
  #change(): Promise<void> {
    return new Promise(resolve => this.#waiters.push(resolve))
  }

  #wake(): void {
    if (this.#waiters.length > 0) for (const wake of this.#waiters.splice(0)) wake()
  }
}

function writeHeadLast(file: LogFile, { bytes, length, start }: Round, done: Done): void {
  const synced: Done = error => (error ? done(error) : file.write(bytes, HEAD_BYTES, start, done))
  const written: Done = error => (error || file.syncsWrites ? synced(error) : file.sync(synced))
  file.write(bytes.subarray(HEAD_BYTES), length - HEAD_BYTES, start + HEAD_BYTES, written)
}

function growRound(round: Round, bytesMin: number): void {
  // A power of two, so that a round which fills a segment is still small enough to be kept.
  const grown = new Uint8Array(2 ** Math.ceil(Math.log2(bytesMin)))
  grown.set(round.bytes.subarray(0, round.length))
  round.bytes = grown
}
