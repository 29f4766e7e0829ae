/**
 * Finds the objects that have extents, and also bytes before their footer that belong to none. For
 * the broker, which repacks them; the package does not export this.
 */
import type { IdRange } from '../storage/id-ranges.ts'
import { type ObjectPage, readObjects } from '../storage/object-watch.ts'
import type { ObjectChanges } from '../storage/shard-storage.ts'
import { engineOf, type Metastore } from './metastore.ts'

export { type IdRange, IdRanges } from '../storage/id-ranges.ts'

/** See ShardStorage.partlyUsedSince(). Also undefined when this node does not lead the shard. */
export async function partlyUsedSince(
  store: Metastore,
  shard: number,
  sequence: number | undefined,
  goesOn: () => boolean,
): Promise<ObjectChanges | undefined> {
  const { clusterNode, clusterShards } = engineOf(store)
  if (clusterShards[shard].local.tenure?.storage === undefined) return undefined
  return await clusterNode.storage.led(shard).partlyUsedSince(sequence, goesOn)
}

/** The first of such objects in ascending ranges of ids, from this node's replica. */
export function partlyUsedIn(
  store: Metastore,
  shard: number,
  ranges: readonly IdRange[],
): Promise<ObjectPage> {
  return readObjects(engineOf(store).clusterShards[shard].local, ranges, 'partly used')
}
