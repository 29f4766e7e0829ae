/**
 * Memtable.indexedBefore() for a batch of lookups. They go down their skip lists side by side, a
 * lane at a time, so that the processor waits for the blocks of all of them at once. None goes
 * right in a lane: after a block has overflowed, a node may be too early. It is a hint anyway.
 */
import { LaneBlocks } from '../memtable/lane-blocks.ts'
import { LIST, type Memtable } from '../memtable/memtable.ts'
import { SearchKey } from '../memtable/row-nodes.ts'
import type { OffsetLookup } from '../tables/offset-lookup.ts'

/** The last word of an extent's node that a lookup is likely to read. */
const NODE_END = 15
/** Scratch; lookups never nest. */
const after = new SearchKey()

/**
 * Sets `near` of each lookup to a node of its partition's list, or to 0.
 * @returns a number that the caller has to keep, or the compiler drops the loads ahead
 */
export function descendLanes(memtable: Memtable, lookups: readonly OffsetLookup[]): number {
  const words = memtable.arena.atomics
  const blocks = new LaneBlocks(memtable.nodes)
  let loaded = 0
  for (const lookup of lookups) {
    const list = lookup.place.listIn(memtable)
    lookup.near = 0
    // The first word of a list's lanes is the first block of the top lane.
    lookup.laneBlock = list === 0 ? 0 : words[list + LIST.lanes]
  }
  for (let isDown = false; !isDown; ) {
    for (const { laneBlock } of lookups) loaded ^= words[laneBlock]
    isDown = true
    for (const lookup of lookups) {
      const block = lookup.laneBlock
      if (block === 0) continue
      const place = blocks.countBelow(block, after.setNumber(lookup.offset + 1), true)
      const target = blocks.targetBefore(block, place)
      const isNode = blocks.lane(block) === 0
      lookup.laneBlock = isNode ? 0 : target
      if (isNode) lookup.near = target
      else isDown = false
    }
  }
  for (const { near } of lookups) loaded ^= words[near] ^ words[near + NODE_END]
  return loaded
}
