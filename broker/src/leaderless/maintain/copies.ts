/**
 * Reads the runs of a job into memory.
 *
 * Invariants
 *  1. Each copied batch is verified, because its source is deleted afterwards.
 *  2. An extent that cannot be read is in no copy. The extents on each side of it form runs.
 */
import { type Extent, MetastoreError } from 'waymark'
import { copyBytes } from 'waymark/internal'
import { inTurns, type Walk } from '../../base/in-slices.ts'
import { TURNS } from '../../base/turns.ts'
import { bridging, type JoinedRange } from '../../log/read/joined-ranges.ts'
import { adopt, BufferPool, hold, LEASED_BYTES_MIN, release } from '../../memory/buffer-pool.ts'
import { BATCH_HEADER_BYTES, batchBytesAt, RecordBatch } from '../../protocol/record-batch.ts'
import { MIB } from '../parts.ts'
import { assignOffsets, corrupt, sliceOf } from '../stored-batches.ts'
import { InFlight } from './in-flight.ts'
import { bytesOfRun, type Job } from './jobs.ts'
import type { Round, Rule } from './round.ts'
import { bytesOf, type MaintainedLog, type Run, splitUnless } from './runs.ts'

export const GET_BYTES_AT_ONCE: number = 16 * MIB
const GETS_AT_ONCE = 64
/** To save GETs, a job reads up to this many times the bytes that it needs. */
const READ_RATIO = 4
/** After so many failed reads, a log waits for the next round. */
const OUTAGES_MAX = 100

/** A run with its batches from the log's start on. It holds these bytes (buffer-pool.ts). */
export interface Copy extends Run {
  readonly bytes: Buffer
}

/** An old extent, and its place in the buffer of its run. */
interface Part {
  readonly extent: Extent
  readonly rank: number
  readonly log: MaintainedLog
  readonly runIndex: number
  readonly at: number
  isCopied: boolean
}

/** It keeps up to 96 MiB of spares for the next round, unless the log has little memory. */
export function newJobBuffers({ isShared }: BufferPool): BufferPool {
  return new BufferPool(isShared ? 1024 * MIB : 0, { idleMs: 90_000 })
}

export class JobReader {
  readonly #round: Round
  readonly #rule: Rule

  constructor(round: Round, rule: Rule) {
    this.#round = round
    this.#rule = rule
  }

