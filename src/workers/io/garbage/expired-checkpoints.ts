/**
 * Deletes expired checkpoints. A user may create another one of the same name at any time, so the
 * collector deletes only the version that it has seen expired (guarded-deletes.ts).
 */
import { checkpointKey } from '../../../codec/bucket/bucket-layout.ts'
import { CHECKPOINT_OBJECT } from '../../../codec/bucket/bucket-objects.ts'
import type { CheckpointFile } from '../../../codec/bucket/checkpoint-file.ts'
import { readObject } from '../../../shared/bucket/bucket-reads.ts'
import type { GarbageCollection } from '../../../shared/bucket/garbage-tasks.ts'
import { isRetryable } from '../../../shared/bucket/retry.ts'
import type { BucketAccess } from '../bucket-access.ts'
import type { Found } from './decide.ts'
import type { Remover } from './remover.ts'

/** @returns how many it has deleted */
export async function removeCheckpoints(
  bucket: BucketAccess,
  expired: readonly Found<CheckpointFile>[],
  { isDryRun }: GarbageCollection,
  remover: Remover,
): Promise<number> {
  let count = 0
  for (const found of expired) {
    const { object, content } = found
    // The copies that a retirement has made belong to it.
    if (object.key !== checkpointKey(content.clusterId, content.name)) continue
    try {
      if (!isDryRun && !(await removeExpired(bucket, found))) continue
      remover.sizeBytes += object.sizeBytes
      count++
    } catch (error) {
      remover.failed(object.key, error)
      // In an outage, each further checkpoint would wait for a whole deadline.
      if (isRetryable(error)) break
    }
  }
  return count
}

/** @returns false if a user has deleted or replaced the checkpoint */
async function removeExpired(
  bucket: BucketAccess,
  { object: { key }, content }: Found<CheckpointFile>,
): Promise<boolean> {
  const version = await bucket.versionOf(key)
  const current = await readObject(bucket, CHECKPOINT_OBJECT, key)
  const isExpired = current?.expiresAt === content.expiresAt
  if (version === undefined || !isExpired) return false
  const { clusterId, name } = content
  return (await bucket.guarded.remove({ clusterId, name, objects: [{ key, version }] })) > 0
}
