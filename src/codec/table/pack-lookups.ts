/**
 * Finds the extent that holds an offset in a pack, and decodes it into `found` (found-extent.ts).
 * Damage is no error here: the lookup is left to a BlockCursor, which reports it.
 */
import { viewOf } from '../bytes.ts'
import {
  BASE_OFFSET,
  FOOTER_POSITION,
  found,
  foundView,
  HOLDS,
  ID_AT,
  LAST_OFFSET,
  MAX_TIMESTAMP,
  NEEDS_CURSOR,
  OBJECT_SIZE_BYTES,
  PASSED,
  POSITION_IN_OBJECT,
  SIZE_BYTES,
} from '../found-extent.ts'
import { hashOfWorkInput, WORK_INPUT } from '../hash.ts'
import {
  decodeRow,
  fields,
  firstBaseOf,
  hasPuts,
  isSearchable,
  packRowFor,
  packRowsOf,
} from './pack.ts'
import {
  BASE,
  DELETE_COLUMNS,
  END,
  FOOTER_SIZE,
  headBytesOf,
  ID_LOW,
  PACK_CHECKSUM_BYTES,
  POSITION,
  PUT_COLUMNS,
  SEQUENCE,
  SIZE,
  TIMESTAMP,
  TO_FOOTER,
} from './pack-format.ts'
import { putId } from './packed-row.ts'

const HEAD_BYTES: number = headBytesOf(PUT_COLUMNS)
const CACHE_LINE_BYTES = 64
/** The memory of a pack that was read without its block. */
export const workInput: DataView = viewOf(WORK_INPUT)

const PART_BITS = 10
/** Guesses count in so many parts of a pack, since only the pack knows its number of rows. */
export const PACK_PARTS: number = 1 << PART_BITS
/** After findInPack(): the part with the next row, which a consumer will ask for. */
export const nextPart: Int32Array = new Int32Array(1)

/** Notes addresses that will soon be read, so that they can be loaded together. */
export interface Prefetcher {
  expect(address: number): void
}

/**
 * Asks the last row at or before the offset.
 * @param part where the row probably is; -1: unknown
 * @returns HOLDS, PASSED or NEEDS_CURSOR
 */
export function findInPack(
  view: DataView,
  at: number,
  length: number,
  offset: number,
  sequence: number,
  part = -1,
): number {
  if (!isSearchable(view, at, length)) return NEEDS_CURSOR
  const isPut = hasPuts(view, at)
  const rows = packRowsOf(view, at)
  const row = packRowFor(view, at, offset, (part * rows) >> PART_BITS)
  nextPart[0] = ((row + 1.5) * PACK_PARTS) / rows
  if (!decodeRow(view, at, row, isPut ? ID_LOW + 1 : DELETE_COLUMNS)) return NEEDS_CURSOR
  if (!(fields[SEQUENCE] <= sequence && fields[BASE] <= offset)) return NEEDS_CURSOR
  found[BASE_OFFSET] = fields[BASE]
  if (!(isPut && offset <= fields[END] - 1)) return PASSED
  const footerPosition = fields[POSITION] + fields[SIZE] + fields[TO_FOOTER]
  found[LAST_OFFSET] = fields[END] - 1
  found[MAX_TIMESTAMP] = fields[TIMESTAMP]
  found[POSITION_IN_OBJECT] = fields[POSITION]
  found[SIZE_BYTES] = fields[SIZE]
  found[FOOTER_POSITION] = footerPosition
  found[OBJECT_SIZE_BYTES] = footerPosition + fields[FOOTER_SIZE]
  putId(fields, 0, foundView, ID_AT)
  return HOLDS
}

/**
 * As findInPack(), for a pack that was read without its block, to the start of WORK_INPUT.
 * @param length and `baseOffset` are those of its entry in the directory
 * @returns whether it is intact, is the pack of that entry, and holds the offset
 */
export function findInLonePack(
  length: number,
  baseOffset: number,
  offset: number,
  sequence: number,
): boolean {
  if (!isLonePack(length, baseOffset)) return false
  return findInPack(workInput, 0, length, offset, sequence) === HOLDS
}

/** Whether WORK_INPUT begins with the intact pack of an entry in the directory. */
export function isLonePack(length: number, baseOffset: number): boolean {
  const covered = length - PACK_CHECKSUM_BYTES
  if (hashOfWorkInput(covered) !== workInput.getBigInt64(covered, true)) return false
  return firstBaseOf(workInput, 0) === baseOffset
}

/** Prefetches for findInPack(). It reads nothing of the pack. */
export function expectPack(prefetcher: Prefetcher, at: number, length: number, part: number): void {
  for (let i = 0; i < HEAD_BYTES; i += CACHE_LINE_BYTES) prefetcher.expect(at + i)
  prefetcher.expect(at + HEAD_BYTES - 1)
  const row = at + HEAD_BYTES + ((part * (length - HEAD_BYTES - PACK_CHECKSUM_BYTES)) >> PART_BITS)
  // The row before is needed too.
  prefetcher.expect(row - 36)
  prefetcher.expect(row + 24)
}
