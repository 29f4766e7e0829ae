/** The functions by which `waymark/internal` reached into a store before it had these calls. */
import type { IdRange, ShardSource } from '../../api.ts'
import type { ResultOf } from '../../shared/reads/index.ts'
import { type ObjectPage, readObjects } from '../storage/object-watch.ts'
import type { ObjectChanges } from '../storage/shard-storage.ts'
import { engineOf, type Metastore } from './metastore.ts'
import type { MetastoreReads } from './metastore-reads.ts'
import { partlyUsedChanges } from './partly-used.ts'

/** @deprecated Use `store.sourceOf()`. */
export function sourceOf(store: Metastore, shard: number): Promise<ShardSource | undefined> {
  return store.sourceOf(shard)
}

/** @deprecated Use `store.founders()`. */
export function foundersOf(store: Metastore): readonly number[] {
  return store.founders()
}

/** @deprecated Use `store.relatives()`. */
export function relativesOf(store: Metastore): Promise<string[]> {
  return store.relatives()
}

/** @deprecated Use `getObjectStates()`, which says `live` for `used`. */
export async function objectStatesOf(
  store: MetastoreReads,
  shard: number,
  objectIds: readonly string[],
): Promise<ResultOf<'getObjectStates'>> {
  const states = await store.getObjectStates(shard, objectIds)
  return states.map(state => (state === 'live' ? 'used' : state))
}

/** @deprecated Use `store.bucketKind`. */
export function hasBucketOnDisk(store: Metastore): boolean {
  return store.bucketKind === 'directory'
}

/** @deprecated Use `store.preferredLeaderOf()`. */
export function usualLeadersOf(store: Metastore): (shard: number) => number {
  return shard => store.preferredLeaderOf(shard)
}

/** @deprecated Use `store.writeRoomMax`. */
export function roomOfWrite(store: Metastore): number {
  return store.writeRoomMax
}

/** @deprecated Use `store.partlyUsedSince()`. */
export async function partlyUsedSince(
  store: Metastore,
  shard: number,
  sequence: number | undefined,
  goesOn: () => boolean,
): Promise<ObjectChanges | undefined> {
  return await partlyUsedChanges(engineOf(store), shard, sequence, goesOn)
}

/** @deprecated Use `store.listPartlyUsed()`. */
export function partlyUsedIn(
  store: Metastore,
  shard: number,
  ranges: readonly IdRange[],
): Promise<ObjectPage> {
  return readObjects(engineOf(store).clusterShards[shard].local, ranges, 'partly used')
}
