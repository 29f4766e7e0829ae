/**
 * The index of a table whose memory is paged (table-memory.ts). The memory leads to a page, and the
 * page to the block. Page `p` has the number `blockCount + p` among the table's blocks.
 */
import { compareBytes, equalBytes } from '../../codec/bytes.ts'
import { located } from '../../codec/errors.ts'
import type { BlockBytes } from '../../codec/table/block-cursor.ts'
import { type BlockPlace, IndexPage } from '../../codec/table/index-page.ts'
import type { BlockIndex, TableMemory } from './table-memory.ts'

export class PagedIndex implements BlockIndex {
  readonly name: string
  readonly blockCount: number
  readonly #memory: TableMemory
  readonly #blockOf: (number: number) => BlockBytes

  /** @param blockOf gives a block or page, good until the end of the request */
  constructor(memory: TableMemory, blockOf: (number: number) => BlockBytes) {
    this.name = memory.name
    this.blockCount = memory.blockCount
    this.#memory = memory
    this.#blockOf = blockOf
  }

  findBlock(key: Uint8Array): number {
    const pages = this.#memory.index
    const page = pages.find(key)
    return page === pages.blockCount ? this.blockCount : this.#read(page).find(key)
  }

  separator(block: number): Uint8Array {
    const { index, firstBlocks } = this.#memory
    const page = this.#pageOf(block)
    // The separator of a page's last block is that of the page.
    const isLast = block === firstBlocks[page + 1] - 1
    return isLast ? index.separator(page) : this.#read(page).separator(block)
  }

  isSeparator(block: number, key: Uint8Array): boolean {
    return equalBytes(this.separator(block), key)
  }

  /** Also tells the place of a page. */
  placeOf(block: number): BlockPlace {
    if (block < this.blockCount) return this.#read(this.#pageOf(block)).placeOf(block)
    const place = this.#memory.placeOf(block - this.blockCount)
    return { ...place, offset: this.#memory.pagesOffset + place.offset }
  }

  firstReaching(first: number, timestamp: number, last: Uint8Array): number {
    const memory = this.#memory
    for (let block = first; block < this.blockCount; ) {
      const number = memory.firstReaching(this.#pageOf(block), timestamp, last)
      if (number === memory.index.blockCount) break
      const page = this.#read(number)
      for (block = Math.max(block, page.first); block < page.end; block++) {
        if (page.greatestTimestamp(block) >= timestamp) return block
        if (compareBytes(page.separator(block), last) > 0) return this.blockCount
      }
    }
    return this.blockCount
  }

  #pageOf(block: number): number {
    const { firstBlocks } = this.#memory
    let [low, high] = [0, firstBlocks.length - 2]
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      if (firstBlocks[middle] <= block) low = middle
      else high = middle - 1
    }
    return low
  }

  #read(number: number): IndexPage {
    const { firstBlocks, pagesOffset, index } = this.#memory
    const bytes = this.#blockOf(this.blockCount + number)
    return located({ file: this.name, offset: pagesOffset + index.offset(number) }, () => {
      const page = new IndexPage(bytes)
      page.expectBlocks(firstBlocks[number], firstBlocks[number + 1])
      return page
    })
  }
}
