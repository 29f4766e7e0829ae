/** The extents of one partition that a fetch reads from the bucket, in their order. */
import type { ExtentLocation } from 'waymark'
import { type Pace, STEP_ITEMS, type Walk } from '../../base/in-slices.ts'
import type { BufferCounter, BufferPool } from '../../memory/buffer-pool.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { cutBatches, itemsOfRun, offsetAfter, type Run } from '../producers/stored-batches.ts'
import type { ExtentReader } from './extent-reader.ts'
import { arrivalOf, type Piece } from './piece.ts'
import type { PieceCache } from './piece-cache.ts'
import { isNearEnd, NEW_EXTENTS, type Rank } from './read-rank.ts'
import { OWN_REPLICA, type ReadableLog } from './readable-log.ts'

export interface PlannedExtent {
  readonly extent: ExtentLocation
  /** undefined: it is not in the cache, and no read of it has begun. */
  piece: Piece | undefined
}

export interface PlanLimits {
  readonly sizeBytes: number
  readonly extents: number
  /** The most extents that have yet to come from the bucket. */
  readonly missing: number
  /** A plan ends at a GET that has taken longer, and does not count its bytes. */
  readonly patienceMs?: number
  /** All plans of a fetch share it. */
  readonly pace: Pace
}

export class Backlog {
  readonly log: ReadableLog
  readonly offset: number
  readonly planned: PlannedExtent[] = []
  /** About the bytes of the planned extents, from `offset` on. */
  plannedBytes = 0
  /** The bytes that read() has returned, and the offset after them. */
  servedBytes = 0
  nextOffset: number
  /** The fetch has waited for the bucket. */
  hasWaited = false
  /** The piece with the first batch, if the fetch has not waited until its GET has ended. */
  late: Piece | undefined
  /** `late` of the same fetch's previous attempt. If its GET has failed, it is not repeated. */
  previous: Piece | undefined
  /** The pieces that loadFirst() has needed, each of which it uses once more. */
  readonly #needed: Piece[] = []
  readonly #reader: ExtentReader
  readonly #buffers: BufferPool
  /** Set by loadFirst(). */
  #first: Run | KafkaError | undefined
  /** The planned extents before this one are served. */
  #nextIndex = 0

  constructor(log: ReadableLog, offset: number, reader: ExtentReader, buffers: BufferPool) {
    this.log = log
    this.offset = offset
    this.nextOffset = offset
    this.#reader = reader
    this.#buffers = buffers
  }

  /**
   * Lists extents until a limit or the tail is reached. Never rejects.
   * @param first the extent of `offset`, if the caller has looked it up
   */
  async plan(pieces: PieceCache, limits: PlanLimits, first?: ExtentLocation): Promise<void> {
    const { log, planned } = this
    let missing = 0
    for (let offset = this.offset, extent = first; ; extent = undefined) {
      const pause = limits.pace.after()
      if (pause !== undefined) await pause
      if (extent === undefined && offset >= (log.tail.baseOffset ?? log.committed)) return
      extent ??= extentInMemory(log, offset) ?? (await extentFromBucket(log, offset))
      if (extent === undefined || extent.baseOffset > offset) return
      const piece = this.#failedPieceOf(extent) ?? pieces.find(extent)
      planned.push({ extent, piece })
      if (piece?.isOverdue(limits.patienceMs ?? Number.POSITIVE_INFINITY)) return
      if (piece?.bytes === undefined) missing++
      const { baseOffset, lastOffset, sizeBytes } = extent
      this.plannedBytes += (sizeBytes * (lastOffset + 1 - offset)) / (lastOffset + 1 - baseOffset)
      const isLong = planned.length >= limits.extents || missing >= limits.missing
      if (isLong || this.plannedBytes >= limits.sizeBytes) return
      offset = lastOffset + 1
    }
  }

  /**
   * Waits for the first extent, if its read has begun. If the offset is in a hole at its end, waits
   * for the next one that has a batch. read() throws a failure.
   * @param dueMs the end of the wait for a piece, which is then `late`
   */
  async loadFirst(dueMs?: (piece: Piece) => number): Promise<void> {
    const [first] = this.planned
    if (first?.piece === undefined) return
    try {
      const { log } = this
      first.piece.users++
      let run = await this.#load(first.extent, first.piece, dueMs)
      while (run !== undefined && this.#endsInHole(run)) {
        this.nextOffset = run.lastOffset + 1
        if (this.nextOffset >= (log.tail.baseOffset ?? log.committed)) break
        const extent = await extentFromBucket(log, this.nextOffset)
        // The consumer asks again, and is then told that the records are deleted, or what fails.
        if (extent === undefined || extent.baseOffset > this.nextOffset) {
          throw new KafkaError(ERROR.KAFKA_STORAGE_ERROR, 'the records after a hole were not found')
        }
        const known = this.planned.find(one => one.extent.baseOffset === extent.baseOffset)
        const piece = known?.extent.objectId === extent.objectId ? known.piece : undefined
        if (piece !== undefined) piece.users++
        const next = piece ?? this.#failedPieceOf(extent) ?? this.#reader.pieceOf(log, extent)
        run = await this.#load(extent, next, dueMs)
      }
      this.#first ??= run
    } catch (error) {
      this.#first ??= error as KafkaError
    }
  }

