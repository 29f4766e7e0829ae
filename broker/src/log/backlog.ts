/** The extents of one partition that a fetch reads from the bucket, in their order. */
import type { ExtentLocation } from 'waymark'
import type { KafkaError } from '../protocol/errors.ts'
import { inOwnMemory } from '../protocol/own-memory.ts'
import type { ExtentReader } from './extent-reader.ts'
import type { Piece, PieceCache } from './piece-cache.ts'
import type { ReadableLog } from './readable-log.ts'
import { cutBatches, offsetAfter, type Run } from './stored-batches.ts'

export interface PlannedExtent {
  readonly extent: ExtentLocation
  /** undefined: it is not in the cache, and no read of it has begun. */
  piece: Piece | undefined
}

export interface PlanLimits {
  readonly sizeBytes: number
  readonly extents: number
  /** The most extents that are not in the cache. */
  readonly missing: number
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
  readonly #reader: ExtentReader
  /** Set by loadFirst(). */
  #first: Run | KafkaError | undefined

  constructor(log: ReadableLog, offset: number, reader: ExtentReader) {
    this.log = log
    this.offset = offset
    this.nextOffset = offset
    this.#reader = reader
  }

  /**
   * Lists extents until a limit or the tail is reached. Never rejects.
   * @param first the extent of `offset`, if the caller has looked it up
   */
  async plan(pieces: PieceCache, limits: PlanLimits, first?: ExtentLocation): Promise<void> {
    const { log, planned } = this
    let missing = 0
    for (let offset = this.offset, extent = first; ; extent = undefined) {
      if (extent === undefined && offset >= (log.tail.baseOffset ?? log.committed)) return
      extent ??= extentInMemory(log, offset) ?? (await extentFromBucket(log, offset))
      if (extent === undefined || extent.baseOffset > offset) return
      const piece = pieces.find(extent)
      planned.push({ extent, piece })
      if (piece === undefined) missing++
      const { baseOffset, lastOffset, sizeBytes } = extent
      this.plannedBytes += (sizeBytes * (lastOffset + 1 - offset)) / (lastOffset + 1 - baseOffset)
      const isLong = planned.length >= limits.extents || missing >= limits.missing
      if (isLong || this.plannedBytes >= limits.sizeBytes) return
      offset = lastOffset + 1
    }
  }

  /** Waits for the first extent, if its read has begun. read() throws a failure. */
  async loadFirst(): Promise<void> {
    const [first] = this.planned
    if (first?.piece === undefined) return
    try {
      this.#first = await this.#reader.load(this.log, first.extent, this.offset, first.piece)
    } catch (error) {
      this.#first = error as KafkaError
    }
  }

  /**
   * Whole batches from the one with `offset` on, as far as they are in memory. A later extent that
   * has failed ends them: it is the first of the next fetch, which reports it.
   * @param sizeBytesMax of all together
   * @param atLeastOne the first batch comes whatever its size
   * @returns undefined: the fetch had no room to read any
   * @throws KafkaError KAFKA_STORAGE_ERROR
   */
  read(sizeBytesMax: number, atLeastOne: boolean): Uint8Array[] | undefined {
    if (this.#first instanceof Error) throw this.#first
    let run = this.#first
    if (run === undefined) return undefined
    const found: Uint8Array[] = []
    for (let i = 1; run !== undefined; run = this.#runAt(i++)) {
      const left = sizeBytesMax - this.servedBytes
      const { batches, isEnd } = cutBatches(run.bytes, this.nextOffset, left, atLeastOne && i === 1)
      if (batches.length === 0) break
      // An answer that waits for a slow client may outlive the piece.
      found.push(inOwnMemory(batches))
      this.servedBytes += batches.length
      this.nextOffset = isEnd ? run.lastOffset + 1 : offsetAfter(batches)
      if (!isEnd) break
      const tail = this.log.tail.read(this.nextOffset, left - batches.length, false)
      if (tail !== undefined) return found.concat(tail)
    }
    return found
  }

  /** undefined also after a damaged extent, of which only a part was served. */
  #runAt(index: number): Run | undefined {
    const { extent, piece } = this.planned[index] ?? {}
    if (piece === undefined || extent.baseOffset !== this.nextOffset) return undefined
    return this.#reader.runOf(piece, extent)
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
  return log.handle.findByOffset(offset).catch(() => undefined)
}
