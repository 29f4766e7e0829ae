/**
 * Has a thread's garbage collector count shared memory that the thread has dropped. That memory
 * stays until every thread that mapped it has made a full collection, and V8 does not count it: a
 * thread that only reads would never make one.
 */
import { isShortage } from '../shortage.ts'

/** V8 collects when so many bytes of buffers were added; more would change nothing. */
const COUNTED_BYTES_MAX = 64 * 1024 * 1024

/** Each weight lives as long as its memory. Nothing is written to it, so it takes no pages. */
const weights = new WeakMap<SharedArrayBuffer, Uint8Array>()

export function noteDropped(
  memory: SharedArrayBuffer,
  usedBytes: number = memory.byteLength,
): void {
  try {
    weights.set(memory, Buffer.allocUnsafeSlow(Math.min(usedBytes, COUNTED_BYTES_MAX)))
  } catch (error) {
    // V8 has collected all that it could before it gave up.
    if (!isShortage(error)) throw error
  }
}
