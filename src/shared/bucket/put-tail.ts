/** Puts committed row batches into the bucket as a tail object (docs/inside/storage.md). */
import { tailKey } from '../../codec/bucket/bucket-layout.ts'
import { TAIL_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import { encodeTail, type Tail } from '../../codec/bucket/tail.ts'
import { conflict, MetastoreError } from '../../codec/errors.ts'
import { unpackBatches } from '../threads/packed-batches.ts'
import { readObject, readWithin } from './bucket-reads.ts'
import { putOnce } from './conditional-put.ts'
import type { TailSettings, TailTask } from './io-tasks.ts'
import type { ObjectStore } from './object-store.ts'
import { OmittedRows } from './omitted-rows.ts'
import { AWAITED_PAUSES, type RetryOptions } from './retry.ts'

/** Less than for a table: other shards wait for their turn, and the next interval tries again. */
const TAIL_DEADLINE_MS = 10_000

/**
 * @returns bytes of the object
 * @throws CONFLICT when the bucket has other batches under the name
 */
export function putTail(bucket: ObjectStore, task: TailTask, retry: RetryOptions): Promise<number> {
  return putBatches(bucket, task, { ...task.name, batches: unpackBatches(task.batches) }, retry)
}

/** As putTail(). @param room memory for the object */
export async function putBatches(
  bucket: ObjectStore,
  { clusterId, createdAt, compression, omitted }: TailSettings,
  content: Omit<Tail, 'clusterId' | 'createdAt'>,
  retry: RetryOptions,
  room?: Uint8Array,
): Promise<number> {
  const deadlineMs = Math.min(retry.deadlineMs, TAIL_DEADLINE_MS)
  const options = { ...retry, ...AWAITED_PAUSES, deadlineMs }
  const key = tailKey(content)
  const batches = without(omitted && new OmittedRows(omitted), content.batches)
  const tail = { ...content, batches, clusterId, createdAt }
  const bytes = encodeTail(tail, compression, room)
  if ((await putOnce(bucket, key, bytes, options)) === 'exists') {
    const ignored = omitted && OmittedRows.allRecords()
    await expectSame(bucket, key, tail, ignored, options)
  }
  return bytes.length
}

/**
 * The object may be there from an attempt whose answer was lost. Only its time may differ then,
 * because a committed sequence never gets another batch.
 * @param ignored puts that either attempt may have written as deletes
 */
async function expectSame(
  bucket: ObjectStore,
  key: string,
  tail: Tail,
  ignored: OmittedRows | undefined,
  retry: RetryOptions,
): Promise<void> {
  const read = (key: string, bytesMax: number): Promise<Uint8Array | null> =>
    readWithin(bucket, key, bytesMax, retry)
  const found = await readObject({ read }, TAIL_OBJECT, key)
  if (found === null) throw new MetastoreError('UNAVAILABLE', `${key} was there and is gone`)
  const [theirs, ours] = [without(ignored, found.batches), without(ignored, tail.batches)]
  const isSame =
    found.clusterId === tail.clusterId &&
    theirs.length === ours.length &&
    theirs.every((batch, i) => Buffer.compare(batch, ours[i]) === 0)
  if (!isSame) throw conflict(`${key} is in the bucket with other batches`)
}

function without(omitted: OmittedRows | undefined, batches: Tail['batches']): Tail['batches'] {
  return omitted === undefined ? batches : batches.map(batch => omitted.leftOutOf(batch))
}
