import { hold, lease } from './leased-memory.ts'

/** Besides its own bytes, a view may keep alive this share of them and a request's head. */
const SPARE_SHARE = 1 / 8
const SPARE_BYTES = 1024

/**
 * For bytes that are kept. A view keeps its whole buffer in memory, which no limit would count, so
 * a view on a much larger buffer is copied. The caller holds the result (leased-memory.ts).
 */
export function inOwnMemory<T extends Uint8Array>(bytes: T): T | Buffer {
  const spareBytes = bytes.buffer.byteLength - bytes.length
  if (spareBytes <= bytes.length * SPARE_SHARE + SPARE_BYTES) {
    hold(bytes)
    return bytes
  }
  const copy = lease(bytes.length)
  copy.set(bytes)
  return copy
}
