/** The limit of one write to a shard, for the broker. The package does not export this. */
import { LOG_PAYLOAD_BYTES_MAX } from '../../codec/log/log-format.ts'
import { RESERVED_WORDS, wordsFor } from '../../shared/memtable/memtable.ts'
import { HEADROOM_BYTES } from '../shard/memtable-memory.ts'
import { engineOf, type Metastore } from './metastore.ts'

/** The room that the rows of one write may take. A larger write fails with INVALID_REQUEST. */
export function roomOfWrite(store: Metastore): number {
  const sizeBytes = engineOf(store).options.memtableBytesMax + HEADROOM_BYTES
  // Rows take less than their room in the log, but there they have a header.
  return Math.min(sizeBytes - 4 * (RESERVED_WORDS + 1), 2 * LOG_PAYLOAD_BYTES_MAX - 1024)
}

/** The room that rows take. It adds up. @param sizeBytes of their whole keys and their values */
export function roomForRows(rows: number, sizeBytes: number): number {
  return 4 * wordsFor(rows, 0) + 2 * sizeBytes
}
