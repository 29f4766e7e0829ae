/**
 * Memory for record batches that is used again when its last holder has let go. The holders are a
 * request until it is answered, an object until it is uploaded, the tail cache, and an answer until
 * its socket has sent it.
 *
 * Invariants
 *  1. Code that keeps a view across an await holds it, or is called by a holder that waits.
 *  2. Each release() follows a lease() or hold() of the same memory.
 *
 * A hold that is never released is harmless: the garbage collector frees that memory as usual.
 */
import { SpareBuffers } from 'waymark/internal'

/** Smaller buffers are cheap to make and to collect. */
const LEASED_BYTES_MIN = 16 * 1024
/** A buffer has at most a sixteenth more than is asked for. */
const spares = new SpareBuffers(16)
const holders = new WeakMap<ArrayBufferLike, number>()

/** Memory of its own with any contents, which the caller holds. */
export function lease(sizeBytes: number): Buffer {
  if (sizeBytes < LEASED_BYTES_MIN) return Buffer.allocUnsafeSlow(sizeBytes)
  const bytes = spares.take(sizeBytes)
  holders.set(bytes.buffer, 1)
  return bytes
}

/** Does nothing for a view on other memory, as release() does. */
export function hold({ buffer }: Uint8Array): void {
  const count = holders.get(buffer)
  if (count !== undefined) holders.set(buffer, count + 1)
}

export function release({ buffer }: Uint8Array): void {
  const count = holders.get(buffer)
  if (count === undefined) return
  if (count > 1) {
    holders.set(buffer, count - 1)
    return
  }
  holders.delete(buffer)
  spares.give(buffer as ArrayBuffer)
}

/** For the end of a broker. Other brokers of the thread share the spares, and make new ones. */
export function freeSpares(): void {
  spares.clear()
}