  async #load(
    extent: ExtentLocation,
    piece: Piece,
    dueMs: ((piece: Piece) => number) | undefined,
  ): Promise<Run | undefined> {
    this.#needed.push(piece)
    if (dueMs !== undefined && piece.isPending) {
      await arrivalOf('all', new Set([piece]), dueMs(piece))
      if (piece.isPending) {
        this.late = piece
        this.#reader.watch(this.log, extent, piece)
        return undefined
      }
    }
    return await this.#reader.load(this.log, extent, this.nextOffset, piece)
  }

  #failedPieceOf({ objectId }: ExtentLocation): Piece | undefined {
    const { previous } = this
    return previous?.state === 'failed' && previous.objectId === objectId ? previous : undefined
  }

  /** Keeps the pieces that were too slow for this fetch, for the next one. */
  reserve(pieces: PieceCache): void {
    if (this.late !== undefined) for (const piece of this.#needed) pieces.reserve(piece, true)
    for (const { piece } of this.planned) if (piece?.isPending) pieces.reserve(piece, false)
  }

  /** Ends the use of the pieces, and the reservations of those that were served. */
  done(pieces: PieceCache): void {
    const isServed = this.servedBytes > 0
    for (const piece of this.#needed.splice(0)) {
      if (isServed) pieces.unreserve(piece)
      pieces.done(piece)
    }
    for (const { extent, piece } of this.planned) {
      if (piece === undefined) continue
      if (isServed && extent.baseOffset < this.nextOffset) pieces.unreserve(piece)
      pieces.done(piece)
    }
  }

  /** Unless loadFirst() has ended, read() throws. */
  giveUp(): void {
    const [first] = this.planned
    if (this.#first !== undefined || first?.piece === undefined) return
    this.#first = new KafkaError(ERROR.KAFKA_STORAGE_ERROR, 'the bucket does not respond')
    this.#reader.giveUp(first.extent)
  }

  /** The rank of the planned extent with this index. */
  rankAt(depth: number): Rank {
    if (isNearEnd(this.log, this.planned[0].extent) && depth < NEW_EXTENTS) return 'new'
    return depth === 0 ? 'first' : 'later'
  }

  /** Whether a run has no batch from `nextOffset` on. */
  #endsInHole({ bytes }: Run): boolean {
    return cutBatches(bytes, this.nextOffset, 1, true).batches.length === 0
  }

  /**
   * Whole batches from the one with `offset` on, as far as they are in memory. A later extent that
   * has failed ends them: it is the first of the next fetch, which reports it.
   * @param sizeBytesMax the limit of all batches together
   * @param atLeastOne the first batch comes whatever its size
   * @param counter lets the answer hold pieces, instead of copies from them
   * @returns undefined: the fetch had no room or time to read any, or has to look again
   * @throws KafkaError KAFKA_STORAGE_ERROR
   */
  *read(
    sizeBytesMax: number,
    atLeastOne: boolean,
    counter?: BufferCounter,
  ): Walk<Uint8Array[] | undefined> {
    if (this.#first instanceof Error) throw this.#first
    let run = this.#first
    if (run === undefined) return undefined
    const found: Uint8Array[] = []
    for (; run !== undefined; run = yield* this.#nextRun()) {
      const left = sizeBytesMax - this.servedBytes
      const mustFit = !atLeastOne || found.length > 0
      const { batches, isEnd } = cutBatches(run.bytes, this.nextOffset, left, !mustFit)
      if (batches.length === 0 && !isEnd) break
      // An answer that waits for a slow client may outlive the piece.
      if (batches.length > 0) found.push(this.#buffers.inOwnMemory(batches, counter))
      this.servedBytes += batches.length
      this.nextOffset = isEnd ? run.lastOffset + 1 : offsetAfter(batches)
      yield itemsOfRun(run.bytes)
      if (!isEnd) break
      const isFirst = atLeastOne && found.length === 0
      const tailBytes = left - batches.length
      const tail = this.log.tail.read(this.nextOffset, tailBytes, isFirst, STEP_ITEMS)
      if (tail === undefined) continue
      yield* this.log.tail.readOn(tail, tailBytes)
      return found.concat(tail)
    }
    // A hole has led to the tail, which has lost that batch since.
    const isLost = run === undefined && found.length === 0 && this.nextOffset < this.log.committed
    return isLost ? undefined : found
  }

  /**
   * Checks a part of the extent behind the planned ones, so that no fetch has to wait for that.
   * Twice the answer's bytes keep ahead of the consumer, and take less time than it needs for them.
   */
  *checkAhead(): Walk {
    const { log } = this
    const offset = (this.planned.at(-1)?.extent.lastOffset ?? log.committed) + 1
    if (offset >= (log.tail.baseOffset ?? log.committed)) return
    const next = extentInMemory(log, offset)
    if (next !== undefined) yield* this.#reader.checkAhead(next, 2 * this.servedBytes)
  }

  /** The extent at `nextOffset`. undefined also after a damaged one, of which a part was served. */
  *#nextRun(): Walk<Run | undefined> {
    const { planned, nextOffset } = this
    while (planned[this.#nextIndex]?.extent.baseOffset < nextOffset) this.#nextIndex++
    const { extent, piece } = planned[this.#nextIndex] ?? {}
    if (piece === undefined || extent.baseOffset !== nextOffset) return undefined
    return yield* this.#reader.runOf(piece, extent)
  }
}

function extentInMemory(log: ReadableLog, offset: number): ExtentLocation | undefined {
  try {
    return log.handle.findByOffsetSync?.(offset)
  } catch {
    // The rows may be in the bucket: extentFromBucket() finds that out.
    return undefined
  }
}

/** The fetch that begins at this offset reports a failure. */
function extentFromBucket(log: ReadableLog, offset: number): Promise<ExtentLocation | undefined> {
  return log.handle.findByOffset(offset, OWN_REPLICA).catch(() => undefined)
}
