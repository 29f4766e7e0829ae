/** The stores that the suite `append` compares, and the way in which their rounds are measured. */
import type { TopicPartition } from '../../src/index.ts'
import { Answers } from '../harness/answers.ts'
import { CPU_US, ownCountsWithCpu } from '../harness/counts.ts'
import { type Case, WAYMARK } from '../harness/measure.ts'
import type { Run } from '../harness/suite.ts'
import type { Target } from '../harness/targets.ts'
import { type LoadReport, roundOf } from '../store/cluster/timed-load.ts'
import { partitionsByShard } from '../store/support/stores.ts'
import type { LogStore } from './log-store.ts'
import { POSTGRES } from './postgres.ts'
import { Group } from './writers.ts'

export interface TimedRun extends Run {
  readonly roundMs: number
  /** Rounds do not count until this time is over. The first never does. */
  readonly warmUpMs?: number
  /** A round of appends lasts for whole memtables, and does not end with a forced flush. */
  readonly fillsMemtables?: boolean
}

export interface AppendContext extends TimedRun {
  /** Waymark is the first. */
  readonly stores: readonly LogStore[]
}

export type Rounds = Omit<Case, 'workload' | 'variant'>

let usedPartitions = 0

/** Groups of partitions that no other case uses. */
export async function newGroups(store: LogStore, count: number, width: number): Promise<Group[]> {
  const [all]: TopicPartition[][] = partitionsByShard(count * width, usedPartitions, 1)
  usedPartitions += all.length
  await store.createPartitions(all)
  return Array.from({ length: count }, (_, i) => new Group(all.slice(i * width, (i + 1) * width)))
}

/** The target for Waymark's share of PostgreSQL's CPU time. */
export function cpuTarget({ name }: LogStore, aim: number): Target[] | undefined {
  if (name !== WAYMARK) return undefined
  return [{ detail: CPU_US, beside: POSTGRES, isMost: true, must: 1, aim }]
}

/**
 * The CPU time is that of this process and of the store's other processes for all of `load`, which
 * may go on after its last call.
 */
export function roundsOf(
  { warmUpMs = 0 }: TimedRun,
  store: LogStore,
  load: (answers: Answers) => Promise<LoadReport>,
): Pick<Case, 'store' | 'prepare' | 'run'> {
  const cpuUs = async (): Promise<number> =>
    (await store.serverCpuUs()) + ownCountsWithCpu()[CPU_US]
  return {
    store: store.name,
    async prepare(round) {
      if (round > 0) return
      const endsAt = performance.now() + warmUpMs
      do await load(new Answers())
      while (performance.now() < endsAt)
    },
    async run(answers) {
      const before = await cpuUs()
      const report = await load(answers)
      return { ...roundOf([{ ...report, cpuUs: (await cpuUs()) - before }]), answers }
    },
  }
}
