/**
 * Shared memory of which much may never be touched: memtables, rings and block caches.
 *
 * glibc maps a large buffer by itself: its pages cost nothing until they are written, and go back
 * to the system when it is freed. But after one such buffer was freed, glibc takes later ones of
 * that size from its heap, fills them with zeros, and keeps them. A process that opens many stores
 * would grow to gigabytes. glibc never does so above 32 MiB, so these buffers are made larger.
 */
import { IS_LINUX } from './host.ts'

const MAPPED_BYTES_MIN: number = 32 * 1024 * 1024 + 4096
/** Less than this is not worth a mapping of its own. */
const LARGE_BYTES_MIN: number = 1024 * 1024

/** Zeroed memory of at least `sizeBytes`. Its users must not go by its length. */
export function largeSharedMemory(sizeBytes: number): SharedArrayBuffer {
  const isPadded = sizeBytes >= LARGE_BYTES_MIN && IS_LINUX
  return new SharedArrayBuffer(isPadded ? Math.max(sizeBytes, MAPPED_BYTES_MIN) : sizeBytes)
}
