/** Tells from the metastore how far maintenance has got, whichever broker does it. */
import type { Metastore } from '../../../src/index.ts'

/** The ids of the objects that have live extents. */
export async function usedObjects(store: Metastore): Promise<Set<string>> {
  const used = new Set<string>()
  for (let shard = 0; shard < store.shardCount; shard++) {
    for (let query = {}; ; ) {
      const { objects, endOfStream } = await store.listObjects(shard, query)
      for (const { objectId, usedBytes } of objects) if (usedBytes > 0) used.add(objectId)
      if (endOfStream) break
      query = { after: objects.at(-1)?.objectId }
    }
  }
  return used
}
