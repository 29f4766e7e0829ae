/**
 * Compresses the blocks of a table where that saves enough. Some rows hardly compress, and trying
 * each block would take a third of the time of a flush. So the number of blocks that are stored
 * without a try doubles after each failure.
 */
import { lz4Compress } from '../lz4.ts'

/** A block is stored compressed when LZ4 saves at least an eighth. */
const COMPRESSED_SHARE_MAX: number = 7 / 8
/** At most so many blocks are stored without a try after LZ4 did not save enough. */
const UNTRIED_BLOCKS_MAX = 15

export class BlockCompressor {
  /** How many of the next blocks are stored without trying LZ4, and how many were the last time. */
  #untriedBlocks = 0
  #untriedBefore = 0

  /** Returns the bytes of LZ4, or `raw` itself. */
  compress(raw: Uint8Array): Uint8Array {
    if (this.#untriedBlocks > 0) {
      this.#untriedBlocks--
      return raw
    }
    const compressed = lz4Compress(raw)
    const isKept = compressed.length <= raw.length * COMPRESSED_SHARE_MAX
    this.#untriedBefore = isKept ? 0 : Math.min(this.#untriedBefore * 2 + 1, UNTRIED_BLOCKS_MAX)
    this.#untriedBlocks = this.#untriedBefore
    return isKept ? compressed : raw
  }
}
