/** The range of a scan of records, and its way from page to page. */
import { markAsUntransferable } from 'node:worker_threads'
import type { ByteWriter } from '../../codec/bytes.ts'
import type { RecordsPlace } from '../../shared/memtable/records-place.ts'
import type {
  RecordBound,
  RecordPage,
  ScanRecordsArguments,
} from '../../shared/reads/record-reads.ts'
import { checkBoolean, checkFields, checkNumber } from '../base/checks.ts'
import { ownKey, type RecordKey } from './record-batch.ts'

/** The largest page of a scan. getMany() also reads that many bytes at a time. */
const PAGE_ROWS = 1000
export const PAGE_BYTES: number = 1024 * 1024
const RANGE_FIELDS: ReadonlySet<string> = new Set<keyof RecordRange>([
  ...(['gt', 'gte', 'lt', 'lte', 'reverse', 'limit'] as const),
])

/** With both `gt` and `gte` the inclusive bound applies, and so it does with `lt` and `lte`. */
export interface RecordRange {
  gt?: RecordKey
  gte?: RecordKey
  lt?: RecordKey
  lte?: RecordKey
  reverse?: boolean
  /** At least 1. */
  limit?: number
}

/** The range that a scan has not read yet. */
export interface RecordScan {
  lower: RecordBound | undefined
  upper: RecordBound | undefined
  reverse: boolean
  /** Whether to read values; else they are empty. */
  values: boolean
  /** Only for visit(): each page that this thread reads lies in this memory. */
  into?: ByteWriter | undefined
}

/** The read of a scan's next page. */
export function pageArguments(
  place: RecordsPlace,
  { lower, upper, reverse, values, into }: RecordScan,
  rowsLeft: number,
): ScanRecordsArguments {
  const limit = Math.min(rowsLeft, PAGE_ROWS)
  return { place, lower, upper, reverse, values, limit, bytesMax: PAGE_BYTES, into }
}

/** A transfer of one row to another thread would take the following rows away. */
export function untransferable(page: RecordPage): RecordPage {
  // Small pages lie in buffers that are marked already.
  if (page.bytes.byteOffset === 0) markAsUntransferable(page.bytes.buffer)
  return page
}

/**
 * Goes to the next row of a page; false when there is none. The last row's key becomes the bound of
 * the scan, as a copy that is made before a caller can get the row and change it.
 * @param left rows that the scan may still give, this one included
 */
export function nextRow(page: RecordPage, scan: RecordScan, left: number): boolean {
  if (!page.next()) return false
  if (page.hasNext || page.isEnd || left === 1) return true
  const key = page.bytes.slice(page.keyStart, page.keyEnd)
  const last: RecordBound = { key, isInclusive: false }
  if (scan.reverse) scan.upper = last
  else scan.lower = last
  return true
}

export function scanOf(range: RecordRange): RecordScan {
  checkFields(range, 'range', RANGE_FIELDS)
  const { gt, gte, lt, lte, reverse = false } = range
  return {
    lower: gte === undefined ? boundOf(gt, 'gt', false) : boundOf(gte, 'gte', true),
    upper: lte === undefined ? boundOf(lt, 'lt', false) : boundOf(lte, 'lte', true),
    reverse: checkBoolean(reverse, 'reverse'),
    values: true,
    into: undefined,
  }
}

export function limitOf({ limit }: RecordRange): number {
  return checkNumber(limit ?? Number.MAX_SAFE_INTEGER, 'limit', undefined, 1)
}

function boundOf(
  key: RecordKey | undefined,
  field: string,
  isInclusive: boolean,
): RecordBound | undefined {
  return key === undefined ? undefined : { key: ownKey(key, field), isInclusive }
}
