import type { ByteWriter } from '../../codec/bytes.ts'
import type { WalkedExtent } from '../../codec/located-extent.ts'
import type { OpenPage } from '../../codec/table/record-runs.ts'

/** A walk over the extents of one partition (reads/extent-scan.ts). */
export interface ExtentWalk {
  readonly isForward: boolean
  /** Takes each row in turn. */
  readonly extent: WalkedExtent
  /** @returns whether the walk goes on */
  readonly visit: (extent: WalkedExtent) => boolean
}

/**
 * A cursor over the rows of one source (a memtable, a table or a level) at a snapshot. It shows one
 * row for each key: the newest version that the snapshot sees. That may be a delete, which hides
 * the key in older sources (merged-scan.ts). Outside the bounds of its scan it may end early.
 */
export interface RowCursor {
  readonly valid: boolean
  /** The sequence of the row's version. Only when valid. */
  readonly sequence: number
  /** To the first row with a key at or after `key`. */
  seek(key: Uint8Array): void
  /** To the last row with a key before `key`. */
  seekBefore(key: Uint8Array): void
  /** Forward by one key. Only when valid. */
  next(): void
  /** Backward by one key. Only when valid. */
  prev(): void
  /**
   * Visits the row, which is an extent, and then its neighbours in this source. It stops before
   * `limit`, a base offset, and before anything that needs the merge: a delete, a second version, a
   * row above the snapshot, or another block or pack. The cursor stays at the last visited row.
   * @returns what the last visit has returned
   */
  walkExtents(walk: ExtentWalk, limit: number): boolean
  /**
   * Appends records behind the row to a page. It stops before the key `limit`, and may stop before
   * any other row. The cursor stays at the last row in the page. Only tables have it.
   */
  putRun?(page: OpenPage, limit: Uint8Array): void
  /** The row's key; good until the cursor moves. Only when valid. */
  key(): Uint8Array
  /** The row's value; empty for a delete. Good until the cursor moves. Only when valid. */
  value(): Uint8Array
  isDelete(): boolean
  /** Whether the row's key begins with `prefix`. Always the same prefix. Only when valid. */
  hasPrefix(prefix: Uint8Array): boolean
  /** Appends the length of the key's rest from byte `from` on, then that rest. Only when valid. */
  putKey(out: ByteWriter, from: number): void
  /** Appends the value's length, then the value. Only when valid. @returns where it begins */
  putValue(out: ByteWriter): number
}
