/** Appends batches to a partition of a restored cluster. Nothing else may write to its log. */
import type { Metastore, NewRecords, Partition } from 'waymark'
import { clock } from 'waymark/internal'
import { inParts, roomOfBytes } from '../base/write-room.ts'
import { decodeProducer, PRODUCER_ROWS, rowsAfter } from '../log/producers/producers.ts'
import { OPEN_KEY, TRANSACTION_ROWS } from '../log/producers/transaction-rows.ts'
import { readProducers } from '../log/state/partition-producers.ts'
import { PartitionTransactions } from '../log/state/partition-transactions.ts'
import { EXTENT_ROOM, OBJECT_ROOM, producerRoomOf, TERM_ROOM } from '../log/upload/commit-room.ts'
import { termsOf } from '../log/upload/extent-owner.ts'
import { Extent, ObjectBody, type Placed } from '../log/upload/object-body.ts'
import type { AddRequest } from '../log/upload/sealed-object.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import { unfenced } from '../topics/writes.ts'

const OBJECT_BYTES = 8 * 1024 * 1024

/** The batches have their offsets. They become as many objects as their bytes and rows need. */
export async function appendBatches(
  store: Metastore,
  handle: Partition,
  batches: readonly RecordBatch[],
): Promise<void> {
  for (let left = batches; left.length > 0; ) {
    const openRow = await handle.records(TRANSACTION_ROWS).get(OPEN_KEY)
    const room = store.writeRoomMax - OBJECT_ROOM - EXTENT_ROOM - roomOfBytes(openRow?.length ?? 0)
    const [fitting] = inParts(left, room, batch => TERM_ROOM + producerRoomOf(batch))
    const [part] = inParts(fitting, OBJECT_BYTES, ({ bytes }) => bytes.length)
    const extent = new Extent({ handle }, part[0].baseOffset)
    for (const batch of part) extent.add(batch)
    const terms = [{ topicPartition: handle, terms: termsOf(part) }]
    await addObject(store, [extent], { terms, records: await producerRowsOf(handle, part) })
    left = left.slice(part.length)
  }
}

/** Uploads extents of one shard as an object, and commits it with these rows. */
export async function addObject(
  store: Metastore,
  extents: Extent<Placed>[],
  rows: Omit<AddRequest, 'objects'>,
): Promise<void> {
  const body = new ObjectBody(extents)
  const { footerPosition, sizeBytes } = body
  const [objectId] = await extents[0].log.handle.preregisterObjects(1, { overload: 'wait' })
  await body.lend(pieces => store.objects.put(objectId, pieces, { overload: 'wait' }))
  const objects = [{ objectId, footerPosition, sizeBytes, extents }]
  await unfenced.addRestoredObjects(store, { objects, ...rows })
}

/** The rows of these batches' producers and transactions, as a commit in the source writes them. */
export async function producerRowsOf(
  handle: Partition,
  batches: readonly RecordBatch[],
): Promise<NewRecords[]> {
  const rows = await readProducers(handle, batches)
  if (rows.size === 0) return []
  const operations = rowsAfter(batches, id => decodeProducer(rows.get(id)), clock.wallMs())
  const openRow = await handle.records(TRANSACTION_ROWS).get(OPEN_KEY)
  return [
    { topicPartition: handle, kind: PRODUCER_ROWS, operations },
    ...new PartitionTransactions(handle, openRow).rowsWith(batches),
  ]
}
