/** One round of lookups in one shard, on the main thread of a node or on an attached one. */
import type { AttachedMetastore, ReadOptions, TopicPartition } from '../../src/index.ts'
import { Answers } from '../harness/answers.ts'
import { ExtentColumns } from '../harness/measured-store.ts'
import { Random } from '../harness/random.ts'
import { EXTENT_OFFSETS } from '../store/support/committer.ts'

const SEED = 2_463_534_242
export const BATCH_ROWS = 64
/** Reading the CPU time costs more than a lookup. */
const LOOKUPS_A_CHECK = 256
const LOOKUPS_A_COMMIT = 100

const OPTIONS: Record<NonNullable<Calls['option']>, ReadOptions> = {
  timeoutMs: { timeoutMs: 60_000 },
  signal: { signal: new AbortController().signal },
  leader: { consistency: 'leader' },
  stale: { consistency: 'stale' },
}

/** How the lookups of a case are made. */
export interface Calls {
  readonly callers: number
  readonly isBatch?: boolean
  readonly option?: 'timeoutMs' | 'signal' | 'leader' | 'stale'
  readonly isAttached?: boolean
  readonly hasCommits?: boolean
}

export interface LookupOrder extends Calls {
  readonly shard: number
  readonly extentsPerPartition: number
  /** The round ends when this process has used so much CPU time: cases differ 1000-fold in cost. */
  readonly cpuMs: number
}

export interface LookupReport {
  readonly checked: number
  readonly hash: number
}

/** @param commit is called after every LOOKUPS_A_COMMIT lookups, if the order has commits */
export async function lookUp(
  store: AttachedMetastore,
  partitions: readonly TopicPartition[],
  order: LookupOrder,
  commit?: () => Promise<void>,
): Promise<LookupReport> {
  const [answers, random] = [new Answers(), new Random(SEED)]
  const options = order.option && OPTIONS[order.option]
  const anyPartition = (): TopicPartition => partitions[random.below(partitions.length)]
  const anyOffset = (): number => random.below(order.extentsPerPartition * EXTENT_OFFSETS)
  const check = (baseOffset: number, offset: number): void =>
    answers.expect(baseOffset, offset - (offset % EXTENT_OFFSETS))
  const goesOn = whileWithin(order.cpuMs, answers)

  const singly = async (): Promise<void> => {
    while (goesOn()) {
      const offset = anyOffset()
      check((await store.findByOffset(anyPartition(), offset, options)).baseOffset, offset)
      if (order.hasCommits && answers.checked % LOOKUPS_A_COMMIT === 0) await commit?.()
    }
  }
  const inBatches = async (): Promise<void> => {
    const columns = new ExtentColumns(BATCH_ROWS)
    const asked: TopicPartition[] = []
    const offsets: number[] = []
    while (goesOn()) {
      for (let row = 0; row < BATCH_ROWS; row++) {
        asked[row] = anyPartition()
        offsets[row] = anyOffset()
      }
      await store.findByOffsetsInto(asked, offsets, columns, options)
      for (let row = 0; row < BATCH_ROWS; row++) check(columns.baseOffsets[row], offsets[row])
    }
  }
  await Promise.all(Array.from({ length: order.callers }, order.isBatch ? inBatches : singly))
  return { checked: answers.checked, hash: answers.hash }
}

function whileWithin(cpuMs: number, answers: Answers): () => boolean {
  const before = process.cpuUsage()
  let nextCheck = LOOKUPS_A_CHECK
  return () => {
    if (answers.checked < nextCheck) return true
    const { user, system } = process.cpuUsage(before)
    if (user + system >= 1000 * cpuMs) return false
    nextCheck = answers.checked + LOOKUPS_A_CHECK
    return true
  }
}
