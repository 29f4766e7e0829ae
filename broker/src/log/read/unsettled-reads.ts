/** Lookups among the committed batches that no extent has yet. The tail has all of them. */
import { RecordBatch } from '../../protocol/record-batch.ts'
import type { ReadableLog } from './readable-log.ts'

/**
 * Take them before the extents are searched: a batch that is settled meanwhile may leave the tail.
 * @param sizeBytesMax the limit of all batches together; the first comes whatever its size
 * @throws KafkaError if the state was dropped
 */
export function unsettledOf(
  log: ReadableLog,
  minOffset: number = log.start,
  sizeBytesMax: number = Number.POSITIVE_INFINITY,
): RecordBatch[] {
  const offset = Math.max(minOffset, log.settled)
  if (offset >= log.committed) return []
  if (log.dropped !== undefined) throw log.dropped
  return (log.tail.read(offset, sizeBytesMax) ?? []).map(bytes => new RecordBatch(bytes as Buffer))
}
