/**
 * Brings the ends of a log that its place remembers (extents-place.ts) up to a later sequence. That
 * takes a look at the last extent in each memtable, and reads no table.
 *
 * Invariants
 *  1. An append adds extents from the log's next offset on. The first append, and every other
 *     change of a log, writes or deletes the partition's row. So only appends follow that row.
 *  2. The memtables have all rows above the manifest's last sequence. The sequences of its tables
 *     would not tell that, because a compaction drops deletes.
 *  3. A calling thread sees only committed rows, so its ends stay true for their sequence after a
 *     rebuild or a failover. A worker drops its places at a rebuild (kept-places.ts).
 *
 * Memory order: all rows of the reader's snapshot come before its loads (row-nodes.ts). A later row
 * that it happens to see is skipped, or makes it give up.
 */
import { KeyBuilder } from '../../codec/keys.ts'
import { lastOffsetAt } from '../../codec/located-extent.ts'
import { decodePartition } from '../../codec/rows.ts'
import type { ExtentHints } from '../memtable/extent-hints.ts'
import type { ExtentsPlace, LogEnds } from '../memtable/extents-place.ts'
import type { Memtable } from '../memtable/memtable.ts'
import { isNewestPut, numberKey, numberValueStart, SearchKey } from '../memtable/row-nodes.ts'
import { rowVisits } from '../memtable/row-visits.ts'

/** Scratch; lookups never nest. */
const keys = new KeyBuilder()
const search = new SearchKey()
const before = new SearchKey()

/**
 * @param memtables newest first, with all rows above `flushedSequence`
 * @returns the place's own object, which later calls change; undefined if only the rows can tell
 */
export function knownEnds(
  memtables: readonly Memtable[],
  flushedSequence: number,
  place: ExtentsPlace,
  sequence: number,
): LogEnds | undefined {
  const known = place.ends
  if (known === undefined || known.sequence === sequence) return known
  const ends = newestEnds(memtables, place, known, sequence)
  if (ends === undefined) return undefined
  if (ends.sequence > sequence || ends.sequence < flushedSequence) return undefined
  let { nextOffset } = ends
  let hints: ExtentHints | undefined
  for (let at = 0; at < memtables.length; at++) {
    const memtable = memtables[at]
    if (memtable.rowCount === 0) continue
    hints = hints === undefined ? place : hints.older
    if (hints.isAbove(memtable, place, Number.MAX_SAFE_INTEGER, sequence)) continue
    const { atomics: words, data } = memtable.arena
    const node = lastVisible(memtable, hints.list, sequence)
    if (node === 0 || numberKey(words, node) < nextOffset) continue
    // A partition that was removed and made again has older rows behind its end.
    const isAppend =
      isNewestPut(words, node, sequence) && memtable.nodes.sequenceOf(node) > ends.sequence
    if (!isAppend) return undefined
    nextOffset = lastOffsetAt(data, numberValueStart(node)) + 1
  }
  ends.nextOffset = nextOffset
  ends.sequence = sequence
  place.ends = ends
  return ends
}

/** The ends in the partition's row, if that is newer than `known`. Undefined if it is deleted. */
function newestEnds(
  memtables: readonly Memtable[],
  place: ExtentsPlace,
  known: LogEnds,
  sequence: number,
): LogEnds | undefined {
  for (let at = 0; at < memtables.length; at++) {
    const memtable = memtables[at]
    if (memtable.partitionSequence <= known.sequence) continue
    const { nodes } = memtable
    const key = keys.partition(place.tp)
    const row = memtable.find(key, sequence, search)
    if (row === 0 || nodes.sequenceOf(row) <= known.sequence) continue
    if (nodes.isDelete(row)) return undefined
    const { startOffset, nextOffset } = decodePartition(key, memtable.value(row))
    return { sequence: nodes.sequenceOf(row), startOffset, nextOffset }
  }
  return known
}

/** The oldest version of the last key that a snapshot has in a list of extents; or 0. */
function lastVisible(memtable: Memtable, list: number, sequence: number): number {
  let node = memtable.lastNode(list)
  while (node !== 0 && memtable.nodes.sequenceOf(node) > sequence) {
    rowVisits.add()
    node = memtable.seekBefore(list, before.setNumber(numberKey(memtable.arena.atomics, node)))
  }
  return node
}
