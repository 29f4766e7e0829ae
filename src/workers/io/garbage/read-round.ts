/**
 * Reads all that decide.ts needs, for the shards of one round.
 *
 * Invariants
 *  1. The order is: tables and tails, manifests, leases, checkpoints, other clusters, retired
 *     clusters, siblings. Every shard ends a step before any begins the next, so a request that
 *     they share is in order for each of them.
 *  2. No listing outlasts its step.
 *  3. A shard whose own objects cannot be read drops out, and the others go on.
 */
import {
  committedKey,
  manifestKey,
  manifestOfKey,
  manifestPrefix,
  tableKey,
  tablePrefix,
  tailPrefix,
} from '../../../codec/bucket/bucket-layout.ts'
import { MANIFEST_OBJECT } from '../../../codec/bucket/bucket-objects.ts'
import { corruption } from '../../../codec/errors.ts'
import type { GarbageCollection } from '../../../shared/bucket/garbage-tasks.ts'
import { mapConcurrent } from '../../../shared/map-concurrent.ts'
import type { BucketAccess } from '../bucket-access.ts'
import { decideGarbage, type ShardListing } from './decide.ts'
import { Remover } from './remover.ts'
import { addRetired } from './retired-relatives.ts'
import { ShardFolders } from './shard-folders.ts'
import {
  type Bucket,
  readCheckpoints,
  readLeases,
  readListed,
  readManifests,
  readSurroundings,
  SHARDS_AT_ONCE,
  type Surroundings,
  surroundingsOf,
} from './surroundings.ts'

/** A shard's part of a round. */
export interface ShardRound {
  /** Its `announcedAt` is no later than `pointerMovedAt`. */
  readonly collection: GarbageCollection
  readonly pointerMovedAt: number | undefined
  readonly listing: ShardListing & Surroundings
  readonly remover: Remover
}

/**
 * @param collections of one cluster
 * @param onFailure gets each shard that drops out
 * @throws the error of a read that all shards need
 */
export async function readRound(
  bucket: BucketAccess,
  collections: readonly GarbageCollection[],
  onFailure: (shard: string, error: unknown) => void,
): Promise<ShardRound[]> {
  const folders = new ShardFolders(bucket, collections.length)
  const step = async <T extends Pick<ShardRound, 'collection'>, R>(
    shards: readonly T[],
    read: (shard: T, view: Bucket) => Promise<R>,
  ): Promise<R[]> => {
    const view = folders.view()
    const outcomes = await Promise.allSettled(shards.map(shard => read(shard, view)))
    return outcomes.flatMap((outcome, i) => {
      if (outcome.status === 'fulfilled') return [outcome.value]
      onFailure(shards[i].collection.shard, outcome.reason)
      return []
    })
  }
  const all = collections.map(collection => ({ collection }))
  const withTables = await step(all, async ({ collection }, view) => ({
    ...(await withPointerTime(view, collection)),
    tables: await view.list(tablePrefix(collection.shard)),
    tails: await view.list(tailPrefix(collection.shard)),
  }))
  const withManifests = await step(withTables, async (one, view) => ({
    ...one,
    manifests: await readManifests(view, one.collection.shard),
  }))
  const withLeases = await step(withManifests, async (one, view) => ({
    ...one,
    leases: await readLeases(view, one.collection.shard),
  }))
  if (withLeases.length === 0) return []
  const checkpoints = await readCheckpoints(bucket, collections[0].clusterId)
  const shards = withLeases.map(({ collection }) => collection.shard)
  const shared = await readSurroundings(bucket, shards)
  const rounds = await step(withLeases, async ({ collection, pointerMovedAt, ...own }) => {
    const listing = { ...own, checkpoints, ...surroundingsOf(collection.shard, shared) }
    expectCommitted(listing, collection)
    const remover = new Remover(bucket, collection.isDryRun)
    await addRetired(bucket, listing, collection, remover)
    return { collection, pointerMovedAt, listing, remover }
  })
  const siblings = new Map<string, Promise<string[]>>()
  return await step(rounds, async (round, view) => {
    const { listing, collection } = round
    // Read the siblings only before deleting a table, or 512 idle shards make 512 x 511 listings.
    if (decideGarbage(listing, collection).tables.length === 0) return round
    await mapConcurrent(listing.siblings, SHARDS_AT_ONCE, async sibling => {
      const tables = siblings.get(sibling) ?? borrowedTables(view, sibling, rounds)
      siblings.set(sibling, tables)
      for (const key of await tables) listing.foreignTables.add(key)
    })
    return round
  })
}

async function withPointerTime(
  bucket: Bucket,
  collection: GarbageCollection,
): Promise<Pick<ShardRound, 'collection' | 'pointerMovedAt'>> {
  const { shard, needsPointerTime } = collection
  const pointer = needsPointerTime ? (await bucket.list(committedKey(shard))).at(0) : undefined
  if (pointer === undefined) return { collection, pointerMovedAt: undefined }
  const announcedAt = Math.min(collection.announcedAt, pointer.modifiedAt)
  return { collection: { ...collection, announcedAt }, pointerMovedAt: pointer.modifiedAt }
}

/** If the committed manifest is missing, the bucket was emptied or is an older copy. */
function expectCommitted({ manifests }: ShardListing, { committed }: GarbageCollection): void {
  const key = committed && manifestKey(committed)
  if (key === null || manifests.some(({ object }) => object.key === key)) return
  throw corruption(`${key} is committed and not in the bucket; nothing is collected`, { file: key })
}

/**
 * The tables of other shards that a shard's manifests name. Manifests never change, so those that
 * the round has are not read again.
 */
async function borrowedTables(
  bucket: Bucket,
  shard: string,
  rounds: readonly ShardRound[],
): Promise<string[]> {
  const known = rounds.find(({ collection }) => collection.shard === shard)?.listing.manifests ?? []
  const keys = new Set(known.map(({ object }) => object.key))
  const listed = await bucket.list(manifestPrefix(shard))
  const added = listed.filter(({ key }) => manifestOfKey(key) !== undefined && !keys.has(key))
  const manifests = [...known, ...(await readListed(bucket, added, MANIFEST_OBJECT))]
  const tables = manifests.flatMap(({ content }) => content.tables)
  return tables.filter(table => table.shard !== shard).map(tableKey)
}
