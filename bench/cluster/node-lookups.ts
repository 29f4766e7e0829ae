/** The part of the suite `cluster` that runs in the calling node's process. */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Metastore } from '../../src/index.ts'
import { Answers } from '../harness/answers.ts'
import { callInFlight } from '../harness/in-flight.ts'
import { Committer } from '../store/support/committer.ts'
import { partitionsByShard, SHARDS } from '../store/support/stores.ts'
import { type LookupOrder, type LookupReport, lookUp } from './lookup-loop.ts'

export const PARTITIONS = 640
const EXTENTS_A_COMMIT = 10
const FILLING_CALLERS = 256

export class NodeLookups {
  readonly #store: Metastore
  readonly #committer: Committer
  readonly #partitions = partitionsByShard(PARTITIONS)
  /** By shard. */
  readonly #commits = this.#partitions.map(() => 0)
  #thread: Worker | undefined

  constructor(store: Metastore) {
    this.#store = store
    this.#committer = new Committer(store, PARTITIONS, EXTENTS_A_COMMIT)
  }

  /** Fills the shard before its first round. */
  async prepare({ shard, extentsPerPartition }: LookupOrder): Promise<void> {
    if (this.#commits[shard] === 0) {
      const count = (extentsPerPartition * PARTITIONS) / EXTENTS_A_COMMIT
      await callInFlight(count, FILLING_CALLERS, () => this.#commit(shard))
    }
    // A linearizable read, so that the stale ones find all extents.
    await this.#store.getOffsets(this.#partitions[shard][0])
  }

  async run(order: LookupOrder): Promise<LookupReport> {
    const partitions = this.#partitions[order.shard]
    if (!order.isAttached) {
      return await lookUp(this.#store, partitions, order, () => this.#commit(order.shard))
    }
    this.#thread ??= new Worker(new URL('./lookup-thread.js', import.meta.url), {
      workerData: this.#store.share(),
    })
    this.#thread.postMessage({ partitions, order })
    return (await once(this.#thread, 'message'))[0]
  }

  #commit(shard: number): Promise<void> {
    return this.#committer.commit(shard + SHARDS * this.#commits[shard]++, new Answers())
  }

  async close(): Promise<void> {
    await this.#thread?.terminate()
  }
}
