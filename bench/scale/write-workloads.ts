/** The workloads that write to new stores. Their CPU time is that of this process. */
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { TopicPartition } from '../../src/index.ts'
import type { Answers } from '../harness/answers.ts'
import { CPU_US, ownReads, READ_BYTES } from '../harness/counts.ts'
import { callInFlight } from '../harness/in-flight.ts'
import type { Case, Round } from '../harness/measure.ts'
import type { Metastore } from '../harness/measured-store.ts'
import { sum } from '../harness/statistics.ts'
import { atMost, BASELINE } from '../harness/targets.ts'
import { sized } from '../store/context.ts'
import { settle } from './background.ts'
import type { ScaleContext } from './context.ts'
import { cpuRound } from './cpu-round.ts'
import { append, baseOffsetOf, groupsOf, partitionsOf } from './extents.ts'
import { openMetastore } from './filled-stores.ts'

const unit = 'extents'

/** The first and the last partition have exactly the extents `from` to `end` - 1. */
export async function checkOffsets(
  store: Metastore,
  groups: readonly (readonly TopicPartition[])[],
  [from, end]: readonly [number, number],
  answers: Answers,
): Promise<void> {
  const all = groups.flat()
  for (const one of [all[0], all[all.length - 1]]) {
    const { startOffset, nextOffset } = await store.getOffsets(one)
    answers.expect(startOffset, baseOffsetOf(one.partition, from))
    answers.expect(nextOffset, baseOffsetOf(one.partition, end))
  }
}

/** Runs the work in a new folder, and removes that afterwards. */
export async function inFolder<T>(
  context: ScaleContext,
  work: (folder: string) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(join(context.directory, 'store-'))
  const result = await work(folder)
  await rm(folder, { recursive: true })
  return result
}

/** Appends to one shard, in objects of 1000 partitions, after the first appends were flushed. */
export async function runPartitions(context: ScaleContext): Promise<void> {
  const many = sized(context, 50_000, 500)
  const extents = 2 * many
  const caseOf = async (store: Metastore, partitions: number): Promise<Case> => {
    const groups = groupsOf(store, partitions, many / 50)
    const step = extents / partitions
    let length = step
    await append(store, groups, [0, length], 1)
    const run = async (answers: Answers): Promise<Round> => {
      const range = [length, length + step] as const
      length += step
      const round = await cpuRound(extents, () => append(store, groups, range, 1))
      await checkOffsets(store, groups, [0, length], answers)
      return round
    }
    const variant = `${partitions} partitions`
    return { workload: 'partitions', variant, unit, prepare: () => settle(store), run }
  }
  await using few = await openMetastore(join(context.directory, 'few'), { shards: 1 })
  await using all = await openMetastore(join(context.directory, 'many'), { shards: 1 })
  await context.measure(
    { ...(await caseOf(few, many / 10)), isBaseline: true },
    { ...(await caseOf(all, many)), targets: [{ ...atMost(CPU_US, 1.6, 1), beside: BASELINE }] },
  )
}

/** Each round includes its flush, and the compactions that follow. */
export async function runRetention(context: ScaleContext): Promise<void> {
  const [count, step] = [sized(context, 500, 50), sized(context, 200, 4)]
  await using store = await openMetastore(join(context.directory, 'retention'), { shards: 1 })
  const [partitions, groups] = [partitionsOf(count), groupsOf(store, count)]
  let [start, end] = [0, 0]
  const add = async (): Promise<void> => {
    end += step
    await append(store, groups, [end - step, end], 8)
    await settle(store)
  }
  const remove = async (): Promise<void> => {
    start += step
    await callInFlight(count, 64, i => store.setStartOffset(partitions[i], baseOffsetOf(i, start)))
    await settle(store)
  }
  const caseOf = (variant: string, work: () => Promise<void>): Case => ({
    ...{ workload: 'retention', variant, unit },
    async run(answers) {
      const round = await cpuRound(count * step, work)
      await checkOffsets(store, groups, [start, end], answers)
      return round
    },
  })
  for (let i = 0; i < 3; i++) await add()
  await context.measure(
    { ...caseOf('addObjects', add), isBaseline: true },
    {
      ...caseOf('setStartOffset, 64 callers', remove),
      // With --cases, no other case may be adding extents.
      prepare: () => (end - start < 2 * step ? add() : undefined),
      targets: [{ ...atMost(CPU_US, 0.9, 0.3), beside: BASELINE }],
    },
  )
}

/** Opens eight shards whose extents are all in the log, in objects of ten partitions. */
export async function runRecovery(context: ScaleContext): Promise<void> {
  const [partitions, length] = [sized(context, 2000, 40), sized(context, 300, 4)]
  const detail = 'bytes read for a byte of log'
  const recover = async (folder: string, answers: Answers): Promise<Round> => {
    const written = await openMetastore(folder)
    const groups = groupsOf(written, partitions, 10)
    await append(written, groups, [0, length])
    const logBytes = sum((await written.status()).shards.map(shard => shard.logBytes))
    await written.close()
    const before = ownReads()
    const startedAt = performance.now()
    await using store = await openMetastore(folder)
    for (const group of groups) await checkOffsets(store, [group], [0, length], answers)
    const elapsedMs = performance.now() - startedAt
    const readBytes = ownReads()[READ_BYTES] - before[READ_BYTES]
    const details = {
      'MB of log': logBytes / 1e6,
      ...(readBytes > 0 && { [detail]: readBytes / logBytes }),
    }
    return { operations: partitions * length, elapsedMs, details }
  }
  await context.measure({
    ...{ workload: 'recovery', variant: '8 shards', unit, roundCount: 1 },
    targets: [atMost(detail, 3, 1.2)],
    run: answers => inFolder(context, folder => recover(folder, answers)),
  })
}
