/**
 * A page of a table's index (docs/inside/formats.md, "Tables"): the entries of some neighbouring
 * blocks. It is stored and cached as a block is, and searched where it lies.
 *
 *   u32 blocks | u32 number of the first | u32 where the first begins in the file
 *   a line for each block: u32 end of its separator | u32 its end in the file | u32 raw size |
 *                          f64 least | f64 greatest timestamp
 *   the separators
 */
import { ByteWriter, compareKeys, scratchCopyOf } from '../bytes.ts'
import { corruption } from '../errors.ts'
import type { BlockBytes } from './block-cursor.ts'
import type { TableIndex } from './table-index.ts'

const HEAD_BYTES = 12
const LINE_BYTES = 28
const LINE = { separatorEnd: 0, blockEnd: 4, rawBytes: 8, least: 12, greatest: 20 } as const
/** A frame of the block cache. A page is larger only if a single separator is. */
const PAGE_BYTES = 8192

/** Where a block is in its file, and its size when decompressed. */
export interface BlockPlace {
  readonly offset: number
  readonly storedBytes: number
  readonly rawBytes: number
}

/** The number behind the last block of the page that begins with block `first`. */
export function pageEnd(index: TableIndex, first: number): number {
  let end = first
  for (let sizeBytes = HEAD_BYTES; end < index.blockCount; end++) {
    sizeBytes += LINE_BYTES + index.separator(end).length
    if (sizeBytes > PAGE_BYTES && end > first) break
  }
  return end
}

/** The page of blocks [first, end). @param bounds two timestamps for each block of the table */
export function encodePage(
  index: TableIndex,
  bounds: Float64Array,
  first: number,
  end: number,
): Uint8Array {
  const out = new ByteWriter(PAGE_BYTES)
    .u32(end - first)
    .u32(first)
    .u32(index.offset(first))
  const { keys, keyOffsets } = index.parts
  for (let block = first; block < end; block++) {
    out.u32(keyOffsets[block + 1] - keyOffsets[first])
    out.u32(index.offset(block + 1)).u32(index.rawBytes(block))
    out.raw(new Uint8Array(bounds.buffer, bounds.byteOffset + block * 16, 16))
  }
  return out.raw(keys.subarray(keyOffsets[first], keyOffsets[end])).view()
}

/** Blocks have their numbers in the table. */
export class IndexPage {
  /** The page has the blocks [first, end). */
  readonly first: number
  readonly end: number
  readonly #page: BlockBytes
  readonly #separatorsAt: number

  /** Borrows the bytes. @throws CORRUPTION when the lines do not fit into them */
  constructor(page: BlockBytes) {
    const { view, start, end } = page
    const count = end - start < HEAD_BYTES ? 0 : view.getUint32(start, true)
    this.#page = page
    this.#separatorsAt = start + HEAD_BYTES + count * LINE_BYTES
    if (count === 0 || this.#separatorsAt > end) {
      throw corruption(`a page of the index has ${end - start} bytes for ${count} blocks`)
    }
    this.first = view.getUint32(start + 4, true)
    this.end = this.first + count
  }

  /** @throws CORRUPTION when the table's top gives the page other blocks */
  expectBlocks(first: number, end: number): void {
    if (first === this.first && end === this.end) return
    throw corruption(
      `the page of blocks ${first} to ${end - 1} has ${this.first} to ${this.end - 1}`,
    )
  }

  /** The first block whose separator is at or after `key`; `end` when there is none. */
  find(key: Uint8Array): number {
    const { view, end } = this.#page
    const keyView = scratchCopyOf(key)
    let low = this.first
    let high = this.end
    while (low < high) {
      const middle = (low + high) >>> 1
      const to = Math.min(this.#separatorAt(middle + 1), end)
      const from = Math.min(this.#separatorAt(middle), to)
      if (compareKeys(view, from, to - from, keyView, key.length) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  /** A view. */
  separator(block: number): Uint8Array {
    return this.#page.bytes.subarray(this.#separatorAt(block), this.#separatorAt(block + 1))
  }

  #separatorAt(block: number): number {
    if (block === this.first) return this.#separatorsAt
    return this.#separatorsAt + this.#u32(block - 1, LINE.separatorEnd)
  }

  placeOf(block: number): BlockPlace {
    const { view, start } = this.#page
    const offset =
      block === this.first ? view.getUint32(start + 8, true) : this.#u32(block - 1, LINE.blockEnd)
    const storedBytes = this.#u32(block, LINE.blockEnd) - offset
    return { offset, storedBytes, rawBytes: this.#u32(block, LINE.rawBytes) }
  }

  leastTimestamp(block: number): number {
    return this.#page.view.getFloat64(this.#lineOf(block) + LINE.least, true)
  }

  greatestTimestamp(block: number): number {
    return this.#page.view.getFloat64(this.#lineOf(block) + LINE.greatest, true)
  }

  #u32(block: number, field: number): number {
    return this.#page.view.getUint32(this.#lineOf(block) + field, true)
  }

  #lineOf(block: number): number {
    return this.#page.start + HEAD_BYTES + (block - this.first) * LINE_BYTES
  }
}
