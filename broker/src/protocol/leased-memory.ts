/**
 * Memory for record batches that is used again when its last holder has let go. The holders are a
 * request until it is answered, an object until it is uploaded, the tail cache, a piece that was
 * read from the bucket, and an answer until its socket has sent it.
 *
 * Invariants
 *  1. Code that keeps a view across an await holds it, or is called by a holder that waits.
 *  2. Each release() follows a lease(), adopt() or hold() of the same memory.
 *
 * A hold that is never released is harmless: the garbage collector frees that memory as usual.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { SpareBuffers } from 'waymark/internal'

/** Smaller buffers are cheap to make and to collect. */
const LEASED_BYTES_MIN = 16 * 1024
/** A buffer has at most a sixteenth more than is asked for. */
const spares = new SpareBuffers(16)
const holders = new WeakMap<ArrayBufferLike, number>()
/** Smaller buffers cost more to free than to collect. */
const ADOPTED_BYTES_MIN = 256 * 1024
const adopted = new WeakSet<ArrayBufferLike>()
let closedPort: MessagePort | undefined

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
  if (adopted.has(buffer)) free(buffer as ArrayBuffer)
  else spares.give(buffer as ArrayBuffer)
}

/** Node 20 has no ArrayBuffer.transfer(). A closed port takes the memory, and drops it. */
function free(buffer: ArrayBuffer): void {
  if (closedPort === undefined) {
    closedPort = new MessageChannel().port1
    closedPort.close()
  }
  closedPort.postMessage(null, [buffer])
}

/** The brokers of a thread share the spares, so the limit of the last one holds. */
export function limitSpares(bytesMax: number): void {
  spares.bytesMax = bytesMax
}

/** For the end of a broker. Other brokers of the thread share the spares, and make new ones. */
export function freeSpares(): void {
  spares.clear()
}
