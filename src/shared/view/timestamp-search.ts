/**
 * The first row, in key order, that reaches a timestamp. Each source gives the keys of its own rows
 * that do, in order, old versions among them. The least key of all is read through the view: if
 * its newest version reaches the timestamp too, that is the answer. No row is missed, since the
 * source that has the newest version gives the key as well.
 */
import { compareBytes } from '../../codec/bytes.ts'
import { hasPrefix, prefixEnd } from '../../codec/keys.ts'
import type { MemtableCursor } from '../memtable/memtable-cursor.ts'
import { rowVisits } from '../memtable/row-visits.ts'
import { sideBySide } from '../tables/cold-read.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import { findTable } from './open-tables.ts'

export interface TimestampSearch {
  /** Only keys with this prefix, at or after `from`. */
  readonly prefix: Uint8Array
  readonly from: Uint8Array
  readonly timestamp: number
  /** The timestamp of a row that is no delete; undefined when it has none. */
  readonly timestampOf: (key: Uint8Array, value: Uint8Array) => number | undefined
}

/** A key and a value, copied. */
export interface FoundRow {
  key: Uint8Array
  value: Uint8Array
}

/**
 * @param sources keysInMemtable() and keysInLevel()
 * @param get reads a row as the view sees it
 */
export function firstReaching(
  search: TimestampSearch,
  sources: readonly Iterator<Uint8Array, undefined>[],
  get: (key: Uint8Array) => Uint8Array | undefined,
): FoundRow | undefined {
  const keys: (Uint8Array | undefined)[] = []
  sideBySide(sources, source => keys.push(source.next().value))
  for (;;) {
    let least: Uint8Array | undefined
    for (const key of keys) {
      if (key !== undefined && (least === undefined || compareBytes(key, least) < 0)) least = key
    }
    if (least === undefined) return undefined
    const value = get(least)
    if (value !== undefined && reaches(search, least, value)) {
      return { key: least, value: value.slice() }
    }
    for (const [i, key] of keys.entries()) {
      if (key !== undefined && compareBytes(key, least) === 0) keys[i] = sources[i].next().value
    }
  }
}

export function* keysInMemtable(
  search: TimestampSearch,
  cursor: MemtableCursor,
): Generator<Uint8Array, undefined> {
  for (cursor.seek(search.from); cursor.valid && cursor.hasPrefix(search.prefix); cursor.next()) {
    rowVisits.add()
    if (!cursor.isDelete() && reaches(search, cursor.key(), cursor.value())) {
      yield cursor.key().slice()
    }
  }
}

/**
 * Reads only blocks whose greatest timestamp reaches the one that is searched for, and opens a
 * table only when those before it have no more such rows.
 * @param level disjoint tables in key order: a level, or one table of level 0
 */
export function* keysInLevel(
  search: TimestampSearch,
  level: readonly TableHandle[],
): Generator<Uint8Array, undefined> {
  const { prefix, from, timestamp } = search
  // No row type is 0xff, so the prefix has an end.
  const end = prefixEnd(prefix) as Uint8Array
  for (let table = findTable(level, from); table < level.length; table++) {
    if (level[table].isPast(prefix)) return
    if (!level[table].mayHoldPrefix(prefix)) continue
    const { cursor, index } = level[table].versions()
    const first = index.findBlock(from)
    const reaching = (block: number): number => index.firstReaching(block, timestamp, end)
    for (let block = reaching(first); block < index.blockCount; block = reaching(block + 1)) {
      // The seek may end in the next block, whose bounds are looked at first.
      let isInside =
        block === first
          ? cursor.seekGE(from) && cursor.blockNumber === block
          : cursor.seekBlock(block)
      for (; isInside; isInside = cursor.nextInBlock()) {
        const key = cursor.keyBytes.subarray(0, cursor.keyLength)
        if (!hasPrefix(key, prefix)) return
        rowVisits.add()
        if (!cursor.isDelete && reaches(search, key, cursor.value())) yield key.slice()
      }
    }
  }
}

function reaches(search: TimestampSearch, key: Uint8Array, value: Uint8Array): boolean {
  const timestamp = search.timestampOf(key, value)
  return timestamp !== undefined && timestamp >= search.timestamp
}
