/** The part of the workload `leaderless` that runs in each node's process. */
import type { Metastore } from '../../src/index.ts'
import { Answers } from '../harness/answers.ts'
import { type Load, type LoadReport, runLoad } from '../store/cluster/timed-load.ts'
import { Committer } from '../store/support/committer.ts'
import { partitionsByShard } from '../store/support/stores.ts'
import { callOf, Group, Writer } from './writers.ts'

const PARTITIONS = 50

export interface AppendOrder extends Load {
  /** Whether the node appends to the partitions of all nodes, or adds objects to its own. */
  readonly isShared: boolean
}

export interface AppendReport extends LoadReport {
  /** The base offsets that the node's objects have got in the shared partitions. */
  readonly offsets: number[]
}

/** All partitions are in shard 0. */
export class NodeAppends {
  readonly #store: Metastore
  readonly #shared = new Group(partitionsByShard(PARTITIONS)[0])
  readonly #own: Committer

  constructor(store: Metastore, nodeId: number) {
    this.#store = store
    this.#own = new Committer(store, PARTITIONS, PARTITIONS, nodeId * PARTITIONS)
  }

  async run(order: AppendOrder): Promise<AppendReport> {
    const answers = new Answers()
    const newWriter = (): Writer => new Writer(this.#store, this.#shared)
    const call = order.isShared
      ? callOf(Array.from({ length: order.inFlight }, newWriter), answers)
      : () => this.#own.commit(0, answers)
    return { ...(await runLoad(order, answers, call)), offsets: this.#shared.offsets.splice(0) }
  }
}
