/**
 * A cursor over the rows of a view within bounds. It merges the cursors of the sources. When
 * several have a key, the newest source's version counts; a delete hides the key. Seeking outside
 * the bounds is allowed. Every move may throw ColdRead or LongRead.
 */
import { type ByteWriter, compareBytes } from '../../codec/bytes.ts'
import { keyNumber, prefixEnd } from '../../codec/keys.ts'
import type { OpenPage } from '../../codec/table/record-runs.ts'
import type { ExtentWalk, RowCursor } from '../memtable/row-cursor.ts'
import { rowVisits } from '../memtable/row-visits.ts'
import type { ScanBounds } from '../memtable/scan-bounds.ts'
import { type ColdRead, misses } from '../tables/cold-read.ts'

/** A run copies its block, which sources whose keys alternate should not pay for each row. */
const RUN_ROWS_MIN = 4

export class MergedScan {
  readonly bounds: ScanBounds
  /** Whether the next moves stop at deleted keys too. */
  showsDeletes = false
  readonly #sources: readonly RowCursor[]
  /** The source with the row, -1 when there is none. */
  #current = -1
  #forward = true
  /** The source of the last putRun(), and how many rows it has had in a row without a run. */
  #streakSource = -1
  #streak = 0
  #shortRuns = 0
  /** The result of #end(), once it is needed for runs. */
  #runsEnd: Uint8Array | undefined = undefined

  /** @param sources newest first */
  constructor(sources: readonly RowCursor[], bounds: ScanBounds) {
    this.#sources = sources
    this.bounds = bounds
  }

  get valid(): boolean {
    return this.#current >= 0
  }

  seekFirst(): void {
    this.#seekAll(this.bounds.lower ?? this.bounds.prefix, true)
  }

  seekLast(): void {
    const end = this.#end()
    // Only a prefix of 0xff bytes has no end, and no row type is 0xff.
    if (end === undefined) this.#current = -1
    else this.seekBefore(end)
  }

  /** To the first row with a key at or after `key`. */
  seek(key: Uint8Array): void {
    if (this.bounds.isBelow(key)) this.seekFirst()
    else this.#seekAll(key, true)
  }

  /** To the first row with a key after `key`; undefined: to the first of all. */
  seekAfter(key: Uint8Array | undefined): void {
    if (key === undefined) this.seekFirst()
    else this.seek(key)
    if (key && this.valid && Buffer.compare(this.key(), key) === 0) this.next()
  }

  /** To the last row with a key before `key`. */
  seekBefore(key: Uint8Array): void {
    this.#seekAll(this.bounds.isAbove(key) ? (this.#end() ?? key) : key, false)
  }

