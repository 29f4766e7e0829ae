/** Row batches for MemtableWriter.insertBatch(). */
import { ByteWriter } from '../../../src/codec/bytes.ts'
import { joinBatch, RowBatchBuilder, RowBatchReader } from '../../../src/codec/row-batch.ts'
import type { Version } from '../../support/rows/versions.ts'

type Change = Omit<Version, 'sequence'>

/** The batch fills its buffer, so that a read past its last row throws. */
export function batchOf(writes: readonly Change[][], firstSequence: number): RowBatchReader {
  const builder = new RowBatchBuilder()
  const joined = new ByteWriter()
  for (const [i, rows] of writes.entries()) {
    builder.begin(new Uint8Array(16), firstSequence + i)
    for (const { key, isDelete, value } of rows) {
      if (isDelete) builder.delete(key)
      else builder.put(key, value)
    }
    joinBatch(joined, builder.finish())
  }
  return new RowBatchReader().reset(joined.view().slice())
}
