/**
 * Has a thread's garbage collector count shared memory that the thread has dropped. That memory
 * stays until every thread that mapped it has made a full collection, and V8 does not count it: a
 * thread that only reads would never make one.
 */
import { isShortage } from '../shortage.ts'

/** V8 collects when so many bytes of buffers were added; more would change nothing. */
export const COUNTED_BYTES_MAX: number = 64 * 1024 * 1024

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

/** Makes V8 begin a full collection on this thread, as that many bytes of new buffers would. */
export function askForCollection(): void {
  try {
    Buffer.allocUnsafeSlow(COUNTED_BYTES_MAX + 1024 * 1024)
  } catch (error) {
    // V8 has collected all that it could before it gave up.
    if (!isShortage(error)) throw error
  }
}

let uncountedBytes = 0

/**
 * Shared memory that may be dropped without a word. Its garbage is bounded as that of ordinary
 * buffers: by a collection whenever so much was allocated.
 */
export function newSharedMemory(sizeBytes: number): SharedArrayBuffer {
  uncountedBytes += sizeBytes
  if (uncountedBytes >= COUNTED_BYTES_MAX) {
    uncountedBytes = 0
    askForCollection()
  }
  return new SharedArrayBuffer(sizeBytes)
}
