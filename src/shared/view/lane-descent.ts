/**
 * Memtable.indexedBefore() for a batch of lookups. They go down their skip lists side by side, a
 * lane at a time, so that the processor waits for the blocks of all of them at once. None goes
 * right in a lane: after a block has overflowed, a node may be too early. It is a hint anyway.
 */
import { LaneBlocks } from '../memtable/lane-blocks.ts'
import type { Memtable } from '../memtable/memtable.ts'
import { SearchKey } from '../memtable/row-nodes.ts'
import type { OffsetLookup } from '../tables/offset-lookup.ts'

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
    lookup.laneBlock = list === 0 ? 0 : memtable.topBlock(list)
  }
  for (let isDown = false; !isDown; ) {
    for (const { laneBlock } of lookups) loaded ^= words[laneBlock]
    for (const { laneBlock, offset } of lookups) {
      if (laneBlock !== 0) loaded ^= blocks.touchNumber(laneBlock, offset + 1)
    }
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
  for (const { near } of lookups) loaded ^= memtable.nodes.touch(near)
  return loaded
}
