/**
 * Memory for record batches that is used again when its last holder has let go. The holders are a
 * request until it is answered, an object until it is uploaded, the tail cache, a piece that was
 * read from the bucket, and an answer until its socket has sent it. It is usually shared memory,
 * which the check threads and the metastore's I/O threads use where it is. Copy to and from it by
 * copyBytes().
 *
 * Invariants
 *  1. Code that keeps a view across an await holds it, or is called by a holder that waits.
 *  2. Each release() follows a lease(), adopt() or hold() of the same memory.
 *  3. Memory that is lent to the metastore is held until that very call has settled.
 *  4. Memory has one writer at a time, and a batch never changes once it has its offsets.
 *  5. A hold that is never released is harmless: each lease is a buffer of its own, which the
 *     garbage collector frees.
 */
import { freeBuffer, newSharedMemory, SpareBuffers } from 'waymark/internal'

/** Smaller buffers are cheap to make and to collect. */
export const LEASED_BYTES_MIN: number = 16 * 1024
/** A buffer has at most a sixteenth more than is asked for. */
const spares = new SpareBuffers<ArrayBufferLike>(16, sizeBytes =>
  leasesAreShared() ? newSharedMemory(sizeBytes) : Buffer.allocUnsafeSlow(sizeBytes).buffer,
)
/** The room for spares of a broker whose limit is 256 MiB. */
const SHARING_SPARE_BYTES_MIN = 24 * 1024 * 1024
const holders = new WeakMap<ArrayBufferLike, number>()
/** Smaller buffers cost more to free than to collect. */
const ADOPTED_BYTES_MIN = 256 * 1024
const adopted = new WeakSet<ArrayBufferLike>()

/**
 * Shared memory that is dropped stays until every thread has made a full collection. A broker with
 * a small limit drops many buffers, and has no room for that garbage.
 */
export function leasesAreShared(): boolean {
  return spares.bytesMax >= SHARING_SPARE_BYTES_MIN
}

/** Memory of its own with any contents, which the caller holds. */
export function lease(sizeBytes: number): Buffer {
  if (sizeBytes < LEASED_BYTES_MIN) return Buffer.allocUnsafeSlow(sizeBytes)
  const bytes = spares.take(sizeBytes)
  holders.set(bytes.buffer, 1)
  return bytes
}

/**
 * The caller holds a large buffer that was made elsewhere, and that nobody else has. The last
 * release() frees it at once: V8 would run a full garbage collection for every few of them.
 */
export function adopt({ buffer, length }: Uint8Array): void {
  if (length < ADOPTED_BYTES_MIN || length !== buffer.byteLength || holders.has(buffer)) return
  holders.set(buffer, 1)
  adopted.add(buffer)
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
  if (adopted.has(buffer)) {
    freeBuffer(buffer as ArrayBuffer)
    return
  }
  // All tests set this, so that a use after the last release shows at once.
  if (process.env.WAYMARK_OVERWRITE_RELEASED === '1') Buffer.from(buffer).fill('released')
  spares.give(buffer)
}

/** The brokers of a thread share the spares, so the limit of the last one holds. */
export function limitSpares(bytesMax: number): void {
  spares.bytesMax = bytesMax
}

/** For the end of a broker. Other brokers of the thread share the spares, and make new ones. */
export function freeSpares(): void {
  spares.clear()
}
