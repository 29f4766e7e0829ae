/**
 * Copies a run of records from a block to the page of a scan, with the loop of assembly/records.ts.
 * It works in the memory of hash.ts: the hash's state | block | key | page.
 *
 * Invariants
 *  1. The loop reports no error. It stops before a delete, an older version, a row above the
 *     sequence, a long key, a pack or damage, and the merge then judges that row.
 *  2. The page gets the same bytes as from the merge. What the loop reads beyond the block's rows
 *     never stays in it.
 *  3. Where the loop cannot run, the merge does all the work.
 */
import { type ByteWriter, copyBulk } from '../bytes.ts'
import { WORK_INPUT, WORK_MEMORY } from '../hash.ts'
import { loadLoop } from '../work-loops.ts'
import type { BlockBytes } from './block-cursor.ts'
import { RECORDS_BASE64 } from './records-binary.ts'

/** The page of a scan of records, while it is filled. */
export interface OpenPage {
  readonly out: ByteWriter
  /** A key is appended from this byte on. */
  readonly keysFrom: number
  readonly values: boolean
  /** No row is appended behind so many bytes. */
  readonly bytesMax: number
  rowsLeft: number
}

/** A length in such a block has at most two bytes. */
const BLOCK_BYTES_MAX = 8192
const BLOCK_AT: number = WORK_INPUT.byteOffset
const KEY_AT = 16_384
const PAGE_AT = 32_768
/** The longest row still fits behind so many bytes. */
const RUN_BYTES_MAX = 20_000
const { buffer } = WORK_MEMORY

type PutRows = (...numbers: number[]) => number
/** Undefined before the first run; null if the loop cannot run. */
let putRows: PutRows | null | undefined

/** Appends the rows behind `first` and before `end`, or the first of them. @returns how many */
export function putRun(
  page: OpenPage,
  block: BlockBytes,
  first: number,
  end: number,
  sequence: number,
): number {
  const { out } = page
  const length = block.end - block.start
  if (end <= first + 1 || length > BLOCK_BYTES_MAX || out.length > page.bytesMax) return 0
  if (putRows === undefined) putRows = loadLoop<PutRows>(RECORDS_BASE64, 'putRows')
  if (putRows === null) return 0
  copyBulk(block.bytes.subarray(block.start, block.end), WORK_INPUT, 0)
  const done = putRows(
    BLOCK_AT,
    BLOCK_AT + length,
    first,
    Math.min(end, first + 1 + page.rowsLeft),
    sequence,
    page.keysFrom,
    Number(page.values),
    KEY_AT,
    PAGE_AT,
    PAGE_AT + Math.min(RUN_BYTES_MAX, page.bytesMax - out.length),
  )
  out.raw(new Uint8Array(buffer, PAGE_AT, done & 0xffff))
  page.rowsLeft -= done >> 16
  return done >> 16
}
