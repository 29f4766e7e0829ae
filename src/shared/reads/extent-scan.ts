/**
 * A cursor over the extents of one partition. It never goes below the first one, where retention
 * has left a delete for each extent that it dropped.
 *
 * The first extent is the one that holds the log's start offset. It may begin before that offset,
 * so its key is not known: seeks are moved up to the start offset, and prev() ends at that extent.
 */
import { KeyBuilder, keyNumber } from '../../codec/keys.ts'
import { type ExtentSpan, WalkedExtent } from '../../codec/located-extent.ts'
import { decodeExtent, type ExtentRow, type PartitionRow } from '../../codec/rows.ts'
import type { ExtentWalk } from '../memtable/row-cursor.ts'
import type { MergedScan } from '../view/merged-scan.ts'
import type { ShardView } from '../view/shard-view.ts'

export interface StoredExtent extends ExtentRow {
  baseOffset: number
}

function storedExtent(key: Uint8Array, value: Uint8Array): StoredExtent {
  return Object.assign(decodeExtent(key, value), { baseOffset: keyNumber(key) })
}

export type LogOffsets = Pick<PartitionRow, 'startOffset' | 'nextOffset'>

const keys = new KeyBuilder()

export class ExtentScan {
  readonly #view: ShardView
  readonly #scan: MergedScan
  readonly #tp: Uint8Array
  readonly #startOffset: number

  constructor(view: ShardView, tp: Uint8Array, log: LogOffsets) {
    const { startOffset, nextOffset } = log
    // In an empty log no extent holds the start offset, so none would end a search backward.
    const lower = startOffset < nextOffset ? undefined : keys.extent(tp, startOffset).slice()
    this.#scan = view.cursor(keys.extentPrefix(tp), lower)
    this.#view = view
    this.#tp = tp
    this.#startOffset = startOffset
  }

  get valid(): boolean {
    return this.#scan.valid
  }

  extent(): StoredExtent {
    return storedExtent(this.#scan.key(), this.#scan.value())
  }

  /**
   * Visits the extents from the present one on, until `visit` returns false or the log ends. Each
   * source has long runs of them, which it reads without the merge. The scan stays at the extent
   * for which `visit` has returned false.
   */
  walk(isForward: boolean, visit: ExtentWalk['visit']): void {
    this.#walk({ isForward, extent: new WalkedExtent(), visit })
  }

  /** As walk(), but decodes only a third of a pack's columns. */
  walkSpans(isForward: boolean, visit: (extent: ExtentSpan) => boolean): void {
    this.#walk({ isForward, extent: new WalkedExtent(false), visit })
  }

  #walk(walk: ExtentWalk): void {
    while (this.valid && this.#scan.walkExtents(walk)) {
      if (walk.isForward) this.nextAfter(walk.extent)
      else this.prev()
    }
  }

  seekFirst(): void {
    this.seekOffset(this.#startOffset)
  }

  /**
   * As seekFirst(), before a walk forward. Retention mostly cuts a log where an extent begins. Then
   * one seek in each source finds that extent, and the scan need not turn around.
   */
  seekFirstForward(): void {
    const scan = this.#scan
    scan.showsDeletes = true
    scan.seek(keys.extent(this.#tp, this.#startOffset))
    scan.showsDeletes = false
    if (!this.valid || this.#isAtDelete || this.#baseOffset !== this.#startOffset) this.seekFirst()
  }

  seekLast(): void {
    this.seekAtOrBefore(Number.MAX_SAFE_INTEGER - 1)
  }

  /** To the extent that holds `offset`, else to the first one after it. */
  seekOffset(offset: number): void {
    const from = Math.max(offset, this.#startOffset)
    this.seekAtOrBefore(from)
    if (this.valid && (this.#baseOffset === from || this.extent().lastOffset >= from)) return
    this.#scan.seek(keys.extent(this.#tp, from))
  }

  /** To the extent that begins exactly at `offset`; false when there is none. */
  seekExact(offset: number): boolean {
    this.seekAtOrBefore(offset)
    return this.valid && this.#baseOffset === offset
  }

  /** To the last extent that begins at or before `offset`. */
  seekAtOrBefore(offset: number): void {
    this.#seekRow(Math.max(offset, this.#startOffset))
    if (this.#isAtDelete) this.#passDeletes()
    if (offset < this.#startOffset && this.valid && this.#baseOffset > offset) this.#scan.end()
  }

  /** To the last row at or before `offset`, which may be a delete. */
  #seekRow(offset: number): void {
    const scan = this.#scan
    scan.showsDeletes = true
    scan.seekBefore(keys.extent(this.#tp, offset + 1))
    scan.showsDeletes = false
  }

  /**
   * From a delete, back to the extent before it, which has mostly replaced the deleted one. A
   * memtable finds it without a look at the deletes in between. In a table they are passed one by
   * one, until a compaction drops them.
   */
  #passDeletes(): void {
    const offset = this.#baseOffset
    let baseOffset = this.#view.firstHolding(this.#tp, offset, 0)
    while (baseOffset !== undefined) {
      this.#seekRow(baseOffset)
      if (this.valid && !this.#isAtDelete && this.extent().lastOffset >= offset) return
      baseOffset = this.#view.firstHolding(this.#tp, offset, baseOffset + 1)
    }
    this.#scan.seekBefore(keys.extent(this.#tp, offset + 1))
  }

  /**
   * To the extent that follows `extent`, the present one. If that has replaced others, their
   * deletes lie in between: a seek passes them.
   */
  nextAfter(extent: Pick<StoredExtent, 'lastOffset'>): void {
    const scan = this.#scan
    scan.showsDeletes = true
    scan.next()
    scan.showsDeletes = false
    if (!this.#isAtDelete) return
    scan.seek(keys.extent(this.#tp, Math.max(extent.lastOffset + 1, this.#baseOffset)))
  }

  /** To the next row, even if its extent overlaps the present one. */
  next(): void {
    this.#scan.next()
  }

  prev(): void {
    const scan = this.#scan
    if (this.#baseOffset <= this.#startOffset) {
      scan.end()
      return
    }
    scan.showsDeletes = true
    scan.prev()
    scan.showsDeletes = false
    if (this.#isAtDelete) this.#passDeletes()
  }

  get #isAtDelete(): boolean {
    return this.valid && this.#scan.isDelete()
  }

  get #baseOffset(): number {
    return keyNumber(this.#scan.key())
  }
}
