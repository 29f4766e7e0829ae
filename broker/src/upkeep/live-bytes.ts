/** A split leaves objects with extents of several shards, each of which counts only its own. */
import type { ListedObject, Metastore, ReadOptions } from 'waymark'

/** getObjectUsage() takes no more. */
const IDS_MAX = 1000

/** The bytes of each object that the extents of all shards use. */
export async function liveBytesOf(
  store: Pick<Metastore, 'isSharedObject' | 'getObjectUsage'>,
  objects: readonly ListedObject[],
  options: ReadOptions,
): Promise<number[]> {
  const shared = objects.map(({ objectId }) => objectId).filter(id => store.isSharedObject(id))
  const inAllShards = new Map<string, number>()
  for (let at = 0; at < shared.length; at += IDS_MAX) {
    const ids = shared.slice(at, at + IDS_MAX)
    const usages = await store.getObjectUsage(ids, options)
    for (const [i, id] of ids.entries()) inAllShards.set(id, usages[i].usedBytes)
  }
  return objects.map(({ objectId, usedBytes }) =>
    Math.max(usedBytes, inAllShards.get(objectId) ?? 0),
  )
}
