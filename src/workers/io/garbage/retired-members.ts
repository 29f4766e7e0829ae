/** The collector's work on the claims and checkpoints of a cluster that was retired. */
import {
  checkpointKey,
  clusterKey,
  memberOfCluster,
  withdrawnCheckpointKey,
} from '../../../codec/bucket/bucket-layout.ts'
import { encodeCheckpoint } from '../../../codec/bucket/checkpoint-file.ts'
import { WHOLE_CLUSTER } from '../../../shared/bucket/guarded-deletes.ts'
import { isRetryable } from '../../../shared/bucket/retry.ts'
import type { BucketAccess, BucketObject } from '../bucket-access.ts'
import type { Remover } from './remover.ts'
import { withdrawnCheckpoints } from './retired-relatives.ts'

/**
 * Deletes the files that an interrupted retire() has left. A new cluster may take the id at any
 * time, so only the listed version of each goes.
 * @returns those that it has deleted
 */
export async function removeMembers(
  bucket: BucketAccess,
  members: readonly BucketObject[],
  remover: Remover,
): Promise<BucketObject[]> {
  const gone: BucketObject[] = []
  for (const member of members) {
    const { key, modifiedAt, sizeBytes } = member
    try {
      const found = await bucket.head(key)
      if (found === null || found.modifiedAt > modifiedAt) continue
      const clusterId = memberOfCluster(key) as string
      const objects = [{ key, version: found.version }]
      const task = { clusterId, name: WHOLE_CLUSTER, objects, unless: clusterKey(clusterId) }
      if ((await bucket.guarded.remove(task)) === 0) continue
      remover.sizeBytes += sizeBytes
      gone.push(member)
    } catch (error) {
      remover.failed(key, error)
      // In an outage, each further file would wait for a whole deadline.
      if (isRetryable(error)) break
    }
  }
  return gone
}

/**
 * After a cancellation, puts back the checkpoints that a late delete of retire() has hit. A user's
 * delete removes the copy first, so the copy is checked after the original.
 * @param shard UUID of the cluster's shard 0
 */
export async function putBackCheckpoints(
  bucket: BucketAccess,
  shard: string,
  now: number,
): Promise<void> {
  for (const { content } of await withdrawnCheckpoints(bucket, shard)) {
    const { clusterId, name, expiresAt } = content
    const key = checkpointKey(clusterId, name)
    if ((expiresAt !== null && expiresAt <= now) || (await bucket.has(key))) continue
    if (await bucket.has(withdrawnCheckpointKey(shard, name))) {
      await bucket.create(key, encodeCheckpoint(content))
    }
  }
}
