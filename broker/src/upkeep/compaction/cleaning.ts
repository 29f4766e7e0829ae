/**
 * The second half of a compaction: removes records from extents, in the memory that has them.
 *
 * A batch that loses no record keeps its bytes, and one that loses all disappears. Any other keeps
 * its base offset, leader epoch and producer. It ends with its last record, so that each batch of
 * an answer has a record for the consumer: kafkajs passes other offsets one fetch at a time.
 */
import zlib, { gzipSync } from 'node:zlib'
import type { OffsetRange } from 'waymark'
import { CODEC } from '../../compression/decompress.ts'
import { encodeLz4 } from '../../compression/lz4-encoder.ts'
import { AbortedRange } from '../../log/producers/aborted-range.ts'
import { BATCH_HEADER_BYTES, NO_TIMESTAMP, RecordBatch } from '../../protocol/record-batch.ts'
import { RecordReader } from '../../protocol/record-reader.ts'
import { bufferOf, ObstacleError, type OpenBatch, openBatches } from './checked-batches.ts'
import type { KeyMap } from './key-map.ts'
import type { Cleaned, CleanedExtent, CleanTask, LoadedExtent } from './tasks.ts'

/** A task takes no further extent when gzip has added so many bytes. */
const ADDED_BYTES = 8 * 1024 * 1024

const GZIP_WINDOW_BYTES = 32 * 1024
/** Node has it from 22.15 on. */
const { zstdCompressSync } = zlib as { zstdCompressSync?: (input: Buffer) => Buffer }

/** The records of a batch that stay. */
interface Kept {
  /** Their bytes in the decompressed records: from, to, from, to and so on. */
  readonly spans: number[]
  count: number
  lastDelta: number
  timestamp: number
}

export function clean(task: CleanTask, map: KeyMap): Cleaned {
  try {
    return new Cleaning(task, map).run()
  } catch (error) {
    if (!(error instanceof ObstacleError)) throw error
    return { extents: [], obstacle: error.obstacle }
  }
}

class Cleaning {
  readonly #task: CleanTask
  readonly #map: KeyMap
  readonly #aborted: AbortedRange
  #tombstones: OffsetRange | undefined
  /** The bytes of batches that gzip has made too large for their place. */
  #addedBytes = 0

  constructor(task: CleanTask, map: KeyMap) {
    this.#task = task
    this.#map = map
    this.#aborted = new AbortedRange(task.extents[0].baseOffset, task.bound, task.aborts)
  }

