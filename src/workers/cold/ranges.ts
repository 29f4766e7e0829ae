/**
 * Turns the misses of a request into ranges of tables' files. A miss fetches its block alone,
 * unless it borders on an earlier fetch of the table. That is a scan, perhaps page after page, and
 * it gets four times as much each time, in its own direction. A fetch that turns back is no scan:
 * else two neighbours that are read again and again would fetch more each time. Main may
 * widen a fetch for the local cache (main/shard/cache-fill.ts).
 */
import type { BlockPlace } from '../../codec/table/index-page.ts'
import { blockId, type Carried } from '../../shared/tables/carried.ts'
import type { ColdRead } from '../../shared/tables/cold-read.ts'
import type { TableHandle } from '../../shared/tables/table-handle.ts'

const RANGE_BYTES_MAX = 1024 * 1024
const GROWTH = 4
/** The borders of so many fetches are kept. */
const FETCHES_KEPT = 1024

/** Bytes of a table's file; with a length of 0, the table's memory. */
export interface Range {
  readonly table: TableHandle
  readonly offset: number
  length: number
  readonly isDamaged: boolean
  /** By their ids; the memory has an id and no place. */
  readonly parts: Map<number, BlockPlace | undefined>
}

export class Ranges {
  /** By the id of the block behind a fetch, and minus that of the one before: the fetch's bytes. */
  readonly #borders = new Map<number, number>()
  readonly #isUnderWay: (id: number) => boolean

  /** @param isUnderWay whether a fetch brings the part already */
  constructor(isUnderWay: (id: number) => boolean) {
    this.#isUnderWay = isUnderWay
  }

  /**
   * Call it while the request's blocks can still be read: a paged index needs its pages.
   * @param gapBytes ranges that lie so near each other become one
   */
  of(misses: readonly ColdRead[], carried: Carried, gapBytes: number): Range[] {
    const taken = new Set<number>()
    const isFree = (id: number): boolean => !taken.has(id) && !this.#isUnderWay(id)
    const ranges: Range[] = []
    for (const miss of misses) {
      if (!isFree(blockId(miss.table, miss.block))) continue
      const range = this.#around(miss, carried, isFree)
      for (const id of range.parts.keys()) taken.add(id)
      ranges.push(range)
    }
    return joined(ranges, gapBytes)
  }

  #around(miss: ColdRead, carried: Carried, isFree: (id: number) => boolean): Range {
    const { table, block, place, isDamaged } = miss
    const id = blockId(table, block)
    const parts = new Map([[id, place]])
    let [offset, length] = [place?.offset ?? 0, place?.storedBytes ?? 0]
    const memory = table.memory ?? carried.memoryOf(table.name)
    // Neighbouring pages are wanted by chance, and a scan needs few of them.
    if (place === undefined || isDamaged || memory === undefined || block >= memory.blockCount) {
      return { table, offset, length, isDamaged, parts }
    }
    const step = this.#borders.has(id) ? 1 : -1
    const wantedBytes = Math.min(RANGE_BYTES_MAX, GROWTH * (this.#borders.get(step * id) ?? 0))
    const isScan = wantedBytes > 0
    this.#borders.delete(step * id)
    const index = table.indexOf(memory)
    let last = block
    while (length < wantedBytes && last + step >= 0 && last + step < memory.blockCount) {
      const next =
        isFree(blockId(table, last + step)) && placeIfHere(() => index.placeOf(last + step))
      if (!next) break
      last += step
      parts.set(blockId(table, last), next)
      offset = Math.min(offset, next.offset)
      length += next.storedBytes
    }
    for (const way of isScan ? [step] : [1, -1]) {
      this.#keepBorder(way * blockId(table, last + way), length)
    }
    return { table, offset, length, isDamaged, parts }
  }

  #keepBorder(border: number, length: number): void {
    this.#borders.set(border, length)
    for (const oldest of this.#borders.keys()) {
      if (this.#borders.size <= 2 * FETCHES_KEPT) break
      this.#borders.delete(oldest)
    }
  }
}

function placeIfHere(placeOf: () => BlockPlace): BlockPlace | undefined {
  try {
    return placeOf()
  } catch {
    // The block's page is missing or damaged. The scan meets that if it comes so far.
    return undefined
  }
}

function joined(ranges: Range[], gapBytes: number): Range[] {
  if (ranges.length < 2) return ranges
  const result: Range[] = []
  for (const range of ranges.sort(
    (a, b) => a.table.number - b.table.number || a.offset - b.offset,
  )) {
    const last = result.at(-1)
    if (last === undefined || !canJoin(last, range, gapBytes)) result.push(range)
    else {
      last.length = range.offset + range.length - last.offset
      for (const [id, place] of range.parts) last.parts.set(id, place)
    }
  }
  return result
}

function canJoin(first: Range, second: Range, gapBytes: number): boolean {
  return (
    first.table === second.table &&
    first.length > 0 &&
    !(first.isDamaged || second.isDamaged) &&
    second.offset - (first.offset + first.length) <= gapBytes &&
    second.offset + second.length - first.offset <= RANGE_BYTES_MAX
  )
}
