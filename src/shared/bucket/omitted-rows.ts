/**
 * Ranges of keys whose puts a flush or a tail writes as deletes (main/storage/transient-rows.ts).
 * They travel to an I/O thread as one buffer, since a shard may have thousands.
 */
import { compareBytes, compareKeys, viewOf } from '../../codec/bytes.ts'
import { ROW_TYPE } from '../../codec/keys.ts'
import { deletePuts } from '../../codec/row-batch.ts'
import { packBatches, unpackBatches } from '../threads/packed-batches.ts'

export interface RowRange {
  readonly gte: Uint8Array
  readonly lt: Uint8Array
}

/** Sorts the ranges, and joins those that touch. */
export function packRanges(ranges: readonly RowRange[]): Uint8Array {
  const bounds: Uint8Array[] = []
  for (const { gte, lt } of ranges.toSorted((a, b) => compareBytes(a.gte, b.gte))) {
    if (compareBytes(gte, lt) >= 0) continue
    const end = bounds.at(-1)
    if (end === undefined || compareBytes(end, gte) < 0) bounds.push(gte, lt)
    else if (compareBytes(end, lt) < 0) bounds[bounds.length - 1] = lt
  }
  return packBatches(bounds)
}

export class OmittedRows {
  /** Ascending: the beginning of a range, its end, the next beginning. */
  readonly #bounds: readonly DataView[]

  /** @param packed from packRanges() */
  constructor(packed: Uint8Array) {
    this.#bounds = unpackBatches(packed).map(viewOf)
  }

  static allRecords(): OmittedRows {
    const [gte, lt] = [Uint8Array.of(ROW_TYPE.record), Uint8Array.of(ROW_TYPE.record + 1)]
    return new OmittedRows(packRanges([{ gte, lt }]))
  }

  has(key: DataView, start: number, length: number): boolean {
    const bounds = this.#bounds
    let [low, high] = [0, bounds.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      const bound = bounds[middle]
      if (compareKeys(key, start, length, bound, bound.byteLength) < 0) high = middle
      else low = middle + 1
    }
    return low % 2 === 1
  }

  /** A row batch with deletes in place of these puts. */
  leftOutOf(batch: Uint8Array): Uint8Array {
    if (this.#bounds.length === 0) return batch
    const view = viewOf(batch)
    return deletePuts(batch, row => this.has(view, row.keyStart, row.keyLength))
  }
}
