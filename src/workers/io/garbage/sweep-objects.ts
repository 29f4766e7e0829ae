/**
 * Lists callers' objects that no other cluster in the bucket knows, a part at a time. A cluster
 * knows an object if the tables of its committed manifests have a row for it. The caller then asks
 * the shards of its own cluster (main/storage/garbage-report.ts).
 */
import { OBJECT_PREFIX, objectIdOf } from '../../../codec/bucket/bucket-layout.ts'
import type { TableDescription } from '../../../codec/bucket/manifest.ts'
import { readCommitted } from '../../../shared/bucket/bucket-reads.ts'
import type { ObjectSweep, SweptObjects } from '../../../shared/bucket/garbage-tasks.ts'
import { BucketAccess, type BucketObject } from '../bucket-access.ts'
import { withCollected } from '../collected-tables.ts'
import type { FetchContext } from '../table-fetch.ts'
import { unknownTo } from './object-rows.ts'
import { readClusters } from './surroundings.ts'

/** One task lists so many pages, because each task opens the other clusters' tables again. */
const PAGES_PER_TASK = 10

export async function sweepObjects(
  context: FetchContext,
  { clusterId, after, before }: ObjectSweep,
): Promise<SweptObjects> {
  const bucket = new BucketAccess(context.bucket, context.deadlineMs)
  const { objects, next } = await listObjects(bucket, after)
  const listed = objects
    .filter(({ modifiedAt }) => modifiedAt <= before)
    .flatMap(({ key }) => objectIdOf(key) ?? [])
  const clusters = listed.length === 0 ? [] : await readClusters(bucket)
  // The tables of data format 1 cannot be read here, so that cluster may know any object.
  if (clusters.some(({ content }) => content.isOld)) return { ids: [], next: null }
  const shards = clusters.flatMap(({ content }) =>
    content.clusterId === clusterId ? [] : content.shards,
  )
  const tables: TableDescription[] = []
  for (const shard of shards) {
    for (const table of (await readCommitted(bucket, shard, undefined))?.tables ?? []) {
      tables.push(table)
    }
  }
  const ids = await withCollected(bucket, shards, () => unknownTo(context, tables, listed))
  return { ids: [...ids], next }
}

/** The next part of the callers' objects. @returns `next`: the `after` of the part behind it */
export async function listObjects(
  bucket: BucketAccess,
  after: string | null,
): Promise<{ objects: BucketObject[]; next: string | null }> {
  const objects: BucketObject[] = []
  let next = after
  for (let pages = 0; pages < PAGES_PER_TASK; pages++) {
    const page = await bucket.page(OBJECT_PREFIX, next)
    objects.push(...page.objects.filter(({ key }) => objectIdOf(key) !== undefined))
    next = page.next
    if (next === null) break
  }
  return { objects, next }
}
