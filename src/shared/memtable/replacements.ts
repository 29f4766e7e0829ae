/**
 * Leads from the row of a replaced extent to the extent that has replaced it, so that a lookup in
 * merged extents needs no merging scan. A write puts its new extents before it deletes the old
 * ones, and each delete's node names the put of that write which precedes it in the list.
 *
 * Invariant: the result is only a hint, but always 0 or a node of the list. It answers a lookup
 * only by its own key, flags, sequence and last offset (view/memtable-lookup.ts).
 *
 * Memory order: the put is complete before the delete that names it is linked (row-nodes.ts).
 */
import { numberKey, type RowNodes, SearchKey } from './row-nodes.ts'

/** An extent that one memtable has merged more often is left to the scan. */
const HOPS_MAX = 4

interface Lists {
  readonly nodes: RowNodes
  seek(list: number, key: SearchKey, sequence: number): number
}

/** Scratch; searches never nest. */
const key = new SearchKey()

/** The put that stands for `row` now, which may be `row` itself; 0 if none is known. */
export function currentExtent(lists: Lists, list: number, row: number): number {
  const { nodes } = lists
  let node = row
  for (let hops = 0; hops < HOPS_MAX && node !== 0; hops++) {
    if (nodes.isSuperseded(node)) {
      node = lists.seek(list, key.setNumber(numberKey(nodes.arena.atomics, node)), Infinity)
    }
    if (node === 0 || !nodes.isDelete(node)) return node
    node = nodes.replacementOf(node)
  }
  return 0
}
