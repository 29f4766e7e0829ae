/**
 * Lookups of offsets in memtables, by the rules of offset-lookup.ts: one, or a batch in passes.
 *
 * A lookup mostly waits for memory, so it counts the loads whose address another load gives. A
 * load that only decides a branch is not among them: the processor guesses, and goes on.
 *
 *   1. the partition's place, which has its hints (extent-hints.ts)
 *   2. unless the offset is in the list's last block, the place's map of the list (list-map.ts)
 *   3. the entry of lane 0, at a guessed address
 *   4. the node, both cache lines at once
 *
 * Only 3 and 4 are in the memtable. An offset in or right behind the extent that was found last
 * needs only 1 and 4, and a memtable that has only later extents only 1.
 *
 * Invariant: hints only name a node of the list. It is the answer if its own key, flags,
 * sequence and last offset say so. Else the chain of nodes tells which row is the last one.
 */
import { KeyBuilder, keyNumber } from '../../codec/keys.ts'
import { type LocatedExtent, lastOffsetAt, locateExtent } from '../../codec/located-extent.ts'
import type { ExtentHints } from '../memtable/extent-hints.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'
import { touchEntry } from '../memtable/list-map.ts'
import type { Memtable } from '../memtable/memtable.ts'
import { MemtableCursor } from '../memtable/memtable-cursor.ts'
import { currentExtent } from '../memtable/replacements.ts'
import {
  isNewestPut,
  numberKey,
  numberValueStart,
  SearchKey,
  touchNode,
} from '../memtable/row-nodes.ts'
import { ScanBounds } from '../memtable/scan-bounds.ts'
import { type LookupBatch, WINDOW } from './lookup-batch.ts'

/** As `deletedAt`: no older source may answer, and only a merging scan can tell. */
export const ALL_HIDDEN: number = Number.POSITIVE_INFINITY

/** Scratch; lookups never nest. */
const after = new SearchKey()
const keys = new KeyBuilder()
/** Never read. Writing here keeps the compiler from dropping the loads ahead. */
const touched = new Int32Array(1)

/**
 * @param memtables newest first
 * @returns the extent; else the `deletedAt` with which the lookup goes on to the tables
 */
export function extentInMemtables(
  memtables: readonly Memtable[],
  place: ExtentsPlace,
  offset: number,
  sequence: number,
): LocatedExtent | number {
  let deletedAt = -1
  let hints: ExtentHints | undefined
  for (let at = 0; at < memtables.length && deletedAt !== ALL_HIDDEN; at++) {
    const memtable = memtables[at]
    if (memtable.rowCount === 0) continue
    hints = hints === undefined ? place : hints.older
    if (hints.isAbove(memtable, place, offset, sequence)) continue
    const { atomics: words, data } = memtable.arena
    const entry = hints.guess(words, offset)
    let node = entry > 0 ? hints.nodeFrom(words, entry, offset) : -entry | 0
    touched[0] = touchNode(words, node)
    if (!holds(words, data, hints, node, offset, sequence)) {
      const last = lastRow(memtable, hints, node, offset)
      node = currentExtent(memtable, hints.list, last)
      if (!holds(words, data, hints, node, offset, sequence)) {
        deletedAt = Math.max(deletedAt, hiddenBy(memtable, last, sequence))
        continue
      }
    }
    const baseOffset = numberKey(words, node)
    return baseOffset > deletedAt
      ? locateExtent(data, numberValueStart(node), baseOffset)
      : ALL_HIDDEN
  }
  return deletedAt
}

/** Whether a node, which may be 0, is the extent of the offset. If so, the hints note it. */
function holds(
  words: Int32Array,
  data: DataView,
  hints: ExtentHints,
  node: number,
  offset: number,
  sequence: number,
): boolean {
  if (node === 0 || !isNewestPut(words, node, sequence)) return false
  const baseOffset = numberKey(words, node)
  const lastOffset = lastOffsetAt(data, numberValueStart(node))
  if (offset < baseOffset || offset > lastOffset) return false
  hints.noteFound(words, node, baseOffset, lastOffset)
  return true
}

/** The oldest version of the last key at or before the offset; 0 when there is none. */
function lastRow(memtable: Memtable, hints: ExtentHints, near: number, offset: number): number {
  const words = memtable.arena.atomics
  if (near !== 0 && numberKey(words, near) <= offset) {
    const next = memtable.nodes.next(near)
    if (next === 0 || numberKey(words, next) > offset) return near
  }
  hints.noteMiss(memtable)
  return memtable.seekBefore(hints.list, after.setNumber(offset + 1))
}

