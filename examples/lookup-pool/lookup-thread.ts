/** A thread of the pool. It attaches once; its lookups read shared memory, and send no message. */
import { threadId } from 'node:worker_threads'
import { workerData } from 'piscina'
import { Metastore } from '../../src/index.ts'

export interface Fetch {
  topicId: string
  partition: number
  offsets: number[]
}

export interface Found {
  threadId: number
  objectIds: string[]
}

const store = await Metastore.attach(workerData)

export default function lookUp({ topicId, partition, offsets }: Fetch): Found {
  const log = store.partition(topicId, partition)
  return { threadId, objectIds: offsets.map(offset => log.findByOffsetSync(offset).objectId) }
}
