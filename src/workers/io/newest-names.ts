/** Finds the newest objects of a shard by their names: of all objects, only the pointer is read. */
import { committedKey, tailKey, tailOfKey, tailPrefix } from '../../codec/bucket/bucket-layout.ts'
import type { NewestNames, ShardReach } from '../../shared/bucket/io-tasks.ts'
import { nameIn } from '../../shared/bucket/move-committed.ts'
import type { ObjectStore } from '../../shared/bucket/object-store.ts'
import { keysBelow } from '../../shared/bucket/object-tasks.ts'
import { withRetry } from '../../shared/bucket/retry.ts'
import { coveringTails } from '../../shared/bucket/tail-cover.ts'
import { mapConcurrent } from '../../shared/map-concurrent.ts'
import type { BucketAccess } from './bucket-access.ts'

const SHARDS_AT_ONCE = 32

/** The committed manifest and the newest tail object of each shard. */
export function newestNames(
  bucket: ObjectStore,
  shards: readonly ShardReach[],
  deadlineMs: number,
): Promise<NewestNames[]> {
  return mapConcurrent(shards, SHARDS_AT_ONCE, shard => namesOf(bucket, shard, deadlineMs))
}

async function namesOf(
  bucket: ObjectStore,
  { shard, epoch, flushed }: ShardReach,
  deadlineMs: number,
): Promise<NewestNames> {
  const key = committedKey(shard)
  const after = tailKey({ shard, epoch, first: flushed, last: 0 })
  const [pointer, tails] = await Promise.all([
    withRetry({ deadlineMs }, signal => bucket.get(key, { signal })),
    keysBelow(bucket, tailPrefix(shard), after, { deadlineMs }),
  ])
  const newest = tails.at(-1)
  return {
    committed: pointer === null ? null : (nameIn(pointer, key) ?? null),
    tail: newest === undefined ? null : (tailOfKey(newest) ?? null),
  }
}

/** The last sequence up to which tail objects follow `after` without a gap; `after` if none do. */
export async function tailReach(
  bucket: BucketAccess,
  shard: string,
  after: number,
): Promise<number> {
  const keys = await bucket.keys(tailPrefix(shard))
  const names = keys.map(tailOfKey).filter(name => name !== undefined)
  return coveringTails(names, after).at(-1)?.last ?? after
}