  run(): Cleaned {
    const extents: CleanedExtent[] = []
    for (const extent of this.#task.extents) {
      if (this.#addedBytes < ADDED_BYTES) extents.push(this.#cleanExtent(extent))
    }
    return { extents, tombstones: this.#tombstones }
  }

  #cleanExtent(extent: LoadedExtent): CleanedExtent {
    const bytes = bufferOf(extent.bytes)
    const pieces: Uint8Array[] = []
    let [pieceAt, written, read] = [0, 0, 0]
    let maxTimestamp = 0
    let isChanged = false
    let removedCount = 0
    const keep = (batches: Buffer, timestamp: number): void => {
      maxTimestamp = Math.max(maxTimestamp, timestamp < 0 ? extent.maxTimestamp : timestamp)
      if (written + batches.length <= read) {
        written += batches.copy(bytes, written)
        return
      }
      pieces.push(bytes.subarray(pieceAt, written), batches)
      pieceAt = written
      // One batch always passes, however much it grows.
      if (this.#addedBytes > this.#task.batchBytesMax) {
        throw new ObstacleError(extent.baseOffset, 'its extent grows too much as gzip')
      }
      this.#addedBytes += batches.length
    }
    for (const open of openBatches(extent, this.#task)) {
      const { batch } = open
      read += batch.bytes.length
      const kept = this.#choose(open)
      const isThinned = kept.count < batch.recordCount
      isChanged ||= isThinned
      if (!batch.isControl) removedCount += batch.recordCount - kept.count
      if (kept.count > 0) keep(isThinned ? thin(open, kept) : batch.bytes, kept.timestamp)
    }
    const beyondBound = bytes.subarray(read)
    read = bytes.length
    if (beyondBound.length > 0) keep(beyondBound, NO_TIMESTAMP)
    pieces.push(bytes.subarray(pieceAt, written))
    return {
      pieces: pieces.filter(({ length }) => length > 0),
      maxTimestamp: Math.min(maxTimestamp, Number.MAX_SAFE_INTEGER),
      isChanged,
      removedCount,
    }
  }

  #choose({ batch, records }: OpenBatch): Kept {
    const { baseOffset } = batch
    const isVoid = batch.isControl || this.#aborted.has(batch.producerId, baseOffset)
    const kept: Kept = { spans: [], count: 0, lastDelta: 0, timestamp: NO_TIMESTAMP }
    const reader = new RecordReader(batch, records)
    for (let at = 0; reader.next(); at = reader.end) {
      const offset = baseOffset + reader.offsetDelta
      if (!this.#stays(reader, offset, isVoid)) continue
      if (!reader.hasValue && reader.hasKey) this.#noteTombstone(offset)
      if (kept.spans.at(-1) === at) kept.spans[kept.spans.length - 1] = reader.end
      else kept.spans.push(at, reader.end)
      kept.count++
      kept.lastDelta = reader.offsetDelta
      kept.timestamp = Math.max(kept.timestamp, reader.timestamp)
    }
    if (batch.isLogAppendTime) kept.timestamp = batch.maxTimestamp
    return kept
  }

  /** @param isVoid the record is a marker, or was aborted */
  #stays(record: RecordReader, offset: number, isVoid: boolean): boolean {
    const { bound, lastOffset, removable } = this.#task
    if (offset >= bound || offset === lastOffset) return true
    if (isVoid) return false
    if (!record.hasKey) return true
    if (this.#map.get(record.key) > offset) return false
    return (
      record.hasValue ||
      !removable.some(range => range.baseOffset <= offset && offset <= range.lastOffset)
    )
  }

  #noteTombstone(offset: number): void {
    if (offset < this.#task.dirtyFrom || offset >= this.#task.bound) return
    this.#tombstones ??= { baseOffset: offset, lastOffset: offset }
    this.#tombstones.lastOffset = offset
  }
}

/** The batch with only the records that stay. An uncompressed one is changed where it lies. */
function thin({ batch, records }: OpenBatch, kept: Kept): Buffer {
  const { spans } = kept
  let length = 0
  for (let i = 0; i < spans.length; i += 2) {
    length += records.copy(records, length, spans[i], spans[i + 1])
  }
  let codec: number = CODEC.NONE
  let bytes = batch.bytes.subarray(0, BATCH_HEADER_BYTES + length)
  if (batch.compression !== CODEC.NONE) {
    const packed = compress(records.subarray(0, length), batch)
    codec = packed.codec
    bytes = Buffer.concat([batch.bytes.subarray(0, BATCH_HEADER_BYTES), packed.payload])
  }
  new RecordBatch(bytes).setRecords({ ...kept, codec })
  return bytes
}

/**
 * gzip is the one codec that Node can write in all versions, and that every client reads. But it
 * finds no repetition beyond 32 KiB. A batch that would more than double keeps its codec if it can.
 */
function compress(records: Buffer, before: RecordBatch): { codec: number; payload: Buffer } {
  const payload = gzipSync(records)
  const codec = before.compression
  if (payload.length > 2 * Math.max(before.bytes.length, GZIP_WINDOW_BYTES)) {
    if (codec === CODEC.LZ4) return { codec, payload: encodeLz4(records) }
    if (codec === CODEC.ZSTD && zstdCompressSync)
      return { codec, payload: zstdCompressSync(records) }
  }
  return { codec: CODEC.GZIP, payload }
}
