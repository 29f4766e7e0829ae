/**
 * The part of a table from version 6 on behind its blocks (docs/inside/formats.md, "Tables"):
 *
 *   pages of the index | key filter | from version 7 on, the directory of packs |
 *   the top: four sections, which the footer's checksum covers
 *
 * The top is small, and leads to the one page that a read needs. The other parts have checksums of
 * their own, as blocks have.
 */
import { ByteReader, ByteWriter } from '../bytes.ts'
import { putChecksum } from '../checksum.ts'
import { corruption } from '../errors.ts'
import { encodePage, pageEnd } from './index-page.ts'
import { BLOCK_COMPRESSION, BLOCK_TRAILER_BYTES, TABLE_VERSION_PACKED } from './table-format.ts'
import { type TableIndex, TableIndexBuilder } from './table-index.ts'
import { decodeTimestampBounds, TimestampBoundsBuilder } from './timestamp-bounds.ts'

/** The second section. */
export interface PageLayout {
  /** Where the blocks end in the file, and the pages begin. */
  readonly dataBytes: number
  /** With its trailer. */
  readonly keyFilterBytes: number
  /** With its trailer; 0 in a table without packs of puts. */
  readonly directoryBytes: number
  /** The number of each page's first block, and at last the number of all blocks. */
  readonly firstBlocks: Uint32Array
  /** The least and the greatest timestamp of each page. */
  readonly timestamps: Float64Array
}

/** About what pages add to an index of this size: their heads and trailers, and their own index. */
export function topBytesOf(indexBytes: number): number {
  return 128 + Math.ceil(indexBytes / 16)
}

/**
 * Appends the pages, the key filter and the directory to the blocks in `out`.
 * @param bounds two timestamps for each block
 * @param directory undefined in version 6
 * @returns the first two sections: the index of the pages, and their layout
 */
export function putPages(
  out: ByteWriter,
  index: TableIndex,
  bounds: Float64Array,
  keyFilter: Uint8Array,
  directory: Uint8Array | undefined,
): Uint8Array[] {
  const pages = new TableIndexBuilder()
  const timestamps = new TimestampBoundsBuilder()
  const layout = new ByteWriter(1024).u32(out.length).u32(keyFilter.length + BLOCK_TRAILER_BYTES)
  const hasPacks = directory !== undefined && directory.length > 0
  if (directory !== undefined) layout.u32(hasPacks ? directory.length + BLOCK_TRAILER_BYTES : 0)
  for (let first = 0; first < index.blockCount; ) {
    const end = pageEnd(index, first)
    const page = encodePage(index, bounds, first, end)
    pages.add(index.separator(end - 1), putStored(out, page), page.length)
    for (const bound of bounds.subarray(2 * first, 2 * end)) {
      if (Number.isFinite(bound)) timestamps.add(bound)
    }
    timestamps.finishBlock()
    layout.u32(first)
    first = end
  }
  putStored(out, keyFilter)
  if (hasPacks) putStored(out, directory)
  return [pages.finish(), layout.u32(index.blockCount).raw(timestamps.finish()).view()]
}

/** Appends bytes as a block without compression. @returns their size with the trailer */
function putStored(out: ByteWriter, bytes: Uint8Array): number {
  const start = out.length
  putChecksum(out.raw(bytes).u8(BLOCK_COMPRESSION.none), start)
  return out.length - start
}

/** @param topOffset where the top begins in the file @throws CORRUPTION */
export function decodePageLayout(
  section: Uint8Array,
  pages: TableIndex,
  topOffset: number,
  version: number,
): PageLayout {
  const reader = new ByteReader(section, 'the layout of the pages')
  const [dataBytes, keyFilterBytes] = [reader.u32(), reader.u32()]
  const directoryBytes = version >= TABLE_VERSION_PACKED ? reader.u32() : 0
  const end = dataBytes + pages.dataBytes + keyFilterBytes + directoryBytes
  if (end !== topOffset) throw corruption(`the layout puts the top at ${end}, not at ${topOffset}`)
  const firstBlocks = Uint32Array.from({ length: pages.blockCount + 1 }, () => reader.u32())
  const ascends = firstBlocks.every((first, i) =>
    i === 0 ? first === 0 : first > firstBlocks[i - 1],
  )
  if (!ascends || firstBlocks[pages.blockCount] * BLOCK_TRAILER_BYTES > dataBytes) {
    throw corruption('the pages of the index do not count the blocks')
  }
  const timestamps = decodeTimestampBounds(reader.raw(reader.remaining), pages.blockCount)
  return { dataBytes, keyFilterBytes, directoryBytes, firstBlocks, timestamps }
}
