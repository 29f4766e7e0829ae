/** Reads what the living shards of a bucket need of retired ones (collect-retired.ts). */
import { tableKey, tailKey, tailOfKey, tailPrefix } from '../../../codec/bucket/bucket-layout.ts'
import { TAIL_OBJECT } from '../../../codec/bucket/bucket-objects.ts'
import type { TableDescription } from '../../../codec/bucket/manifest.ts'
import { type OriginFile, sharedHistory } from '../../../codec/bucket/origin-file.ts'
import { readCommitted, readObject, readOrigin } from '../../../shared/bucket/bucket-reads.ts'
import { coveringTails } from '../../../shared/bucket/tail-cover.ts'
import type { BucketAccess } from '../bucket-access.ts'
import { addObjectIds } from './object-rows.ts'
import { addTables, readManifests } from './surroundings.ts'

export interface Living {
  readonly shards: ReadonlySet<string>
  readonly origins: OriginFile[]
  /** Keys of the tables of all their manifests, also of those that a checkpoint keeps. */
  readonly namedTables: Set<string>
  /** The rows of the collecting cluster, and of all others. */
  readonly own: LivingRows
  readonly foreign: LivingRows
}

export interface LivingRows {
  /** Of the committed manifests. */
  readonly tables: TableDescription[]
  /** The objects that have rows in the common history behind those manifests. */
  readonly objectIds: Set<string>
}

/** @returns undefined while the bucket lacks history that one shares with a retired shard */
export async function readLiving(
  bucket: BucketAccess,
  shards: ReadonlySet<string>,
  retired: readonly { origin: OriginFile }[],
  ownShards: readonly string[],
): Promise<Living | undefined> {
  const noRows = (): LivingRows => ({ tables: [], objectIds: new Set() })
  const living: Living = {
    shards,
    origins: [],
    namedTables: new Set(),
    own: noRows(),
    foreign: noRows(),
  }
  for (const shard of shards) {
    const rows = ownShards.includes(shard) ? living.own : living.foreign
    const origin = await readOrigin(bucket, shard)
    living.origins.push(origin)
    const shared = retired.reduce(
      (most, other) => Math.max(most, sharedHistory(origin, other.origin) ?? 0),
      0,
    )
    // The listing alone may miss a manifest that is replaced meanwhile. A later manifest names no
    // table of another shard that the committed one does not.
    const committed = await readCommitted(bucket, shard, undefined)
    addTables(living.namedTables, await readManifests(bucket, shard))
    for (const table of committed?.tables ?? []) {
      living.namedTables.add(tableKey(table))
      rows.tables.push(table)
    }
    const flushed = committed?.lastSequence ?? 0
    if (flushed >= shared) continue
    if (!(await readTails(bucket, shard, flushed, shared, rows.objectIds))) return undefined
  }
  return living
}

/**
 * Whether a load lies between a living cluster and a retired one. Their origins then name no common
 * write, although the dump may have had rows that the living cluster has not flushed yet.
 * @param shards of the living cluster
 */
export function isRelatedByLoad(
  living: Living,
  shards: readonly string[],
  retired: readonly { origin: OriginFile }[],
): boolean {
  const sequences = living.origins
    .filter(({ shard }) => shards.includes(shard))
    .flatMap(own => retired.flatMap(({ origin }) => sharedHistory(own, origin) ?? []))
  return sequences.length > 0 && sequences.every(sequence => sequence === 0)
}

/** @returns whether the tail reaches `upTo` */
async function readTails(
  bucket: BucketAccess,
  shard: string,
  after: number,
  upTo: number,
  ids: Set<string>,
): Promise<boolean> {
  const names = (await bucket.keys(tailPrefix(shard))).flatMap(key => tailOfKey(key) ?? [])
  for (const name of coveringTails(names, after)) {
    const tail = await readObject(bucket, TAIL_OBJECT, tailKey(name))
    if (tail === null) return false
    addObjectIds(ids, tail)
    if (name.last >= upTo) return true
  }
  return false
}