  #seekAll(key: Uint8Array, forward: boolean): void {
    this.#current = -1
    let cold: ColdRead | undefined
    for (const source of this.#sources) {
      try {
        if (forward) source.seek(key)
        else source.seekBefore(key)
      } catch (error) {
        cold = misses.note(error, cold)
      }
    }
    if (cold !== undefined) throw cold
    this.#forward = forward
    this.#settle()
  }

  next(): void {
    const from = this.#leave()
    if (!this.#forward) this.#turn(from, true)
    this.#step(from)
    this.#settle()
  }

  prev(): void {
    const from = this.#leave()
    if (this.#forward) this.#turn(from, false)
    this.#step(from)
    this.#settle()
  }

  /**
   * In a scan of one partition's extents: lets the source with the row walk on by itself, as far as
   * no other source has a key. See RowCursor.walkExtents().
   */
  walkExtents(walk: ExtentWalk): boolean {
    const { isForward } = walk
    const current = this.#sources[this.#current]
    // The other sources stand on the wrong side until the next move has turned the scan.
    if (isForward !== this.#forward) return current.walkExtents(walk, keyNumber(current.key()))
    let limit = isForward ? Number.MAX_SAFE_INTEGER : -1
    for (const source of this.#sources) {
      if (source === current || !source.valid || !source.hasPrefix(this.bounds.prefix)) continue
      const baseOffset = keyNumber(source.key())
      limit = isForward ? Math.min(limit, baseOffset) : Math.max(limit, baseOffset)
    }
    return current.walkExtents(walk, limit)
  }

  /**
   * In a forward scan of records: lets the source with the row append the following ones to the
   * page, as far as no other source has a key. See RowCursor.putRun().
   */
  putRun(page: OpenPage): void {
    const current = this.#sources[this.#current]
    if (this.#streakSource !== this.#current) {
      // The first source of a scan has a run on trust: most scans have only one.
      this.#streak = this.#streakSource < 0 ? RUN_ROWS_MIN : 0
      this.#streakSource = this.#current
    }
    if (++this.#streak < RUN_ROWS_MIN || page.rowsLeft < RUN_ROWS_MIN) return
    if (current.putRun === undefined) return
    this.#runsEnd ??= this.#end() as Uint8Array
    let limit = this.#runsEnd
    for (const source of this.#sources) {
      if (source === current || !source.valid) continue
      if (compareBytes(source.key(), limit) < 0) limit = source.key()
    }
    const { rowsLeft } = page
    current.putRun(page, limit)
    // Each short run makes the next try wait longer, as among many deletes or versions.
    if (rowsLeft - page.rowsLeft < RUN_ROWS_MIN) this.#streak = -RUN_ROWS_MIN * this.#shortRuns++
    else this.#shortRuns = 0
  }

  /** Leaves the row, as if there were no more. */
  end(): void {
    this.#current = -1
  }

  /** Only with `showsDeletes` can it be true. */
  isDelete(): boolean {
    return this.#sources[this.#current].isDelete()
  }

  /** The sequence of the row's version. */
  get sequence(): number {
    return this.#sources[this.#current].sequence
  }

  /** Good until the cursor moves. */
  key(): Uint8Array {
    return this.#sources[this.#current].key()
  }

  /** Good until the cursor moves. */
  value(): Uint8Array {
    return this.#sources[this.#current].value()
  }

  /** Appends the length of the key's rest from byte `from` on, then that rest. */
  putKey(out: ByteWriter, from: number): void {
    this.#sources[this.#current].putKey(out, from)
  }

  /** Appends the value's length, then the value. @returns where the value begins */
  putValue(out: ByteWriter): number {
    return this.#sources[this.#current].putValue(out)
  }

  /** The least key above the bounds. */
  #end(): Uint8Array | undefined {
    return this.bounds.upper ?? prefixEnd(this.bounds.prefix)
  }

  /** The source with the row. If it throws while it moves, the scan stays invalid. */
  #leave(): RowCursor {
    const current = this.#sources[this.#current]
    this.#current = -1
    return current
  }

  /** Moves every source that is at the key of `current` by one, in the scan's direction. */
  #step(current: RowCursor): void {
    if (this.#sources.length > 1) {
      const key = current.key()
      for (const source of this.#sources) {
        if (source === current || !source.valid || compareBytes(source.key(), key) !== 0) continue
        if (this.#forward) source.next()
        else source.prev()
      }
    }
    if (this.#forward) current.next()
    else current.prev()
  }

  /** Brings the other sources to the other side of the key of `current`. */
  #turn(current: RowCursor, forward: boolean): void {
    this.#forward = forward
    if (this.#sources.length === 1) return
    const key = current.key().slice()
    for (const source of this.#sources) {
      if (source === current) continue
      if (forward) source.seek(key)
      else {
        // A source that has the key itself stays there: #step() moves it.
        source.seek(key)
        if (!source.valid || compareBytes(source.key(), key) !== 0) source.seekBefore(key)
      }
    }
  }

  /** Finds the source with the next key in the scan's direction, and skips deletes. */
  #settle(): void {
    for (;;) {
      const best = this.#sources.length === 1 ? this.#only() : this.#nearest()
      if (best < 0) return
      const source = this.#sources[best]
      if (!this.#isInside(source)) return
      rowVisits.add()
      if (!source.isDelete() || this.showsDeletes) {
        this.#current = best
        return
      }
      this.#step(source)
    }
  }

  /** Looks only at the bound that the scan moves towards: a seek has kept to the other one. */
  #isInside(source: RowCursor): boolean {
    const { bounds } = this
    const edge = this.#forward ? bounds.upper : bounds.lower
    if (edge === undefined) return source.hasPrefix(bounds.prefix)
    const order = compareBytes(source.key(), edge)
    return this.#forward ? order < 0 : order >= 0
  }

  #only(): number {
    return this.#sources[0].valid ? 0 : -1
  }

  #nearest(): number {
    let best = -1
    for (let i = 0; i < this.#sources.length; i++) {
      const source = this.#sources[i]
      if (!source.valid) continue
      if (best < 0) {
        best = i
        continue
      }
      const order = compareBytes(source.key(), this.#sources[best].key())
      // On equal keys the earlier, newer source stays.
      if (this.#forward ? order < 0 : order > 0) best = i
    }
    return best
  }
}
