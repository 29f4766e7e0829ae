/** Ranges as abstract-level passes them: encoded bounds, and limit -1 for none. */
import { compareBytes } from '../../codec/bytes.ts'
import { RECORD_KEY_BYTES_MAX } from '../../codec/keys.ts'
import type { RecordBound } from '../../shared/reads/record-reads.ts'
import type { RecordScan } from '../api/record-scan.ts'

export interface LevelRange {
  gt?: Uint8Array
  gte?: Uint8Array
  lt?: Uint8Array
  lte?: Uint8Array
  reverse: boolean
  /** -1: no limit. */
  limit: number
}

/** With both `gt` and `gte` the inclusive bound counts, as abstract-level defines it. */
export function scanOfRange(
  { gt, gte, lt, lte, reverse }: LevelRange,
  values: boolean,
): RecordScan {
  return {
    lower: gte === undefined ? boundOf('lower', gt, false) : boundOf('lower', gte, true),
    upper: lte === undefined ? boundOf('upper', lt, false) : boundOf('upper', lte, true),
    reverse,
    values,
  }
}

/**
 * The bound has a copy of the key. A key that is longer than any stored one lies right after the
 * longest key that it begins with, so that key is outside a lower bound, and inside an upper one.
 */
export function boundOf(
  side: 'lower' | 'upper',
  key: Uint8Array | undefined,
  isInclusive: boolean,
): RecordBound | undefined {
  if (key === undefined) return undefined
  if (key.length <= RECORD_KEY_BYTES_MAX) return { key: new Uint8Array(key), isInclusive }
  return {
    key: new Uint8Array(key.subarray(0, RECORD_KEY_BYTES_MAX)),
    isInclusive: side === 'upper',
  }
}

export function limitOf({ limit }: LevelRange): number {
  return limit < 0 ? Number.POSITIVE_INFINITY : limit
}

export function isInRange(key: Uint8Array, { lower, upper }: RecordScan): boolean {
  const isInside = (bound: RecordBound, order: number): boolean =>
    order > 0 || (order === 0 && bound.isInclusive)
  return (
    (lower === undefined || isInside(lower, compareBytes(key, lower.key))) &&
    (upper === undefined || isInside(upper, compareBytes(upper.key, key)))
  )
}
