/** Tells the rows that a cluster writes without any client from those that hold clients' data. */
import { appendRowType } from '../../codec/append-rows.ts'
import { ROW_TYPE, TP_BYTES } from '../../codec/keys.ts'
import { formatUuid, UUID_BYTES } from '../../codec/uuid.ts'
import type { Row } from './stored-rows.ts'

/** The topic of the broker's own records (docs/inside/broker.md). */
const BROKER_TOPIC = 'b7d4c2a0-6f1e-4d39-9a53-2e8c71f0a5d6'
/** The broker's records that change at a start or by a timer, as `kind:key`. */
const BROKER_ROUTINE = /^(run:|upkeep:|topics:(version$|level$|node\/|change\/))/
const KIND_AT = 1 + TP_BYTES + 1

/** A client's write always has a row for which this is false. So may merging and retention. */
export function isHousekeeping({ key }: Row): boolean {
  if (key[0] === ROW_TYPE.object || key[0] === ROW_TYPE.request) return true
  if (key[0] !== ROW_TYPE.record) return false
  if (appendRowType(key) === 'appendResult') return true
  if (formatUuid(key.subarray(1, 1 + UUID_BYTES)) !== BROKER_TOPIC) return false
  const text = Buffer.from(key).toString('latin1', KIND_AT)
  const kindLength = key[KIND_AT - 1]
  return BROKER_ROUTINE.test(`${text.slice(0, kindLength)}:${text.slice(kindLength)}`)
}
