/**
 * The log-acknowledged partitions of a restored shard. Their batches that the bucket has as rows
 * become extents. Later ones may be lost, so each of these partitions then needs a gap.
 */
import type { Metastore, Partition } from 'waymark'
import { inParallel } from 'waymark/internal'
import { termsOf } from '../log/batch-writer.ts'
import { offsetsOf } from '../log/logs.ts'
import { Extent, ObjectBody, type Placed } from '../log/object-body.ts'
import { BATCH_KEYS, END_KEY, PENDING_ROWS, readBatches } from '../log/pending-rows.ts'
import { whenRoom } from '../log/uploads.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import { producerRowsOf } from './adoption.ts'
import type { BrokerRestoreReport } from './report.ts'

const PARTITIONS_AT_ONCE = 32
const OBJECT_BYTES = 8 * 1024 * 1024
const DELETIONS_MAX = 10_000

/**
 * Settles the pending batches of these partitions of one shard, after its run was adopted.
 * @returns the partitions that were log-acknowledged
 */
export async function settlePending(
  store: Metastore,
  partitions: readonly Partition[],
  adopted: BrokerRestoreReport['adopted'],
): Promise<Partition[]> {
  const found = await inParallel(partitions, PARTITIONS_AT_ONCE, async handle => {
    if ((await handle.records(PENDING_ROWS).get(END_KEY)) === undefined) return []
    const batches = await readBatches(handle, (await offsetsOf(handle)).nextOffset)
    for (const part of partsOf(batches)) {
      const { baseOffset, lastOffset, sizeBytes } = await appendExtent(store, handle, part)
      adopted.records += lastOffset - baseOffset + 1
      adopted.bytes += sizeBytes
    }
    return [handle]
  })
  return found.flat()
}

function* partsOf(batches: readonly RecordBatch[]): Generator<RecordBatch[]> {
  let [from, sizeBytes] = [0, 0]
  for (const [i, { bytes }] of batches.entries()) {
    sizeBytes += bytes.length
    if (sizeBytes < OBJECT_BYTES && i < batches.length - 1) continue
    yield batches.slice(from, i + 1)
    from = i + 1
    sizeBytes = 0
  }
}

/** Appends batches that have their offsets, with their rows. Nothing else may write to the log. */
export async function appendExtent(
  store: Metastore,
  handle: Partition,
  batches: readonly RecordBatch[],
): Promise<Extent<Placed>> {
  const extent = new Extent({ handle }, batches[0].baseOffset)
  for (const batch of batches) extent.add(batch)
  const { pieces, footerPosition, sizeBytes } = new ObjectBody([extent])
  const [objectId] = await handle.preregisterObjects(1, { overload: 'wait' })
  await whenRoom(() => store.objects.put(objectId, pieces))
  await store.addObjects(
    {
      objects: [{ objectId, footerPosition, sizeBytes, extents: [extent] }],
      terms: [{ topicPartition: handle, terms: termsOf(batches) }],
      records: await producerRowsOf(handle, batches),
    },
    { skipRefused: true, onMisaligned: 'reject', overload: 'wait' },
  )
  return extent
}

/** Call it when the partitions have their gaps. The row `end` goes last, for a second attempt. */
export async function deletePending(partitions: readonly Partition[]): Promise<void> {
  await inParallel(partitions, PARTITIONS_AT_ONCE, async handle => {
    const rows = handle.records(PENDING_ROWS)
    const deletions: { type: 'delete'; key: Uint8Array | string }[] = []
    const flush = (): Promise<void> => rows.batch(deletions.splice(0), { overload: 'wait' })
    for await (const { key } of rows.scan(BATCH_KEYS)) {
      if (deletions.push({ type: 'delete', key: Buffer.from(key) }) === DELETIONS_MAX) await flush()
    }
    deletions.push({ type: 'delete', key: END_KEY })
    await flush()
  })
}
