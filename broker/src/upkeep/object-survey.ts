/** Sums the stored and the live bytes of the shards that this node leads. */
import type { Metastore } from 'waymark'
import { nextTurn } from 'waymark/internal'
import type { ObjectUse } from '../metrics/log-tables.ts'
import { liveBytesOf } from './live-bytes.ts'

interface Leader {
  readonly store: Pick<Metastore, 'listObjects' | 'isSharedObject' | 'getObjectUsage'>
  readonly leadership: { readonly shards: readonly number[] }
}

export async function surveyObjects(
  { store, leadership }: Leader,
  signal: AbortSignal,
): Promise<ObjectUse> {
  const use = { rows: 0, dataBytes: 0, usedBytes: 0 }
  for (const shard of leadership.shards) {
    for (let query = {}; ; ) {
      const options = { consistency: 'stale', priority: 'upkeep', signal } as const
      const page = await store.listObjects(shard, query, options)
      const live = await liveBytesOf(store, page.objects, options)
      for (const [i, { dataBytes, usedBytes }] of page.objects.entries()) {
        use.rows++
        // After a split several shards list an object, and each counts its share.
        use.dataBytes +=
          live[i] > usedBytes ? Math.round(dataBytes * (usedBytes / live[i])) : dataBytes
        use.usedBytes += usedBytes
      }
      if (page.endOfStream) break
      query = { after: page.objects[page.objects.length - 1].objectId }
      // Pages from memory come without a turn of the event loop, which clients need.
      await nextTurn()
    }
  }
  return use
}
