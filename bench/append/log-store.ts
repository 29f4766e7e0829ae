/** The calls that the suite `append` compares, and Waymark's side of them. */
import { join } from 'node:path'
import type { MetastoreOptions, TopicPartition } from '../../src/index.ts'
import { WAYMARK } from '../harness/measure.ts'
import { Metastore } from '../harness/measured-store.ts'
import { awaitCalm, settle } from '../scale/background.ts'

export interface LogCalls extends Pick<Metastore, 'newObjectId' | 'append' | 'planFetch'> {
  /** A store of several shards needs this call in place of newObjectId(). */
  readonly sharedIdFor?: Metastore['newSharedObjectId']
}

export interface LogStore extends AsyncDisposable {
  readonly name: string
  readonly calls: LogCalls
  /** Must precede all other calls for these partitions. */
  createPartitions(partitions: readonly TopicPartition[]): Promise<void>
  /** Waits for the background work that counts as part of the appends so far. */
  settle(): Promise<void>
  /** The same, but it forces no flush. */
  awaitCalm(): Promise<void>
  /** For each shard, the newest write that is in SSTables. Empty for a store without memtables. */
  flushedSequences(): Promise<number[]>
  /** The CPU time so far of the store's other processes, in microseconds. */
  serverCpuUs(): number | Promise<number>
}

export type Sizes = Pick<MetastoreOptions, 'memtableBytesMax' | 'workers'> & { shards: number }

export function sharingCalls(store: Metastore): LogCalls {
  return {
    newObjectId: store.newObjectId.bind(store),
    sharedIdFor: store.newSharedObjectId.bind(store),
    append: store.append.bind(store),
    planFetch: store.planFetch.bind(store),
  }
}

/** A single node. With several shards, its objects are shared. */
export async function openWaymark(directory: string, sizes: Sizes): Promise<LogStore> {
  const { shards } = sizes
  const store = await Metastore.open({
    dataDir: join(directory, 'data'),
    objectStore: `file:${join(directory, 'bucket')}`,
    ...sizes,
    sharedObjects: shards > 1,
    overload: 'wait',
  })
  return {
    name: WAYMARK,
    calls: shards > 1 ? sharingCalls(store) : store,
    createPartitions: async () => {},
    settle: () => settle(store),
    awaitCalm: () => awaitCalm(store),
    flushedSequences: async () => (await store.status()).shards.map(one => one.flushedSequence),
    serverCpuUs: () => 0,
    [Symbol.asyncDispose]: () => store.close(),
  }
}
