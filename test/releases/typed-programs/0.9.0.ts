/** Programs of 0.9.0. */
import {
  type AppendBatch,
  type AppendStatus,
  type CloseReport,
  type FetchPlan,
  type Metastore,
  MetastoreError,
  type MetastoreOptions,
  type ReadReplica,
  type UnshippedWrites,
} from 'waymark'

export const hasty: Pick<MetastoreOptions, 'uploadOnCloseMs'> = { uploadOnCloseMs: 500 }

export async function shutDown(store: Metastore): Promise<UnshippedWrites[]> {
  await store.close()
  const report: CloseReport | undefined = store.closeReport
  return report?.unshipped ?? []
}

export function isCleanUpDue(store: Metastore): boolean {
  return store.isOverdue(86_400_000)
}

export async function produce(
  store: Metastore,
  batch: AppendBatch,
): Promise<number | AppendStatus> {
  const objectId = await store.newObjectId(batch.topicPartition)
  const batches = [{ ...batch, producer: { id: 7, epoch: 0, sequence: 0 } }]
  const [{ status, baseOffset }] = await store.append({ objectId, sizeBytes: 9, batches })
  return status === 'appended' || status === 'duplicate' ? baseOffset : status
}

export async function consume(
  replica: ReadReplica,
  { topicPartition }: AppendBatch,
): Promise<FetchPlan | number | undefined> {
  const options = { maxBytes: 1000, minBytes: 1, waitMs: 500 }
  const [plan] = await replica.planFetch([{ topicPartition, offset: 0, maxBytes: 100 }], options)
  if (!(plan instanceof MetastoreError)) return plan
  return plan.code === 'OUT_OF_RANGE' ? plan.details?.startOffset : undefined
}
