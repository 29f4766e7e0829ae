/**
 * Tells a table that was rightly collected from one that is lost. A reader may have an old
 * manifest: it was cut off or stopped, or its read took long. A missing table is damage only if the
 * bucket's committed manifest names it.
 */
import { tableKey, tableOfKey } from '../../codec/bucket/bucket-layout.ts'
import { type CorruptionPlace, isCorruption, MetastoreError } from '../../codec/errors.ts'
import { readCommitted } from '../../shared/bucket/bucket-reads.ts'
import type { BucketAccess } from './bucket-access.ts'

/**
 * @param shards UUIDs of those whose tables `read` reads; a table may have an ancestor's name
 * @throws UNAVAILABLE for a table that is missing and no longer needed; else what `read` throws
 */
export async function withCollected<T>(
  bucket: BucketAccess,
  shards: Iterable<string>,
  read: () => Promise<T>,
): Promise<T> {
  try {
    return await read()
  } catch (error) {
    if (!isCorruption(error)) throw error
    const { file = '' } = error.details as CorruptionPlace
    if (tableOfKey(file) === undefined || (await bucket.has(file))) throw error
    for (const shard of shards) {
      const committed = await readCommitted(bucket, shard, undefined)
      if (committed?.tables.some(table => tableKey(table) === file)) throw error
    }
    throw new MetastoreError(
      'UNAVAILABLE',
      `${file} is not in the bucket, and the bucket's newest state does not use it: the reader ` +
        'is behind, or its cluster was retired',
      { details: { file } },
    )
  }
}
