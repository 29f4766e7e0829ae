/**
 * Deletes expired checkpoints. A user may create another one of the same name at any time, and
 * buckets have no conditional delete, so a fence keeps the name reserved meanwhile.
 *
 * Invariants
 *  1. The collector puts its fence, and then checks that the checkpoint is still the expired one.
 *     A creator finds the name free, and then lists the fences (main/storage/checkpoints.ts). So
 *     at least one of them sees the other.
 *  2. A delete that has failed may still arrive, so its fence stays, as an abandoned probe does.
 */
import { checkpointFencePrefix, checkpointKey } from '../../../codec/bucket/bucket-layout.ts'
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
  { epoch, isDryRun }: GarbageCollection,
  remover: Remover,
): Promise<number> {
  let count = 0
  for (const found of expired) {
    const { object, content } = found
    // The copies that a retirement has made belong to it.
    if (object.key !== checkpointKey(content.clusterId, content.name)) continue
    try {
      if (!isDryRun && !(await removeFenced(bucket, found, epoch))) continue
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
async function removeFenced(
  bucket: BucketAccess,
  { object: { key }, content }: Found<CheckpointFile>,
  epoch: number,
): Promise<boolean> {
  const { clusterId, name, createdAt } = content
  const fence = `${checkpointFencePrefix(clusterId, name)}${epoch}-${createdAt}`
  await bucket.overwrite(fence, Uint8Array.of(0))
  const current = await readObject(bucket, CHECKPOINT_OBJECT, key)
  const isExpired = current?.expiresAt === content.expiresAt
  const attempts = isExpired ? await bucket.deleteCounting(key) : 0
  if (attempts <= 1) await bucket.tryDelete([fence])
  return isExpired
}
