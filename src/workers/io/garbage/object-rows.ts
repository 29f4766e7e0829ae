/** Tells from tables and tails which of the callers' objects a shard has rows for. */
import type { TableDescription } from '../../../codec/bucket/manifest.ts'
import type { Tail } from '../../../codec/bucket/tail.ts'
import { compareBytes } from '../../../codec/bytes.ts'
import { ROW_TYPE } from '../../../codec/keys.ts'
import { RowBatchReader } from '../../../codec/row-batch.ts'
import { formatUuid, UUID_BYTES, uuidBytes } from '../../../codec/uuid.ts'
import type { FetchContext } from '../table-fetch.ts'
import { TableStream } from '../table-stream.ts'

const [FIRST_KEY, END_KEY] = [Uint8Array.of(ROW_TYPE.object), Uint8Array.of(ROW_TYPE.object + 1)]

export function addObjectIds(ids: Set<string>, { batches }: Tail): void {
  const rows = new RowBatchReader()
  for (const batch of batches) {
    for (rows.reset(batch); rows.next(); ) {
      const { keyStart, keyLength } = rows
      if (batch[keyStart] !== ROW_TYPE.object || keyLength !== 1 + UUID_BYTES) continue
      ids.add(formatUuid(batch.subarray(keyStart + 1, keyStart + keyLength)))
    }
  }
}

/** The ids for which no table has a row. @param ids ascending */
export async function unknownTo(
  context: FetchContext,
  tables: readonly TableDescription[],
  ids: readonly string[],
): Promise<readonly string[]> {
  let unknown = ids
  for (const table of tables) {
    if (unknown.length === 0) break
    const isBefore = compareBytes(table.greatestKey, FIRST_KEY) < 0
    if (isBefore || compareBytes(table.smallestKey, END_KEY) >= 0) continue
    unknown = await unknownToOne(context, table, unknown)
  }
  return unknown
}

/** Walks through the ids and the table's rows together. */
async function unknownToOne(
  context: FetchContext,
  table: TableDescription,
  ids: readonly string[],
): Promise<string[]> {
  const key = new Uint8Array(1 + UUID_BYTES)
  key[0] = ROW_TYPE.object
  key.set(uuidBytes(ids[0]), 1)
  const stream = await TableStream.open(context, [table], key)
  try {
    const unknown: string[] = []
    for (const id of ids) {
      key.set(uuidBytes(id), 1)
      if (!(await seekForward(stream, key))) unknown.push(id)
    }
    return unknown
  } finally {
    await stream.close()
  }
}

/** @returns whether the stream has a row of the key; a delete counts, too */
async function seekForward(stream: TableStream, key: Uint8Array): Promise<boolean> {
  const { row } = stream
  while (row.valid) {
    const order = row.compareKey(key)
    if (order >= 0) return order === 0
    row.next()
    if (!row.valid) await stream.nextBlock()
  }
  return false
}
