/** Measures the age of objects by the bucket's clock alone, so that clock skew has no effect. */
import { CLUSTER_PREFIX, PROBE_PREFIX } from '../../../codec/bucket/bucket-layout.ts'
import type { BucketAccess, BucketObject } from '../bucket-access.ts'

export interface TimedListing {
  readonly listed: readonly BucketObject[]
  /** The bucket's clock had reached this time before the listing. */
  readonly bucketNow: number
}

/** Lists `cluster/` with a new scratch object in it, which is named after the caller's shard. */
export async function listWithTime(bucket: BucketAccess, shard: string): Promise<TimedListing> {
  const key = `${PROBE_PREFIX}${shard}-clock`
  await bucket.put(key, Uint8Array.of(0))
  const listed = await bucket.list(CLUSTER_PREFIX)
  await bucket.tryDelete([key])
  // A former leader of the shard may have deleted the object. Then nothing is old in this round.
  return { listed, bucketNow: listed.find(one => one.key === key)?.modifiedAt ?? 0 }
}

export function olderThan({ listed, bucketNow }: TimedListing, ageMs: number): BucketObject[] {
  return listed.filter(({ modifiedAt }) => modifiedAt + ageMs <= bucketNow)
}
