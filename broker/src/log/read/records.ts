/**
 * The times of records in stored batches. Brokers of data format 2 stored batches without checking
 * them, so a header may be wrong here, and records may be unreadable.
 */
import { decompress } from '../../compression/decompress.ts'
import { NO_TIMESTAMP, type RecordBatch } from '../../protocol/record-batch.ts'
import { RecordReader } from '../../protocol/record-reader.ts'

/** Batches that have more are not searched. */
const DECOMPRESSED_BYTES_MAX = 100 * 1024 * 1024

export interface FoundRecord {
  readonly offset: number
  /** Milliseconds since the epoch. */
  readonly timestamp: number
}

/**
 * The first record from `minOffset` on that is not older than `time`. If the records cannot be
 * read, it is the first one of the batch: a consumer that begins there misses nothing.
 */
export function findRecord(
  batch: RecordBatch,
  time: number,
  minOffset: number,
): FoundRecord | undefined {
  const { baseOffset, firstTimestamp, maxTimestamp } = batch
  if (batch.lastOffset < minOffset || (maxTimestamp < time && hasTime(batch))) return undefined
  const first = Math.max(baseOffset, minOffset)
  const { isLogAppendTime } = batch
  if (isLogAppendTime && batch.recordCount === batch.offsetCount) {
    return maxTimestamp < time ? undefined : { offset: first, timestamp: maxTimestamp }
  }
  try {
    for (const reader = readerOf(batch); reader.next(); ) {
      const timestamp = isLogAppendTime ? maxTimestamp : reader.timestamp
      const offset = baseOffset + reader.offsetDelta
      if (timestamp >= time && offset >= first) return { offset, timestamp }
    }
    return undefined
  } catch {
    return { offset: first, timestamp: firstTimestamp }
  }
}

/** The greatest timestamp of the records; NO_TIMESTAMP: they have none, or cannot be read. */
export function greatestTimestamp(batch: RecordBatch): number {
  if (hasTime(batch) || batch.isLogAppendTime) return batch.maxTimestamp
  let greatest = NO_TIMESTAMP
  try {
    for (const reader = readerOf(batch); reader.next(); ) {
      greatest = Math.max(greatest, reader.timestamp)
    }
    return greatest
  } catch {
    return NO_TIMESTAMP
  }
}

/** Whether the max timestamp of the header is set, and can be true. */
function hasTime({ firstTimestamp, maxTimestamp }: RecordBatch): boolean {
  return maxTimestamp > 0 && maxTimestamp >= firstTimestamp
}

function readerOf(batch: RecordBatch): RecordReader {
  const records = decompress(batch.compression, batch.payload, DECOMPRESSED_BYTES_MAX)
  return new RecordReader(batch, records)
}
