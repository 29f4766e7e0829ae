/**
 * Widens fetches while all tables fit into the local cache. Nothing is evicted then, so the blocks
 * around a miss spare later gets, and the cache is warm after a fraction of them. Each group of
 * blocks is fetched whole at most once, so the extra bytes are no more than the tables have.
 */
import type { FileRange } from '../../shared/bucket/io-tasks.ts'
import type { TableMemory } from '../../shared/tables/table-memory.ts'

/** About 100 KB, which a bucket sends hardly later than one block. */
const GROUP_BLOCKS = 16
/** Only blocks with large rows make a larger group. */
const GROUP_BYTES_MAX = 256 * 1024

/** The groups of one table that were fetched. */
export class CacheFill {
  readonly #fetched = new Set<number>()

  /**
   * @param memory of the table; a whole one
   * @returns the group of blocks that has the range, if it is to be fetched now
   */
  around(memory: TableMemory, { offset, length }: FileRange): FileRange | undefined {
    const startOf = (group: number): number =>
      memory.index.offset(Math.min(group * GROUP_BLOCKS, memory.blockCount))
    let [group, end] = [0, Math.ceil(memory.blockCount / GROUP_BLOCKS)]
    while (end - group > 1) {
      const middle = (group + end) >>> 1
      if (startOf(middle) <= offset) group = middle
      else end = middle
    }
    const [from, to] = [startOf(group), startOf(group + 1)]
    const isWanted = offset + length <= to && to - from <= GROUP_BYTES_MAX
    if (!isWanted || this.#fetched.has(group)) return undefined
    this.#fetched.add(group)
    return { offset: from, length: to - from }
  }
}
