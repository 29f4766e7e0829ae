/**
 * Writes of records with a request id, a leader's term, or rows that must be as the caller expects.
 * Other batches of records are taken as they are (state-machine.ts).
 */
import { type ByteReader, equalBytes } from '../../codec/bytes.ts'
import { conflict } from '../../codec/errors.ts'
import { TP_BYTES } from '../../codec/keys.ts'
import { expectLeaderTerm, refuseRemovedTopic, type WriteContext } from './write-context.ts'

/**
 * Reads the arguments of main/api/record-writes.ts. Answers nothing.
 * @throws CONFLICT in another term; when a row differs, details {expected}: its place in the list
 */
export function writeCheckedRecords(context: WriteContext, reader: ByteReader): void {
  expectLeaderTerm(context)
  refuseRemovedTopic(context, reader.raw(TP_BYTES))
  const expected = reader.varint()
  for (let i = 0; i < expected; i++) {
    const key = reader.blob()
    const value = reader.u8() === 1 ? reader.blob() : undefined
    const found = context.view.get(key)
    const isSame =
      found === undefined || value === undefined ? found === value : equalBytes(found, value)
    if (!isSame) throw conflict('a record is not as expected; nothing was written', { expected: i })
  }
  const rows = reader.varint()
  context.rows.putEncoded(reader.raw(reader.remaining), rows)
}
