/** A cursor over a level. Its tables are disjoint; each is opened when the cursor comes to it. */
import type { ByteWriter } from '../../codec/bytes.ts'
import type { OpenPage } from '../../codec/table/record-runs.ts'
import type { ExtentWalk, RowCursor } from '../memtable/row-cursor.ts'
import type { ScanBounds } from '../memtable/scan-bounds.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import { findTable } from './open-tables.ts'

export class LevelCursor implements RowCursor {
  readonly #level: readonly TableHandle[]
  readonly #bounds: ScanBounds
  readonly #borrow: (table: TableHandle) => RowCursor
  /** The table of #cursor. */
  #table = -1
  #cursor: RowCursor | undefined

  /** @param borrow gives a cursor of a table, for the time of the request */
  constructor(
    level: readonly TableHandle[],
    bounds: ScanBounds,
    borrow: (table: TableHandle) => RowCursor,
  ) {
    this.#bounds = bounds
    this.#level = level
    this.#borrow = borrow
  }

  get valid(): boolean {
    return this.#cursor?.valid === true
  }

  get sequence(): number {
    return this.#standing.sequence
  }

  seek(key: Uint8Array): void {
    const table = findTable(this.#level, key)
    this.#open(table)?.seek(key)
    this.#forward()
  }

  seekBefore(key: Uint8Array): void {
    const table = findTable(this.#level, key)
    this.#open(Math.min(table, this.#level.length - 1))?.seekBefore(key)
    this.#backward()
  }

  next(): void {
    this.#cursor?.next()
    this.#forward()
  }

  prev(): void {
    this.#cursor?.prev()
    this.#backward()
  }

  walkExtents(walk: ExtentWalk, limit: number): boolean {
    return this.#standing.walkExtents(walk, limit)
  }

  putRun(page: OpenPage, limit: Uint8Array): void {
    this.#standing.putRun?.(page, limit)
  }

  key(): Uint8Array {
    return this.#standing.key()
  }

  value(): Uint8Array {
    return this.#standing.value()
  }

  isDelete(): boolean {
    return this.#standing.isDelete()
  }

  hasPrefix(prefix: Uint8Array): boolean {
    return this.#standing.hasPrefix(prefix)
  }

  putKey(out: ByteWriter, from: number): void {
    this.#standing.putKey(out, from)
  }

  putValue(out: ByteWriter): number {
    return this.#standing.putValue(out)
  }

  get #standing(): RowCursor {
    if (this.#cursor === undefined) throw new Error('the cursor is not valid')
    return this.#cursor
  }

  /** At the end of a table, to the next table's first row that the view sees. */
  #forward(): void {
    while (this.#cursor?.valid === false && this.#table + 1 < this.#level.length) {
      const { smallestKey } = this.#level[this.#table + 1].description
      if (this.#bounds.isAbove(smallestKey)) return
      this.#open(this.#table + 1)?.seek(smallestKey)
    }
  }

  #backward(): void {
    while (this.#cursor?.valid === false && this.#table > 0) {
      if (this.#bounds.isBelow(this.#level[this.#table - 1].description.greatestKey)) return
      const { smallestKey } = this.#level[this.#table].description
      this.#open(this.#table - 1)?.seekBefore(smallestKey)
    }
  }

  #open(table: number): RowCursor | undefined {
    if (table < 0 || table >= this.#level.length) {
      this.#table = -1
      this.#cursor = undefined
    } else if (table !== this.#table) {
      this.#cursor = undefined
      this.#cursor = this.#borrow(this.#level[table])
      this.#table = table
    }
    return this.#cursor
  }
}
