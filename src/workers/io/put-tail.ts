/** Puts committed row batches into the bucket as a tail object (docs/inside/storage.md). */
import { tailKey } from '../../codec/bucket/bucket-layout.ts'
import { TAIL_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import { encodeTail, type Tail } from '../../codec/bucket/tail.ts'
import { conflict, MetastoreError } from '../../codec/errors.ts'
import { readObject } from '../../shared/bucket/bucket-reads.ts'
import { putOnce } from '../../shared/bucket/conditional-put.ts'
import type { TailTask } from '../../shared/bucket/io-tasks.ts'
import type { ObjectStore } from '../../shared/bucket/object-store.ts'
import { withRetry } from '../../shared/bucket/retry.ts'
import { unpackBatches } from '../../shared/threads/packed-batches.ts'
import { BucketAccess } from './bucket-access.ts'

/** Less than for a table: other shards wait for their turn, and the next interval tries again. */
const TAIL_DEADLINE_MS = 10_000

/**
 * @returns bytes of the object; null when the previous one is missing
 * @throws CONFLICT when the bucket has other batches under the name
 */
export async function putTail(
  bucket: ObjectStore,
  { name, previous, clusterId, createdAt, batches, compression }: TailTask,
  deadlineMs: number,
): Promise<number | null> {
  const options = { deadlineMs: Math.min(deadlineMs, TAIL_DEADLINE_MS) }
  if (previous !== null) {
    const info = await withRetry(options, signal => bucket.head(tailKey(previous), { signal }))
    if (info === null) return null
  }
  const key = tailKey(name)
  const tail = { ...name, clusterId, createdAt, batches: unpackBatches(batches) }
  const bytes = encodeTail(tail, compression)
  if ((await putOnce(bucket, key, bytes, options)) === 'exists') {
    await expectSame(new BucketAccess(bucket, options.deadlineMs), key, tail)
  }
  return bytes.length
}

/**
 * The object may be there from an attempt whose answer was lost. Only its time may differ then,
 * because a committed sequence never gets another batch.
 */
async function expectSame(bucket: BucketAccess, key: string, tail: Tail): Promise<void> {
  const found = await readObject(bucket, TAIL_OBJECT, key)
  if (found === null) throw new MetastoreError('UNAVAILABLE', `${key} was there and is gone`)
  const isSame =
    found.clusterId === tail.clusterId &&
    found.batches.length === tail.batches.length &&
    found.batches.every((batch, i) => Buffer.compare(batch, tail.batches[i]) === 0)
  if (!isSame) throw conflict(`${key} is in the bucket with other batches`)
}
