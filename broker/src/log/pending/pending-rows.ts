/**
 * The rows of a log-acknowledged partition (docs/inside/broker.md): its batches that no extent has
 * yet.
 *
 *   key                                  value
 *   end                                  u8 version | i64 offset after the last batch, or -1
 *   batch/ | u64 base offset | u16 part  at most 512 KiB of the batch
 */
import type { Partition, RecordBatchOperation } from 'waymark'
import { unknownVersion } from 'waymark/internal'
import { roomOfBytes, roomOfRow } from '../../base/write-room.ts'
import { batchBytesAt, putInt64, RecordBatch } from '../../protocol/record-batch.ts'
import type { Rows } from '../../topics/writes.ts'
import { localRow } from '../producers/local-rows.ts'

export const PENDING_ROWS = 'pending'
export const END_KEY = 'end'
/** The `end` of a partition that is entering: the bucket may not have the row yet. */
export const ENTERING = -1
/** A range of keys with all rows of batches. */
export const BATCH_KEYS = { gte: 'batch/', lt: 'batch0' } as const

const VERSION = 1
const PART_BYTES = 512 * 1024
const OFFSET_AT = BATCH_KEYS.gte.length
const PART_AT = OFFSET_AT + 8
const KEY_ROOM = roomOfRow(PART_AT + 2)
export const END_ROOM: number = roomOfRow(END_KEY.length + 9)

export function encodeEnd(end: number): Buffer {
  const row = Buffer.allocUnsafe(9)
  row[0] = VERSION
  putInt64(row, 1, end)
  return row
}

/** @throws NEWER_FORMAT for a row of a later release */
export function decodeEnd(row: Uint8Array): number {
  if (row[0] !== VERSION) throw unknownVersion('pending row', row[0], VERSION)
  return Number(Buffer.from(row).readBigInt64BE(1))
}

function batchKey(baseOffset: number, part: number): Buffer {
  const key = Buffer.allocUnsafe(PART_AT + 2)
  key.write(BATCH_KEYS.gte, 'latin1')
  putInt64(key, OFFSET_AT, baseOffset)
  key.writeUInt16BE(part, PART_AT)
  return key
}

/** The range of keys with the rows of all batches that begin in [from, to). */
export function keysBetween(from: number, to: number): { gte: Buffer; lt: Buffer } {
  return { gte: batchKey(from, 0), lt: batchKey(to, 0) }
}

/** The operations that write the rows of these batches, or delete them. */
export function batchRows(
  type: 'put' | 'delete',
  batches: readonly RecordBatch[],
): RecordBatchOperation[] {
  const operations: RecordBatchOperation[] = []
  for (const { baseOffset, bytes } of batches) {
    for (let at = 0; at < bytes.length; at += PART_BYTES) {
      const key = batchKey(baseOffset, at / PART_BYTES)
      if (type === 'delete') operations.push({ type, key })
      else operations.push({ type, key, value: bytes.subarray(at, at + PART_BYTES) })
    }
  }
  return operations
}

/** The room (write-room.ts) of the operations that batchRows() has for one batch. */
export function batchRoomOf(type: 'put' | 'delete', { bytes: { length } }: RecordBatch): number {
  return Math.ceil(length / PART_BYTES) * KEY_ROOM + (type === 'put' ? roomOfBytes(length) : 0)
}

/** The whole batches that follow `nextOffset` without a hole, each in memory of its own. */
export async function readBatches(handle: Partition, nextOffset: number): Promise<RecordBatch[]> {
  const batches: RecordBatch[] = []
  const range = { gte: batchKey(nextOffset, 0), lt: BATCH_KEYS.lt }
  let [offset, part] = [nextOffset, 0]
  let bytes = Buffer.alloc(0)
  for await (const { key, value } of handle.records(PENDING_ROWS).scan(range)) {
    if (!batchKey(offset, part).equals(key)) break
    const piece = Buffer.from(value.buffer, value.byteOffset, value.length)
    if (part === 0) bytes = Buffer.allocUnsafeSlow(batchBytesAt(piece, 0))
    piece.copy(bytes, PART_BYTES * part++)
    if (PART_BYTES * part < bytes.length) continue
    const batch = new RecordBatch(bytes)
    batches.push(batch)
    offset = batch.lastOffset + 1
    part = 0
  }
  return batches
}

/**
 * The batches that a leader has to settle; undefined: the partition is not log-acknowledged.
 * @param nextOffset as a read at the leader has just found it
 * @param isQuiet this broker has no write of these rows under way, so its replica is current
 * @throws MetastoreError; Error when the rows do not continue the log
 */
export async function readPending(
  handle: Partition,
  nextOffset: number,
  isQuiet: boolean,
): Promise<RecordBatch[] | undefined> {
  const rows: Rows = handle.records(PENDING_ROWS)
  const row = await (isQuiet ? localRow(rows, END_KEY) : rows.get(END_KEY))
  const end = row === undefined ? ENTERING : decodeEnd(row)
  if (end === ENTERING) return undefined
  const batches = end > nextOffset ? await readBatches(handle, nextOffset) : []
  const found = (batches.at(-1)?.lastOffset ?? nextOffset - 1) + 1
  if (found === end) return batches
  throw new Error(`the pending rows of the partition end at ${found}, and should at ${end}`)
}
