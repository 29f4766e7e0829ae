import { copyBytes } from 'waymark/internal'
import { hold, lease } from './leased-memory.ts'

/** Besides its own bytes, a view may keep alive this share of them and a request's head. */
const SPARE_SHARE = 1 / 8
const SPARE_BYTES = 1024

/** A limit on memory that can count the whole buffer of a view. */
export interface BufferCounter {
  /** Whether the buffer is counted from now on. */
  countsBuffer(view: Uint8Array): boolean
}

/**
 * For bytes that are kept. A view keeps its whole buffer in memory, so a view on a much larger
 * buffer is copied, unless `counter` counts it. The caller holds the result (leased-memory.ts).
 */
export function inOwnMemory<T extends Uint8Array>(bytes: T, counter?: BufferCounter): T | Buffer {
  const spareBytes = bytes.buffer.byteLength - bytes.length
  if (spareBytes <= bytes.length * SPARE_SHARE + SPARE_BYTES || counter?.countsBuffer(bytes)) {
    hold(bytes)
    return bytes
  }
  const copy = lease(bytes.length)
  copyBytes(bytes, copy)
  return copy
}
