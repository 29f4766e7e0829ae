/**
 * The rows that tell a partition's readers about transactions (docs/inside/broker.md). They are a
 * function of the partition's batches, and are written together with its extents.
 *
 *   key                           value
 *   open                          u8 version | i64 offset of the last abort, or -1 |
 *                                 (i64 producer id | i64 first offset) for each open transaction
 *   aborted/ | u64 marker offset  u8 version | i64 producer id | i64 first offset |
 *                                 i64 stable offset
 */
import type { RecordBatchOperation } from 'waymark'
import { unknownVersion } from 'waymark/internal'
import { int64At, putInt64, type RecordBatch } from '../../protocol/record-batch.ts'
import type { Abort } from './aborted-range.ts'
import { isCommit } from './markers.ts'

export const TRANSACTION_ROWS = 'transactions'
export const OPEN_KEY = 'open'
/** A range of keys with all rows of aborted transactions. */
export const ABORT_KEYS = { gte: 'aborted/', lt: 'aborted0' } as const

const VERSION = 1

/** The transactions that are open at some offset of a partition. */
export class OpenTransactions {
  /** The first offset of each, by its producer's id. The oldest comes first. */
  readonly firstOffsets: Map<number, number> = new Map()
  /** The marker offset of the last aborted transaction; -1: there has been none. */
  lastAbort = -1
  /** false: the partition has never had a transaction. */
  isUsed: boolean

  /**
   * @param row `open`, if the partition has it
   * @throws NEWER_FORMAT for a row of a later release
   */
  constructor(row?: Uint8Array) {
    this.isUsed = row !== undefined
    if (row === undefined) return
    const [lastAbort, ...pairs] = decodeNumbers(row)
    this.lastAbort = lastAbort
    for (let i = 0; i < pairs.length; i += 2) this.firstOffsets.set(pairs[i], pairs[i + 1])
  }

  encode(): Uint8Array {
    return encodeNumbers([this.lastAbort, ...[...this.firstOffsets].flat()])
  }

  /** The last stable offset of a log that ends before `end`. */
  stableBelow(end: number): number {
    if (this.firstOffsets.size === 0) return end
    const [first] = this.firstOffsets.values()
    return Math.min(first, end)
  }

  /** Whether the batch is a marker, or the first one of its transaction. */
  isChangedBy(batch: RecordBatch): boolean {
    return batch.isTransactional && (batch.isControl || !this.firstOffsets.has(batch.producerId))
  }

  /** Takes the next batch of the partition. @returns the transaction that it aborts */
  apply(batch: RecordBatch): Abort | undefined {
    if (!this.isChangedBy(batch)) return undefined
    const { producerId, baseOffset } = batch
    this.isUsed = true
    if (!batch.isControl) return void this.firstOffsets.set(producerId, baseOffset)
    const firstOffset = this.firstOffsets.get(producerId)
    this.firstOffsets.delete(producerId)
    if (firstOffset === undefined || isCommit(batch)) return undefined
    this.lastAbort = baseOffset
    const stableOffset = this.stableBelow(baseOffset + 1)
    return { producerId, firstOffset, markerOffset: baseOffset, stableOffset }
  }

  /** The rows to write together with the next batches. This object stays as it is. */
  rowsAfter(batches: readonly RecordBatch[]): RecordBatchOperation[] {
    if (!batches.some(batch => this.isChangedBy(batch))) return []
    const after = new OpenTransactions(this.encode())
    const aborts = batches.flatMap(batch => after.apply(batch) ?? [])
    const rows = [...aborts.map(encodeAbort), { key: OPEN_KEY, value: after.encode() }]
    return rows.map(row => ({ type: 'put', ...row }))
  }
}

export function abortKey(markerOffset: number): Buffer {
  const key = Buffer.allocUnsafe(ABORT_KEYS.gte.length + 8)
  putInt64(key, key.write(ABORT_KEYS.gte, 'latin1'), markerOffset)
  return key
}

function encodeAbort(abort: Abort): { key: Uint8Array; value: Uint8Array } {
  const value = encodeNumbers([abort.producerId, abort.firstOffset, abort.stableOffset])
  return { key: abortKey(abort.markerOffset), value }
}

/** @throws NEWER_FORMAT for a row of a later release */
export function decodeAbort({ key, value }: { key: Uint8Array; value: Uint8Array }): Abort {
  const [producerId, firstOffset, stableOffset] = decodeNumbers(value)
  const markerOffset = int64At(Buffer.from(key), ABORT_KEYS.gte.length)
  return { producerId, firstOffset, markerOffset, stableOffset }
}

function encodeNumbers(numbers: readonly number[]): Buffer {
  const row = Buffer.allocUnsafe(1 + 8 * numbers.length)
  row[0] = VERSION
  for (const [i, number] of numbers.entries()) putInt64(row, 1 + 8 * i, number)
  return row
}

function decodeNumbers(row: Uint8Array): number[] {
  if (row[0] !== VERSION) throw unknownVersion('transaction row', row[0], VERSION)
  const bytes = Buffer.from(row.buffer, row.byteOffset, row.length)
  const numbers: number[] = []
  for (let at = 1; at < bytes.length; at += 8) numbers.push(int64At(bytes, at))
  return numbers
}
