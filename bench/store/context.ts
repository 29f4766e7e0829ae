/** The context in which a workload of the store runs. */
import type { Run } from '../harness/suite.ts'
import type { Contender } from './peers/key-value-store.ts'

export interface BenchContext extends Run {
  /** Rows of the workloads that compare. */
  readonly rows: number
  readonly peers: readonly Contender[]
  /** Whether etcd is there to be compared with. */
  readonly hasEtcd: boolean
  /** The flags of `failover`. */
  readonly shards: number
  readonly frozen: boolean
  readonly kills: number | undefined
}

/** A size of the full run, and that of the small one. */
export function sized({ isSmall }: Run, full: number, small: number): number {
  return isSmall ? small : full
}
