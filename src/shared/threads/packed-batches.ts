/**
 * Row batches on their way from main to an I/O thread, in one buffer: main copies them once, and
 * transfers the buffer. A SharedArrayBuffer would stay until both threads have collected their
 * garbage, and its size does not make V8 collect sooner.
 *
 *   batches x { u32 length | bytes }
 */
import { getU32, putU32 } from '../../codec/bytes.ts'

const LENGTH_BYTES = 4

export function packBatches(batches: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const sizeBytes = batches.reduce((sum, batch) => sum + LENGTH_BYTES + batch.length, 0)
  // Not zeroed: every byte is written below.
  const packed = new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer)
  let at = 0
  for (const batch of batches) {
    putU32(packed, at, batch.length)
    packed.set(batch, at + LENGTH_BYTES)
    at += LENGTH_BYTES + batch.length
  }
  return packed
}

/** The batches are views of `packed`. */
export function unpackBatches(packed: Uint8Array): Uint8Array[] {
  const batches: Uint8Array[] = []
  for (let at = 0; at < packed.length; ) {
    const start = at + LENGTH_BYTES
    at = start + getU32(packed, at)
    batches.push(packed.subarray(start, at))
  }
  return batches
}
