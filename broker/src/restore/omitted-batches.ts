/**
 * Finds the batches that a restored state has acknowledged, and whose rows the source has left out
 * of its tables because an object had them by then (log/pending/transient-batches.ts). Adoption
 * does that for the newest state; this is for an earlier one, and for ids that have expired.
 *
 * Only batches below the row `end` are taken. Their offsets were final in this state, and the row
 * `run` is no older than their partition's `end`, so no object of the run contradicts them.
 */
import type { Metastore, Partition, TopicPartition } from 'waymark'
import { offsetsOf } from '../log/logs.ts'
import { decodeEnd, END_KEY, PENDING_ROWS, readBatches } from '../log/pending/pending-rows.ts'
import { batchesOf, isWhole } from '../log/producers/stored-batches.ts'
import { appendBatches } from './appending.ts'
import type { BrokerRestoreReport } from './report.ts'
import { type FoundExtent, inheritedRun, objectsOfRun } from './run-objects.ts'

/** A partition whose extents and rows do not reach its `end`. */
interface Hole {
  readonly handle: Partition
  readonly end: number
}

/** Appends such batches to these log-acknowledged partitions of one shard. */
export async function appendOmitted(
  store: Metastore,
  partitions: readonly Partition[],
  adopted: BrokerRestoreReport['adopted'],
): Promise<void> {
  const holes = new Map<string, Hole>()
  for (const handle of partitions) {
    const row = await handle.records(PENDING_ROWS).get(END_KEY)
    const hole = row && { handle, end: decodeEnd(row) }
    if (hole !== undefined && (await isOpen(hole))) holes.set(nameOf(handle), hole)
  }
  if (holes.size === 0) return
  const [{ shard }] = partitions
  const run = await inheritedRun(store, shard, await store.sourceOf(shard))
  if (run === undefined) return
  for await (const object of objectsOfRun(store, shard, run.objectIds, true)) {
    // The partitions of a damaged object keep their holes, which their gaps then cover.
    if ('damage' in object) continue
    for (const extent of object.extents) {
      const name = nameOf(extent.topicPartition)
      const hole = holes.get(name)
      if (hole === undefined) continue
      const goesOn = await fill(store, hole, object.objectId, extent, adopted)
      if (!goesOn || !(await isOpen(hole))) holes.delete(name)
    }
    if (holes.size === 0) return
  }
}

async function isOpen({ handle, end }: Hole): Promise<boolean> {
  const { nextOffset } = await offsetsOf(handle)
  if (nextOffset >= end) return false
  const last = (await readBatches(handle, nextOffset)).at(-1)
  return last === undefined || last.lastOffset + 1 < end
}

/** @returns false when no later extent can continue the partition */
async function fill(
  store: Metastore,
  { handle, end }: Hole,
  objectId: string,
  extent: FoundExtent,
  adopted: BrokerRestoreReport['adopted'],
): Promise<boolean> {
  const { nextOffset } = await offsetsOf(handle)
  if (extent.lastOffset < nextOffset) return true
  const range = { position: extent.position, sizeBytes: extent.sizeBytes }
  const { buffer, byteOffset } = await store.objects.get(objectId, range, { overload: 'wait' })
  const bytes = Buffer.from(buffer, byteOffset, extent.sizeBytes)
  if (!isWhole(bytes, extent)) return false
  const batches = [...batchesOf(bytes)].filter(
    ({ baseOffset, lastOffset }) => baseOffset >= nextOffset && lastOffset < end,
  )
  if (batches.at(0)?.baseOffset !== nextOffset) return false
  await appendBatches(store, handle, batches)
  for (const { offsetCount, bytes } of batches) {
    adopted.records += offsetCount
    adopted.bytes += bytes.length
  }
  return true
}

function nameOf({ topicId, partition }: TopicPartition): string {
  return `${topicId}/${partition}`
}
