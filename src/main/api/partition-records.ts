/** RecordStore for one topic partition, by Partition.records(). */
import { type PartitionCallsClass, partitionCalls } from './partition-calls.ts'
import type { RecordStore } from './record-store.ts'

/** Pages are for waymark/level only. */
type Records = Omit<RecordStore, 'page' | 'pageInMemory'>

const RecordCalls: PartitionCallsClass<Records> = partitionCalls<Records>({
  get: true,
  getSync: true,
  getMany: true,
  hasMany: true,
  scan: true,
  visit: true,
  snapshot: true,
  put: true,
  delete: true,
  batch: true,
  watch: true,
})

/** The calls of RecordStore, without the topic partition. */
export class PartitionRecords extends RecordCalls {}
