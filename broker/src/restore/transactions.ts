/**
 * The rows of transactions in a restored cluster. A commit with several effects has them only after
 * the bucket has its row, and its row moves on only after the bucket has all effects. So only the
 * commits that are prepared here may be half done; all else that is open is aborted.
 */
import type { Metastore } from 'waymark'
import { clock, mapConcurrent } from 'waymark/internal'
import { inWrites } from '../base/write-room.ts'
import {
  GROUP_ROWS,
  GROUPS_PARTITIONS,
  GROUPS_TOPIC_ID,
  groupKey,
  groupRow,
  groupRowsOf,
} from '../groups/rows.ts'
import { shardsOf } from '../topics/home.ts'
import { ProducerIds } from '../topics/producer-ids.ts'
import { type Rows, unfenced } from '../topics/writes.ts'
import { newRow, placesOf } from '../transactions/changes.ts'
import { laterOffsets } from '../transactions/holds.ts'
import { writesOf } from '../transactions/ledger.ts'
import {
  ID_KEY,
  noticesOf,
  STATE,
  scanRows,
  shardOfTransaction,
  type TransactionRow,
  transactionRow,
  transactionRowsOf,
} from '../transactions/rows.ts'
import type { PreparedCommit } from './markers.ts'

const WRITES_AT_ONCE = 64
const HOLD_KEYS = { gte: 'hold/', lt: 'hold0' } as const

/** The marker and the partitions of each commit that may be half done. */
export async function preparedCommits(store: Metastore): Promise<PreparedCommit[]> {
  const commits: PreparedCommit[] = []
  for (const shard of shardsOf(store)) {
    for await (const [, row] of scanRows(store, shard, ID_KEY, transactionRow)) {
      if (row.state !== STATE.PrepareCommit) continue
      const { producerId, markerEpoch: producerEpoch, isCommit } = row.ended
      const partitions = placesOf(row.topics)
      commits.push({ producerId, producerEpoch, number: row.number, isCommit, partitions })
    }
  }
  return commits
}

/**
 * Stores the offsets of the prepared commits, and leaves no transaction, notice or hold. Each
 * transactional id gets a new producer id, so every producer of the source is refused.
 * Call it when the markers are written, and the source's producer ids are skipped.
 * @param areWhole by shard. A commit with records in one that is not keeps no offsets, so that its
 *   input is read again
 */
export async function resetTransactions(
  store: Metastore,
  areWhole: readonly boolean[],
): Promise<void> {
  const producerIds = new ProducerIds(store)
  for (const shard of shardsOf(store)) {
    const ids: [id: string, timeoutMs: number][] = []
    for await (const [id, row] of scanRows(store, shard, ID_KEY, transactionRow)) {
      const isWhole = placesOf(row.topics).every(place => areWhole[store.shardOf(place)])
      if (row.state === STATE.PrepareCommit && isWhole) await storeOffsets(store, row)
      ids.push([id, row.timeoutMs])
    }
    await mapConcurrent(ids, WRITES_AT_ONCE, async ([id, timeoutMs]) => {
      const row = newRow(timeoutMs, { now: clock.wallMs(), spareId: await producerIds.take() })
      const coordinator = shardOfTransaction(store, id)
      await unfenced.writeOffline(transactionRowsOf(store, coordinator), writesOf(id, row))
      if (coordinator === shard) return
      // A split has left all ids of a parent in the one child that has its home.
      await unfenced.writeOffline(transactionRowsOf(store, shard), writesOf(id, undefined))
    })
    await deleteAll(noticesOf(store, shard), {})
  }
  await mapConcurrent(Array.from({ length: GROUPS_PARTITIONS }), WRITES_AT_ONCE, (_, partition) =>
    deleteAll(store.partition(GROUPS_TOPIC_ID, partition).records(GROUP_ROWS), HOLD_KEYS),
  )
}

/** The bucket may lack the hold, and the group's own row. */
async function storeOffsets(store: Metastore, { groups }: TransactionRow): Promise<void> {
  for (const { groupId, offsets } of groups) {
    const [rows, key] = [groupRowsOf(store, groupId), groupKey(groupId)]
    const { operations } = await laterOffsets(rows, groupId, offsets)
    if (operations.length === 0) continue
    // The group's row comes first: a second attempt finds no offsets left to store.
    if ((await rows.get(key)) === undefined) {
      const empty = { generation: 0, protocolType: '', protocol: null, leader: null, members: [] }
      const value = groupRow.encode({ ...empty, idleSince: clock.wallMs() })
      operations.unshift({ type: 'put', key, value })
    }
    for (const part of inWrites(store, operations)) await unfenced.writeOffline(rows, part)
  }
}

async function deleteAll(rows: Rows, range: Partial<typeof HOLD_KEYS>): Promise<void> {
  const keys: Uint8Array[] = []
  for await (const { key } of rows.scan(range)) keys.push(key)
  await mapConcurrent(keys, WRITES_AT_ONCE, key =>
    unfenced.writeOffline(rows, [{ type: 'delete', key }]),
  )
}
