/** The records by which a worker asks main for fetches (shared/threads/messages.ts). */
import { putTable } from '../../codec/bucket/manifest.ts'
import { ByteWriter } from '../../codec/bytes.ts'
import { rankOf } from '../../shared/priority.ts'
import { beginRecord, RESPONSE } from '../../shared/threads/messages.ts'
import type { FetchSender } from './fetches.ts'

/** @param send copies a record into main's ring */
export function fetchSender(send: (record: Uint8Array) => void): FetchSender {
  const out = new ByteWriter(1024)
  return {
    send({ id, shard, priority, table, offset, length, isDamaged }) {
      beginRecord(out, RESPONSE.fetch, shard, 0).varint(id).u8(rankOf(priority))
      out.u8(Number(isDamaged)).varint(offset).varint(length)
      putTable(out, table.description)
      send(out.view())
    },
    rerank({ id, shard }, priority) {
      beginRecord(out, RESPONSE.rerank, shard, 0).varint(id)
      if (priority !== undefined) out.u8(rankOf(priority))
      send(out.view())
    },
  }
}
