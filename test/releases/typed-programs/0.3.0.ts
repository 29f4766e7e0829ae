/** Programs of 0.3.0: types that are inferred from options and results. */
import { Metastore, type MetastoreOptions, ReadReplica, type TopicPartition } from 'waymark'
import { Broker } from 'waymark-broker'

export async function openWithDefaults(given: Partial<MetastoreOptions>): Promise<ReadReplica> {
  const place = { dataDir: 'data', objectStore: 'file:bucket' }
  await using store = await Metastore.open({ ...place, durability: 'os', ...given })
  return await ReadReplica.open({ ...place, clusterId: store.clusterId })
}

export async function readFromEither(store: Metastore | ReadReplica, tp: TopicPartition) {
  const { startOffset, nextOffset } = await store.getOffsets(tp)
  const found = [await store.findByOffset(tp, startOffset, { consistency: 'stale' })]
  found.push(await store.findByTimestamp(tp, nextOffset))
  const ids: string[] = found.map(({ objectId }) => objectId)
  for await (const extent of store.extents(tp)) ids.push(extent.objectId)
  return ids
}

export function chainPromises(store: Metastore, tp: TopicPartition): Promise<number> {
  const row: Promise<Uint8Array | undefined> = store.records('kind').get(tp, 'key')
  return row.then(() => store.findByOffset(tp, 0).then(({ position }) => position))
}

export const fake: Pick<Metastore, 'getOffsets'> = {
  getOffsets: async () => ({ startOffset: 0, nextOffset: 1 }),
}

export async function startBroker(metastore: Metastore): Promise<string> {
  await using broker = await Broker.start({ metastore })
  // @ts-expect-error: the declarations are found, so this is not `any`
  broker.store.absent
  return broker.address
}
