/** Programs of 0.10.0. */
import { Metastore, type ProducerState, type StatelessOptions, type TopicPartition } from 'waymark'

export function openStateless(clusterId: string, stateless: StatelessOptions): Promise<Metastore> {
  return Metastore.open({ dataDir: 'scratch', objectStore: 's3://bucket', clusterId, stateless })
}

export async function resume(
  store: Metastore,
  tp: TopicPartition,
): Promise<ProducerState | undefined> {
  await store.setProducer(tp, { id: 7, epoch: 0, sequence: 40 })
  return await store.getProducer(tp, 7)
}

export async function endOf(store: Metastore, topicPartition: TopicPartition): Promise<number> {
  const options = { awaitWrites: false, partial: true }
  const [plan] = await store.planFetch([{ topicPartition, offset: 0 }], options)
  return plan instanceof Error ? -1 : plan.nextOffset
}

export function shutDown(store: Metastore): Promise<void> {
  return store.close({ uploadOnCloseMs: 1000 })
}
