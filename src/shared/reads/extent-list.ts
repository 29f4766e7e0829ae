/** Gathers a forward list of extents from runs (view/pack-runs.ts), as a fetch does. */
import type { Extent, ExtentLocation } from '../../api.ts'
import type { ExtentSink } from '../../codec/table/pack-extents.ts'
import { rowVisits } from '../memtable/row-visits.ts'

export interface ListRange {
  minOffset: number
  maxOffset: number
  limit: number
  includeObject: boolean
}

export class ListedRuns implements ExtentSink {
  readonly extents: Extent[] = []
  offset: number
  /** Undefined while the list goes on. */
  endOfStream: boolean | undefined = undefined
  readonly #range: ListRange

  constructor(range: ListRange) {
    this.#range = range
    this.offset = range.minOffset
  }

  expected(): number {
    return this.#range.limit - this.extents.length
  }

  add(extent: ExtentLocation): boolean {
    const { limit, maxOffset, includeObject } = this.#range
    if (this.extents.length === limit) {
      this.endOfStream = false
      return false
    }
    const { baseOffset, lastOffset, maxTimestamp, position, sizeBytes, objectId } = extent
    const value: Extent = { baseOffset, lastOffset, maxTimestamp, position, sizeBytes, objectId }
    if (includeObject) {
      value.object = { footerPosition: extent.footerPosition, sizeBytes: extent.objectSizeBytes }
    }
    rowVisits.add()
    this.extents.push(value)
    this.offset = lastOffset + 1
    if (lastOffset >= maxOffset) this.endOfStream = true
    return lastOffset < maxOffset
  }
}
