/**
 * One large buffer in which a thread builds the objects that it puts: tables and tails. New memory
 * for each would cost new pages, and V8 collects a small heap whole after every 10 MB of buffers.
 * The buffer is held weakly, so an idle thread loses it at its next full collection.
 */

/** Smaller memory is not kept. */
const KEPT_BYTES_MIN = 4 * 1024 * 1024

let kept: WeakRef<ArrayBufferLike> | undefined

/**
 * At least `sizeBytes` of memory with any contents. Large sizes are powers of two, so that the
 * memory also fits a somewhat larger object.
 */
export function takeMemory(sizeBytes: number): Uint8Array {
  if (sizeBytes < KEPT_BYTES_MIN) return new Uint8Array(sizeBytes)
  const memory = kept?.deref()
  kept = undefined
  const isEnough = memory !== undefined && memory.byteLength >= sizeBytes
  return isEnough ? new Uint8Array(memory) : new Uint8Array(2 ** Math.ceil(Math.log2(sizeBytes)))
}

/**
 * Call it only when the bucket has the object, or no put has begun. A put that still runs then
 * finds the name taken, so its bytes do not matter.
 */
export function keepMemory(memory: ArrayBufferLike): void {
  const keptBytes = kept?.deref()?.byteLength ?? KEPT_BYTES_MIN
  if (memory.byteLength >= keptBytes) kept = new WeakRef(memory)
}
