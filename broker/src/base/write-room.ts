/**
 * One write to a shard must fit into an empty memtable, or it fails each time it is tried. So code
 * that writes any number of rows adds up their *room*, and splits the write or refuses its cause.
 * Every store has room for 8 MiB.
 */
import { type Metastore, type RecordBatchOperation, roomOf as roomOfParts } from 'waymark'

/** A row without key and value. The broker's kinds of rows have at most 15 bytes. */
const ROW_ROOM = roomOfParts({ records: 1, recordBytes: 15 })
const BYTE_ROOM = roomOfParts({ recordBytes: 1 })

/** The room of further bytes in a row. */
export function roomOfBytes(sizeBytes: number): number {
  return BYTE_ROOM * sizeBytes
}

/** The room of one row. @param sizeBytes the size of its key and value */
export function roomOfRow(sizeBytes: number): number {
  return ROW_ROOM + roomOfBytes(sizeBytes)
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
  return inParts(operations, store.writeRoomMax, roomOf)
}
