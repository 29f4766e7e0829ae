/**
 * A large batch whose rows are the last bytes of its request. Main still has these, so the worker
 * sends only the batch's head, and main writes that over the request's bytes before the rows:
 *
 *   u8 0, which begins no batch | varint bytes of the rows | head
 */
import { BULK_BYTES_MIN, type ByteReader, type ByteWriter } from '../../codec/bytes.ts'

const HEAD_ONLY = 0

/**
 * Appends a batch to a response, or only its head.
 * @param rows the end of the batch, as a view of the bytes that it was copied from
 * @param write has the write from `writeStart` to its end
 */
export function putBatchOrHead(
  out: ByteWriter,
  batch: Uint8Array,
  rows: Uint8Array | undefined,
  write: ByteReader,
  writeStart: number,
): void {
  const isShared =
    rows !== undefined &&
    rows.length >= BULK_BYTES_MIN &&
    rows.buffer === write.bytes.buffer &&
    rows.byteOffset + rows.length === write.bytes.byteOffset + write.end &&
    batch.length <= write.end - writeStart
  if (!isShared) out.raw(batch)
  else
    out
      .u8(HEAD_ONLY)
      .varint(rows.length)
      .raw(batch.subarray(0, batch.length - rows.length))
}

export function isHead(response: ByteReader): boolean {
  return response.bytes[response.position] === HEAD_ONLY
}

/** @returns the batch, in the memory of `write`, which is no write any more */
export function completeHead(response: ByteReader, write: Uint8Array): Uint8Array {
  response.u8()
  const rowsAt = write.length - response.varint()
  const head = response.raw(response.remaining)
  write.set(head, rowsAt - head.length)
  return write.subarray(rowsAt - head.length)
}
