/**
 * Names the objects that keep a shard's garbage, now or once it is old enough. Anybody may delete
 * or change them, so the leader of an idle shard watches them (main/storage/keeper-watch.ts).
 */
import { manifestKey, tableKey } from '../../../codec/bucket/bucket-layout.ts'
import { isNewerManifest } from '../../../codec/bucket/manifest.ts'
import type { GarbageCollection, Keeper } from '../../../shared/bucket/garbage-tasks.ts'
import { checkpointedSequence, type Found, leasedSequence, type ShardListing } from './decide.ts'
import type { Surroundings } from './surroundings.ts'

export function keepersOf(
  listing: ShardListing & Surroundings,
  { committed, shard, isFirst, now, delayMs }: GarbageCollection,
): Keeper[] {
  const keepers = new Map<string, Keeper>()
  const add = (all: readonly { object: Keeper }[]): void => {
    for (const { object } of all) keepers.set(object.key, object)
  }
  const valid = <T extends { expiresAt: number | null }>(all: readonly Found<T>[]): Found<T>[] =>
    all.filter(({ content: { expiresAt } }) => expiresAt === null || expiresAt + delayMs > now)

  const key = committed && manifestKey(committed)
  const newest = listing.manifests.find(({ object }) => object.key === key)?.content
  const flushed = newest?.lastSequence ?? 0
  if (newest !== undefined) {
    const isOlder = (name: typeof committed): boolean =>
      name === null || isNewerManifest(newest, name)
    add(valid(listing.leases).filter(({ content }) => isOlder(content.manifest)))
    add(
      valid(listing.checkpoints).filter(({ content }) =>
        content.shards.some(named => named.shard === shard && isOlder(named.manifest)),
      ),
    )
  }

  const replaced = new Set(listing.tables.map(table => table.key))
  for (const table of newest?.tables ?? []) replaced.delete(tableKey(table))
  for (const { cluster, manifests, relative } of listing.foreignShards) {
    const naming = manifests.filter(({ content }) =>
      content.tables.some(table => replaced.has(tableKey(table))),
    )
    // The first shard also collects what is left of a relative that is retired.
    const isKeeping = relative !== undefined && (isFirst || relative.sharedUpTo < flushed)
    if (isKeeping || naming.length > 0) add([cluster])
    // The other objects of data format 1 are not under the keys that the listing shows.
    if (cluster.content.isOld) continue
    add(naming)
    if (relative === undefined) continue
    const least = Math.min(relative.sharedUpTo, flushed)
    add(manifests.filter(({ content }) => content.lastSequence < least))
    add(valid(relative.leases).filter(one => leasedSequence([one], manifests) < least))
    add(
      valid(relative.checkpoints).filter(
        one => checkpointedSequence([one], relative.shard) < least,
      ),
    )
  }
  return [...keepers.values()]
}
