/** Programs of 0.10.0. */
import { Metastore, type ProducerState, type StatelessOptions, type TopicPartition } from 'waymark'
import {
  LeaderlessLog,
  type LogFetchResult,
  type MaintenanceReport,
  type ProduceResult,
} from 'waymark/leaderless'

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

/** A broker builds results of its own, so a new field must be optional. */
export const REFUSED: ProduceResult = { errorCode: 3, baseOffset: -1, startOffset: -1 }
export const EMPTY: LogFetchResult = {
  errorCode: 0,
  records: Buffer.of(),
  startOffset: 0,
  nextOffset: 0,
}
export const IDLE: MaintenanceReport = {
  partitions: 0,
  removedRecords: 0,
  rewrittenExtents: 0,
  writtenObjects: 0,
  writtenBytes: 0,
  errors: [],
}

export async function echo(
  store: Metastore,
  topicPartition: TopicPartition,
  batch: Uint8Array,
): Promise<Buffer> {
  await using log = new LeaderlessLog(store, { uploadIntervalMs: 20, awaitTail: true })
  await log.ready(topicPartition)
  const { baseOffset: offset } = await log.produce(topicPartition, batch)
  const [{ records }] = await log.fetch([{ topicPartition, offset }], { waitMs: 500 })
  await log.maintain([{ topicId: topicPartition.topicId, retentionMs: -1 }])
  return records
}
