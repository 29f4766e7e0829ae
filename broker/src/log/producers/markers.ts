/**
 * Markers: the control batches that end a transaction in a partition. A marker has one record,
 * whose key tells the outcome. Its value has the transaction's number where Kafka has the
 * coordinator's epoch, which clients ignore.
 */
import { BATCH_HEADER_BYTES, putInt64, RecordBatch } from '../../protocol/record-batch.ts'

export interface Marker {
  readonly producerId: number
  /** A greater epoch than the producer has in the partition fences its earlier batches. */
  readonly producerEpoch: number
  /** Counts the transactions of the producer, modulo NUMBERS. */
  readonly number: number
  readonly isCommit: boolean
}

export const NUMBERS: number = 2 ** 31
/** The number before a producer's first marker. */
export const NO_NUMBER = -1

const FIRST_TIMESTAMP_AT = 27
const PRODUCER_ID_AT = 43
const PRODUCER_EPOCH_AT = 51
const OUTCOME_AT = BATCH_HEADER_BYTES + 7
const NUMBER_AT = BATCH_HEADER_BYTES + 12

/** A commit marker of no producer, without a time. */
const BLANK = Buffer.from(
  [
    '0000000000000000 00000042 00000000 02 00000000', // offset, length, epoch, magic, CRC
    '0030 00000000', // transactional and control; last offset delta
    'ffffffffffffffff ffffffffffffffff', // first and max timestamp
    'ffffffffffffffff ffff ffffffff 00000001', // producer id, epoch, sequence; one record
    '20 00 00 00', // its length, attributes, timestamp delta, offset delta
    '08 0000 0001', // key: version, commit
    '0c 0000 00000000 00', // value: version, number; no headers
  ]
    .join('')
    .replaceAll(' ', ''),
  'hex',
)
export const MARKER_BYTES: number = BLANK.length

/** The batch of a marker, without an offset yet. @param time milliseconds since the epoch */
export function markerBatch(marker: Marker, time: number): RecordBatch {
  const bytes = Buffer.allocUnsafeSlow(MARKER_BYTES)
  BLANK.copy(bytes)
  putInt64(bytes, FIRST_TIMESTAMP_AT, time)
  putInt64(bytes, PRODUCER_ID_AT, marker.producerId)
  bytes.writeInt16BE(marker.producerEpoch, PRODUCER_EPOCH_AT)
  bytes.writeInt16BE(Number(marker.isCommit), OUTCOME_AT)
  bytes.writeInt32BE(marker.number, NUMBER_AT)
  const batch = new RecordBatch(bytes)
  batch.setRecords({ count: 1, lastDelta: 0, codec: 0, timestamp: time })
  return batch
}

/** A marker that ends no transaction. Clients skip it, and so come to the offset after it. */
export function markerAt(offset: number, leaderEpoch: number): Buffer {
  const batch = markerBatch({ producerId: -1, producerEpoch: -1, number: 0, isCommit: true }, -1)
  batch.assign(offset, leaderEpoch)
  return batch.bytes
}

export function isCommit({ bytes }: RecordBatch): boolean {
  return bytes.readInt16BE(OUTCOME_AT) === 1
}

export function numberOf({ bytes }: RecordBatch): number {
  return bytes.readInt32BE(NUMBER_AT)
}

/** Whether a transaction comes after the one with the number `last`. */
export function isLater(number: number, last: number): boolean {
  const ahead = (number - last + NUMBERS) % NUMBERS
  return last === NO_NUMBER || (ahead > 0 && ahead < NUMBERS / 2)
}