  /** @param room resolves when the copies may take memory. The first GETs do not wait for it */
  async read(job: Job, room: Promise<void>): Promise<Copy[]> {
    const parts = await inTurns(partsOf(job))
    const ranges = await inTurns(bridging(parts.flat(), READ_RATIO))
    const allocated = room.then(() => job.map(run => this.#bufferOf(bytesOfRun(run))))
    const gets = new InFlight(GET_BYTES_AT_ONCE)
    for (const range of ranges) {
      const sizeBytes = Math.max(range.sizeBytes, GET_BYTES_AT_ONCE / GETS_AT_ONCE)
      await gets.roomFor(sizeBytes)
      if (range.parts.every(({ log }) => log.hasFailed)) continue
      const reading = this.#readRange(range, allocated)
      gets.add(
        sizeBytes,
        reading.catch(error => this.#onUnread(range.parts, error, !isLost(error))),
      )
    }
    await gets.drained()
    return (await allocated).flatMap((buffer, i) => this.#copiesIn(buffer, parts[i]))
  }

  async #readRange(range: JoinedRange<Part>, allocated: Promise<Buffer[]>): Promise<void> {
    const { cache, closing, observer } = this.#round.parts
    closing.throwIfAborted()
    const piece = cache.find(range)
    const cached = piece?.bytes?.subarray(range.position - piece.position)
    if (cached === undefined) observer.counts.bucketRequests.upkeep++
    else hold(cached)
    if (piece !== undefined) cache.done(piece)
    const bytes = cached ?? (await this.#get(range))
    observer.counts.upkeep[this.#rule].readBytes += range.sizeBytes
    const buffers = await allocated
    for (const part of range.parts) {
      if (!TURNS.hasTime()) await TURNS.later()
      const at = part.extent.position - range.position
      try {
        take(part, bytes.subarray(at, at + part.extent.sizeBytes), buffers[part.runIndex])
      } catch (error) {
        if (piece !== undefined) cache.remove(piece)
        this.#onUnread([part], error, false)
      }
    }
    release(bytes)
  }

  #bufferOf(sizeBytes: number): Buffer {
    if (this.#isLeased(sizeBytes)) return this.#round.parts.jobBuffers.lease(sizeBytes)
    const buffer = Buffer.allocUnsafe(sizeBytes)
    adopt(buffer)
    return buffer
  }

  /** The caller holds the result. After a failure the store may still write, so it stays held. */
  async #get(range: JoinedRange<Part>): Promise<Buffer> {
    const { cache, closing, jobBuffers } = this.#round.parts
    const into = this.#isLeased(range.sizeBytes) ? jobBuffers.lease(range.sizeBytes) : undefined
    const bytes = await cache.readLast(range, closing, into)
    adopt(bytes)
    return bytes
  }

  /** Only shared memory saves a copy on its way to and from the I/O threads. */
  #isLeased(sizeBytes: number): boolean {
    return this.#round.parts.jobBuffers.isShared && sizeBytes >= LEASED_BYTES_MIN
  }

  #onUnread(parts: readonly Part[], error: unknown, isOutage: boolean): void {
    for (const { log, extent } of parts) {
      log.unread ??= new Set()
      log.unread.add(extent.baseOffset)
      if (isOutage && ++log.outageCount >= OUTAGES_MAX) log.hasFailed = true
    }
    this.#round.onError(this.#rule, error, { objectId: parts[0].extent.objectId })
  }

  #copiesIn(buffer: Buffer, parts: readonly Part[]): Copy[] {
    const copies: Copy[] = []
    for (const some of splitUnless(parts, (next, [first]) => next.isCopied === first.isCopied)) {
      const [{ log, at, isCopied }] = some
      const isLeftAlone = some.length === 1 && parts.length > 1 && this.#rule !== 'repack'
      if (!isCopied || isLeftAlone) continue
      const extents = some.map(({ extent }) => extent)
      const bytes = fromStart(buffer.subarray(at, at + bytesOf(extents)), log.startOffset)
      hold(bytes)
      copies.push({ log, extents, bytes })
    }
    release(buffer)
    return copies
  }
}

function* partsOf(job: Job): Walk<Part[][]> {
  const parts: Part[][] = []
  for (const [runIndex, { log, extents }] of job.entries()) {
    let end = 0
    parts[runIndex] = extents.map(extent => {
      end += extent.sizeBytes
      return { extent, rank: 0, log, runIndex, at: end - extent.sizeBytes, isCopied: false }
    })
    yield extents.length
  }
  return parts
}

/** Copies an extent into its run, and verifies it there. @throws KafkaError */
function take(part: Part, bytes: Buffer, buffer: Buffer): void {
  const { extent, at } = part
  copyBytes(bytes, buffer, at)
  if (!assignOffsets(extent, buffer.subarray(at, at + extent.sizeBytes))) throw corrupt(extent)
  part.isCopied = true
}

/**
 * Drops the deleted batches, in place. The store lets a new extent begin inside an old one only
 * below the log's start, so the last deleted batch stays as a header without records.
 */
function fromStart(batches: Buffer, startOffset: number): Buffer {
  const kept = sliceOf(batches, startOffset - 1)
  const { lastOffset, offsetCount, maxTimestamp: timestamp } = new RecordBatch(kept)
  if (lastOffset >= startOffset) return kept
  const rest = kept.subarray(batchBytesAt(kept, 0) - BATCH_HEADER_BYTES)
  kept.copy(rest, 0, 0, BATCH_HEADER_BYTES)
  const header = new RecordBatch(rest.subarray(0, BATCH_HEADER_BYTES))
  header.setRecords({ count: 0, lastDelta: offsetCount - 1, codec: 0, timestamp })
  return rest
}

function isLost(error: unknown): boolean {
  return error instanceof MetastoreError && error.code === 'OUT_OF_RANGE'
}
