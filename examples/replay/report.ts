/** The settings and the results, as the program prints them. */
import { availableParallelism, cpus, totalmem } from 'node:os'
import type { CrashFigures } from './crash-run.ts'
import type { MainFigures } from './main-run.ts'
import type { RunContext } from './run-context.ts'
import { block, count, mebibytes, microseconds, milliseconds, type Row } from './text.ts'
import { countExtents, objectsOf } from './trace.ts'
import { limitOf } from './usage.ts'

export const PURPOSE: string =
  "This run replays a broker's commits, and checks that the store agrees with an independent\n" +
  'model after a flush, a reopening, a restore without its disk, and a crash.\n'

export function setUpBlock({ options, trace, workspace }: RunContext): string {
  const { operations } = trace
  const names = new Set(operations.flatMap(objectsOf).map(({ object }) => object))
  const size = [
    `${count(operations.length)} operations`,
    `${count(names.size)} objects`,
    `${count(countExtents(operations))} extents`,
    `${trace.header.partitions} shards`,
  ]
  const { inFlight, workers = 'default', operationsMax = 'all', seed } = options
  return block('set-up', [
    ['node', `${process.version}, ${process.platform} ${process.arch}`],
    ['machine', `${cpus()[0]?.model ?? 'unknown'}, ${mebibytes(totalmem())}`],
    ['cores', String(availableParallelism())],
    ['trace', options.traceFolder],
    ['size', size.join(', ')],
    [
      'options',
      `in flight ${inFlight}, workers ${workers}, operations ${operationsMax}, seed ${seed}`,
    ],
    ['store', options.store?.url ?? 'in the folder'],
    ['folder', `${workspace.path}${options.isKept ? ' (kept)' : ''}`],
  ])
}

/** The checks come first: they are the purpose of the run, which is too short for a benchmark. */
export function resultBlocks(
  { trace: { operations }, mismatches }: RunContext,
  figures: MainFigures,
  crash: CrashFigures,
): string {
  const { commits, usage } = figures
  const perSecond = (things: number): string => `${count(things / (usage.elapsedMs / 1000))}/s`
  const checks = block('checks', [
    ['results', `${count(mismatches.compared)} compared, ${count(mismatches.count)} wrong`],
    ['crash', crash.survival],
  ])
  const times = block('times', [
    ...lookupRows(figures),
    ['reopen', milliseconds(figures.reopenMs)],
    ['restore', milliseconds(figures.restoreMs)],
    ['recovery', milliseconds(crash.recoveryMs)],
    ['flushed', mebibytes(figures.flushedBytes)],
  ])
  const cold = block('commits in a cold process ("npx waymark bench" measures a warm one)', [
    ['commits', perSecond(operations.length)],
    ['extents', perSecond(countExtents(operations))],
    ['p50', milliseconds(commits.percentileMs(0.5))],
    ['p99', milliseconds(commits.percentileMs(0.99))],
    ['limited by', limitOf(usage, availableParallelism())],
  ])
  return [checks, times, cold].join('\n')
}

function lookupRows({ lookups }: MainFigures): Row[] {
  if (lookups === undefined) return []
  const { onePerSecond, inFlightPerSecond, batchedPerSecond, latencies } = lookups
  return [
    ['lookups, one caller', `${count(onePerSecond)}/s`],
    ['lookups, 64 in flight', `${count(inFlightPerSecond)}/s`],
    ['lookups, batches of 64', `${count(batchedPerSecond)}/s`],
    ['lookup p50', microseconds(latencies.percentileMs(0.5))],
    ['lookup p99', microseconds(latencies.percentileMs(0.99))],
  ]
}
