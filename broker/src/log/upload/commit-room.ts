/** Upper bounds for the room (write-room.ts) of the rows that the commit of an object writes. */
import { roomOf } from 'waymark'
import { roomOfBytes, roomOfRow } from '../../base/write-room.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { PRODUCER_ROW_BYTES_MAX } from '../producers/producers.ts'

/** The rows of the object and of the request. */
export const OBJECT_ROOM: number = roomOf({ objects: 1 })
/** The row of a leader epoch. */
export const TERM_ROOM: number = roomOf({ terms: 1 })
/** The rows of an extent, of its partition, and of its first leader epoch. */
export const EXTENT_ROOM: number = roomOf({ extents: 1 })
/** Each open transaction in its partition's row `open`. */
export const OPEN_ROOM: number = roomOfBytes(16)

const PRODUCER_ROOM = roomOfRow(8 + PRODUCER_ROW_BYTES_MAX)
/** The row `open` with one more transaction, and the row of an abort. */
const TRANSACTION_ROOM = roomOfRow(13) + OPEN_ROOM + roomOfRow(41)

/** The room for the rows of a batch's producer, without the transactions open before it. */
export function producerRoomOf(batch: RecordBatch): number {
  if (batch.producerId < 0) return 0
  return batch.isTransactional ? PRODUCER_ROOM + TRANSACTION_ROOM : PRODUCER_ROOM
}
