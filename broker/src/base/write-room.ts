/**
 * One write to a shard must fit into an empty memtable, or it fails each time it is tried. So code
 * that writes any number of rows adds up their *room*, and splits the write or refuses its cause.
 * Every store has room for 8 MiB.
 */
import type { Metastore, RecordBatchOperation } from 'waymark'
import { roomForRows, roomOfWrite } from 'waymark/internal'

/** Before the key of a row: its type, its partition, and its kind, of at most 15 bytes here. */
const PREFIX_BYTES = 37

/** The room of one row. @param sizeBytes the size of its key and value */
export function roomOfRow(sizeBytes: number): number {
  return roomForRows(1, PREFIX_BYTES + sizeBytes)
}

export function roomOf(operation: RecordBatchOperation): number {
  const valueBytes = operation.type === 'put' ? operation.value.length : 0
  return roomOfRow(Buffer.byteLength(operation.key) + valueBytes)
}

/** The items in their order, in parts whose costs add up to at most `limit`, or of one item. */
export function inParts<T>(items: Iterable<T>, limit: number, costOf: (item: T) => number): T[][] {
  const parts: T[][] = []
  let left = -1
  for (const item of items) {
    const cost = costOf(item)
    if (cost > left) {
      parts.push([])
      left = limit
    }
    parts[parts.length - 1].push(item)
    left -= cost
  }
  return parts
}

/** The operations in their order, in parts that each fit one write. */
export function inWrites(
  store: Metastore,
  operations: readonly RecordBatchOperation[],
): RecordBatchOperation[][] {
  return inParts(operations, roomOfWrite(store), roomOf)
}
