/**
 * Reads the notes of retired relatives, and writes one for relatives that were retired without: by
 * an earlier release, or by deleting their cluster.json.
 *
 * Such a cluster has left claims without a cluster.json, and only then `shard/` is searched. A
 * related shard is an orphan if it is shown to have had a cluster.json, and none names it *after*
 * that. An ancestor had one. So had a shard with a manifest or a tail: a restore or a load puts
 * only origins and tables before its cluster.json.
 */
import {
  CLUSTER_PREFIX,
  isRetiredKey,
  manifestOfKey,
  originKey,
  retiredKey,
  SHARD_PREFIX,
  shardOfKey,
  shardPrefix,
  tailKey,
  tailOfKey,
} from '../../../codec/bucket/bucket-layout.ts'
import { RETIRED_OBJECT, TAIL_OBJECT } from '../../../codec/bucket/bucket-objects.ts'
import type { ClusterFile } from '../../../codec/bucket/cluster-file.ts'
import { lineageOf } from '../../../codec/bucket/origin-file.ts'
import { encodeRetired, type RetiredFile } from '../../../codec/bucket/retired-file.ts'
import { unlessCorrupt } from '../../../codec/errors.ts'
import { readObject, readOrigin } from '../../../shared/bucket/bucket-reads.ts'
import { type CollectedRetired, idsWithoutCluster } from '../../../shared/bucket/garbage-tasks.ts'
import type { BucketAccess, BucketObject } from '../bucket-access.ts'
import type { Found } from './decide.ts'
import { type RetiredShard, readRetiredShard } from './retired-shards.ts'
import { readClusters, readListed } from './surroundings.ts'

/** The notes in a listing of `cluster/` that are for the family of this shard 0, and not spent. */
export async function readNotes(
  bucket: BucketAccess,
  listed: readonly BucketObject[],
  shard: string,
): Promise<Found<RetiredFile>[]> {
  const lineage = lineageOf(await readOrigin(bucket, shard))
  const objects = listed.filter(({ key }) => isRetiredKey(key))
  const notes = await readListed(bucket, objects, RETIRED_OBJECT)
  return notes.filter(
    ({ content }) => !content.isSpent && content.family.some(one => lineage.includes(one)),
  )
}

/** @param searched the ids that an earlier call has searched for: strangers cost only once */
export async function noteOrphans(
  bucket: BucketAccess,
  own: ClusterFile,
  listed: readonly BucketObject[],
  notes: readonly Found<RetiredFile>[],
  searched: readonly string[],
): Promise<Pick<CollectedRetired, 'searched' | 'noted'>> {
  const ids = idsWithoutCluster(listed)
  const known = new Set([...searched, ...notes.flatMap(({ content }) => content.clusterIds)])
  if (ids.every(id => known.has(id))) return { searched: ids, noted: [] }

  const origins = []
  for (const shard of own.shards) origins.push(await readOrigin(bucket, shard))
  const family = new Set(origins.flatMap(lineageOf))
  const taken = new Set([
    ...notes.flatMap(({ content }) => content.shards),
    ...(await living(bucket)),
  ])
  const found: RetiredShard[] = []
  for (const shard of await shardsIn(bucket)) {
    const origin = taken.has(shard) ? null : await unlessCorrupt(readOrigin(bucket, shard))
    if (origin === null || !lineageOf(origin).some(one => family.has(one))) continue
    const left = await readRetiredShard(bucket, shard)
    const hasRun = left.objects.some(({ key }) => manifestOfKey(key) ?? tailOfKey(key))
    // The origin of a collected ancestor stays, and needs no further note.
    const hasRemains = left.objects.some(({ key }) => key !== originKey(shard))
    if (hasRun || (hasRemains && family.has(shard))) found.push(left)
  }
  const named = new Set(await living(bucket))
  // A cluster that was retired during the search has a note, which must not be overwritten.
  const newest = await readNotes(bucket, await bucket.list(CLUSTER_PREFIX), own.shards[0])
  for (const shard of newest.flatMap(({ content }) => content.shards)) named.add(shard)
  const orphans = found.filter(({ shard }) => !named.has(shard))
  if (orphans.length === 0) return { searched: ids, noted: [] }

  const clusterIds = new Set<string>()
  for (const orphan of orphans) {
    const id = await clusterIdOf(bucket, orphan)
    if (id !== undefined) clusterIds.add(id)
  }
  const shards = orphans.map(({ shard }) => shard)
  const note = { shards, clusterIds: [...clusterIds], family: lineageOf(origins[0]) }
  await bucket.put(retiredKey(shards[0]), encodeRetired(note))
  return { searched: ids, noted: shards }
}

async function living(bucket: BucketAccess): Promise<string[]> {
  return (await readClusters(bucket, { isStrict: true })).flatMap(({ content }) => content.shards)
}

/** Skips the rest of a shard at the end of each page. */
async function shardsIn(bucket: BucketAccess): Promise<Set<string>> {
  const shards = new Set<string>()
  let after: string | null = null
  do {
    const { objects, next } = await bucket.page(SHARD_PREFIX, after)
    for (const { key } of objects) {
      const shard = shardOfKey(key)
      if (shard !== undefined) shards.add(shard)
    }
    const last: string | undefined = next === null ? undefined : shardOfKey(next)
    const behind: string | null = last === undefined ? next : `${shardPrefix(last)}~`
    after = next !== null && behind !== null && behind > next ? behind : next
  } while (after !== null)
  return shards
}

async function clusterIdOf(
  bucket: BucketAccess,
  { manifests, tails }: RetiredShard,
): Promise<string | undefined> {
  if (manifests.length > 0) return manifests[0].content.clusterId
  if (tails.length === 0) return undefined
  return (await unlessCorrupt(readObject(bucket, TAIL_OBJECT, tailKey(tails[0]))))?.clusterId
}
