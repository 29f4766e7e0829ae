/** The calls that the suite `append` compares, and Waymark's side of them. */
import { join } from 'node:path'
import type { TopicPartition } from '../../src/index.ts'
import { WAYMARK } from '../harness/measure.ts'
import { Metastore } from '../harness/measured-store.ts'
import { settle } from '../scale/background.ts'

export type LogCalls = Pick<Metastore, 'newObjectId' | 'append' | 'planFetch'>

export interface LogStore extends AsyncDisposable {
  readonly name: string
  readonly calls: LogCalls
  /** Must precede all other calls for these partitions. */
  createPartitions(partitions: readonly TopicPartition[]): Promise<void>
  /** Waits for the background work that counts as part of the appends so far. */
  settle(): Promise<void>
  /** The CPU time so far of the store's other processes, in microseconds. */
  serverCpuUs(): number
}

export const WAYMARK_SETTINGS = "one shard, overload 'wait'"

export async function openWaymark(directory: string): Promise<LogStore> {
  const store = await Metastore.open({
    dataDir: join(directory, 'data'),
    objectStore: `file:${join(directory, 'bucket')}`,
    shards: 1,
    overload: 'wait',
  })
  return {
    name: WAYMARK,
    calls: store,
    createPartitions: async () => {},
    settle: () => settle(store),
    serverCpuUs: () => 0,
    [Symbol.asyncDispose]: () => store.close(),
  }
}
