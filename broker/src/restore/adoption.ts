/**
 * Commits in a restored cluster what its source had uploaded, and may have acknowledged, after its
 * last shipment. The objects of one run cannot contradict each other (log/shard-log.ts), so each
 * extent that continues its partition is right.
 */
import { type Metastore, MetastoreError, type NewRecords, type Partition } from 'waymark'
import { clock } from 'waymark/internal'
import { offsetsOf } from '../log/logs.ts'
import { readProducers } from '../log/partition-producers.ts'
import { PartitionTransactions } from '../log/partition-transactions.ts'
import { decodeProducer, PRODUCER_ROWS, rowsAfter } from '../log/producers.ts'
import { OPEN_KEY, TRANSACTION_ROWS } from '../log/transaction-rows.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import type { BrokerRestoreReport } from './report.ts'
import { type FoundExtent, type FoundObject, objectsOfRun } from './run-objects.ts'

/** The topics that exist, by their ids. */
export type LiveTopics = ReadonlyMap<string, { readonly name: string; readonly partitions: number }>

export interface AdoptionOptions {
  readonly store: Metastore
  readonly topics: LiveTopics
  /** Is added to. */
  readonly report: Pick<BrokerRestoreReport, 'adopted' | 'leftOut' | 'damaged'>
  /** The restored cluster has collected garbage, or may have: ids may have expired since. */
  readonly isLate: boolean
  /** A damaged object is passed over. */
  readonly isPartial: boolean
}

/**
 * @param objectIds of the shard's row `run`
 * @returns false when records may be missing that were acknowledged
 * @throws MetastoreError CORRUPTION for a damaged object, unless `isPartial`
 */
export async function adoptRun(
  options: AdoptionOptions,
  shard: number,
  objectIds: readonly string[],
): Promise<boolean> {
  const { store, report, isLate, isPartial } = options
  let isWhole = true
  for await (const object of objectsOfRun(store, shard, objectIds, isLate)) {
    if ('damage' in object) {
      if (!isPartial) throw damaged(object.objectId, object.damage, shard)
      report.damaged.push(object.objectId)
      isWhole = false
    } else if (!(await adopt(options, object))) isWhole = false
  }
  return isWhole
}

/** @returns false when the object continues a partition, and its id has expired */
async function adopt(options: AdoptionOptions, object: FoundObject): Promise<boolean> {
  const { store, report } = options
  const extents = await fittingExtents(options, object)
  if (extents.length === 0) return true
  const terms = extents.map(({ topicPartition, terms }) => ({ topicPartition, terms }))
  const rows = extents.map(extent => producerRowsOf(handleOf(store, extent), extent.headers))
  const records = (await Promise.all(rows)).flat()
  try {
    await store.addObjects(
      { objects: [{ ...object, extents }], terms, records },
      { skipRefused: true, onMisaligned: 'reject', overload: 'wait' },
    )
  } catch (error) {
    if (options.isLate && error instanceof MetastoreError && error.code === 'CONFLICT') return false
    throw error
  }
  report.adopted.objects++
  for (const { baseOffset, lastOffset, sizeBytes } of extents) {
    report.adopted.records += lastOffset - baseOffset + 1
    report.adopted.bytes += sizeBytes
  }
  return true
}

/** The extents that begin where their partition ends. Reports those that begin later. */
async function fittingExtents(
  { store, topics, report }: AdoptionOptions,
  { objectId, extents }: FoundObject,
): Promise<FoundExtent[]> {
  const fits = await Promise.all(
    extents.map(async extent => {
      const { topicPartition, baseOffset, lastOffset } = extent
      const { topicId, partition } = topicPartition
      const topic = topics.get(topicId)
      if (topic === undefined || partition >= topic.partitions) return false
      const { nextOffset } = await offsetsOf(handleOf(store, extent))
      if (baseOffset > nextOffset) {
        report.leftOut.push({ topic: topic.name, partition, baseOffset, lastOffset, objectId })
      }
      return baseOffset === nextOffset
    }),
  )
  return extents.filter((_, i) => fits[i])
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

function handleOf(store: Metastore, { topicPartition }: FoundExtent): Partition {
  return store.partition(topicPartition.topicId, topicPartition.partition)
}

function damaged(objectId: string, damage: string, shard: number): MetastoreError {
  const file = `object/${objectId}`
  const message =
    `${file} may have acknowledged records, and cannot be read: ${damage}. Put a good copy there ` +
    'if you have one. Then start the broker on the new dataDir: it finishes the restore, with ' +
    'gaps if the object is still damaged'
  return new MetastoreError('CORRUPTION', message, { details: { file, shard } })
}
