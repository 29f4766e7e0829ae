/** Puts a large tail object, whose rows an I/O thread reads from the log. */
import { TAIL_FRAME_BYTES_MAX } from '../../codec/bucket/tail.ts'
import { ByteReader } from '../../codec/bytes.ts'
import { lastSequenceOf, readBatchHeader } from '../../codec/row-batch.ts'
import type { LogTail, LogTailTask } from '../../shared/bucket/io-tasks.ts'
import type { ObjectStore } from '../../shared/bucket/object-store.ts'
import { putBatches } from '../../shared/bucket/put-tail.ts'
import { keepMemory, takeMemory } from '../../shared/memory/kept-memory.ts'
import { readLogRows } from './read-log-rows.ts'

/**
 * As putTail(), with batches from the files of the log.
 * @returns null, and puts nothing, when those files do not have the batches right after `after`
 */
export async function putLogTail(
  bucket: ObjectStore,
  task: LogTailTask,
  deadlineMs: number,
): Promise<LogTail | null> {
  const { rows, shard, epoch } = task
  const logBytes = rows.places.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  // One memory holds the object, and behind it the log's records. A batch takes less room in the
  // object than in its record.
  const objectBytesMax = logBytes + TAIL_FRAME_BYTES_MAX
  const memory = takeMemory(objectBytesMax + logBytes)
  const batches = readLogRows(rows, memory.subarray(objectBytesMax))
  if (batches === null || batches.length === 0) return null
  const { first } = readBatchHeader(new ByteReader(batches[0], 'entry of rows'))
  if (first !== rows.after + 1) return null
  const last = lastSequenceOf(batches[batches.length - 1])
  const content = { shard, epoch, first, last, batches }
  const room = memory.subarray(0, objectBytesMax)
  const sizeBytes = await putBatches(bucket, task, content, { deadlineMs }, room)
  keepMemory(memory.buffer)
  return { last, sizeBytes }
}
