import { BufferPool } from '../../src/memory/buffer-pool.ts'

/** The pool of a broker with the default limit. A use after the last release shows at once. */
export function newBuffers(): BufferPool {
  return new BufferPool(2 ** 30, { overwritesReleased: true })
}