/** Up to which base offset a last row that does not hold the offset hides older sources. */
function hiddenBy({ nodes, arena }: Memtable, node: number, sequence: number): number {
  if (node === 0) return -1
  if (nodes.isSuperseded(node) || nodes.sequenceOf(node) > sequence) return ALL_HIDDEN
  return numberKey(arena.atomics, node)
}

/** Whether the partition's last row in memtables is an extent that begins after the offset. */
export function hasExtentAfter(
  memtables: readonly Memtable[],
  { tp }: ExtentsPlace,
  offset: number,
  sequence: number,
): boolean {
  const bounds = new ScanBounds(keys.extentPrefix(tp))
  for (const memtable of memtables) {
    const cursor = new MemtableCursor(memtable, sequence, bounds)
    cursor.seekBefore(keys.extent(tp, Number.MAX_SAFE_INTEGER))
    if (!cursor.valid || !cursor.hasPrefix(bounds.prefix)) continue
    return !cursor.isDelete() && keyNumber(cursor.key()) > offset
  }
  return false
}

// ---------------------------------------------------------------- batches

/** The searches of a round, in which each open row asks one memtable. */
const rows = new Int32Array(WINDOW)
/** The entry where each goes on, or 0; and its node, when it has one. */
const entries = new Int32Array(WINDOW)
const nears = new Int32Array(WINDOW)
const hintsOf: ExtentHints[] = new Array(WINDOW)
/** Cleared after each round: they would keep the memory of memtables. */
const wordsOf: (Int32Array | undefined)[] = new Array(WINDOW).fill(undefined)

/**
 * Answers the open rows of a batch that memtables have, and leaves open those for the tables.
 * @param rounds the most memtables that a shard has
 */
export function extentsInMemtables(batch: LookupBatch, rounds: number): void {
  const { places, open, openCount } = batch
  let loaded = 0
  for (let at = 0; at < openCount; at++) loaded ^= places[open[at]].touch()
  touched[0] = loaded
  for (let age = 0; age < rounds && batch.openCount > 0; age++) {
    const count = beginSearches(batch, age)
    findNodes(batch, count)
    endSearches(batch, age, count)
  }
}

/** Takes the open rows that their shard's memtable of this age may have. @returns how many */
function beginSearches(batch: LookupBatch, age: number): number {
  const { shards, shardOf, places, offsets, open, openCount } = batch
  let count = 0
  let passed = 0
  for (let at = 0; at < openCount; at++) {
    const row = open[at]
    const { memtables, sequence } = shards[shardOf[row]]
    if (age >= memtables.length) {
      open[passed++] = row
      continue
    }
    const memtable = memtables[age]
    const place = places[row]
    const offset = offsets[row]
    let hints: ExtentHints = place
    for (let newer = 0; newer < age; newer++) hints = hints.older
    if (hints.isAbove(memtable, place, offset, sequence)) {
      open[passed++] = row
      continue
    }
    const words = memtable.arena.atomics
    const entry = hints.guess(words, offset)
    rows[count] = row
    entries[count] = Math.max(entry, 0)
    nears[count] = -entry | 0
    hintsOf[count] = hints
    wordsOf[count++] = words
  }
  batch.openCount = passed
  return count
}

function findNodes({ offsets }: LookupBatch, count: number): void {
  let loaded = 0
  for (let at = 0; at < count; at++) loaded ^= touchEntry(wordsOf[at] as Int32Array, entries[at])
  for (let at = 0; at < count; at++) {
    if (entries[at] === 0) continue
    const words = wordsOf[at] as Int32Array
    nears[at] = hintsOf[at].nodeFrom(words, entries[at], offsets[rows[at]])
  }
  for (let at = 0; at < count; at++) {
    loaded ^= touchNode(wordsOf[at] as Int32Array, nears[at])
    wordsOf[at] = undefined
  }
  touched[0] = loaded
}

/** Lets the nodes decide. Rows that go on to an older source are open again. */
function endSearches(batch: LookupBatch, age: number, count: number): void {
  const { shards, shardOf, offsets, open } = batch
  for (let at = 0; at < count; at++) {
    const row = rows[at]
    const { memtables, sequence } = shards[shardOf[row]]
    const memtable = memtables[age]
    const { atomics: words, data } = memtable.arena
    const hints = hintsOf[at]
    const offset = offsets[row]
    let node = nears[at]
    if (!holds(words, data, hints, node, offset, sequence)) {
      const last = lastRow(memtable, hints, node, offset)
      node = currentExtent(memtable, hints.list, last)
      if (!holds(words, data, hints, node, offset, sequence)) {
        const hidden = hiddenBy(memtable, last, sequence)
        batch.passRow(row, hidden)
        if (hidden !== ALL_HIDDEN) open[batch.openCount++] = row
        continue
      }
    }
    batch.meetHolder(row, numberKey(words, node), data, numberValueStart(node))
  }
}
