/**
 * npm run dev -- bench:soak --seconds 3600 --html soak.html --json soak.json: commits, lookups,
 * retention, flushes and compactions together, and what each second was like
 * (docs/run/benchmarks.md). A wrong answer ends it.
 *
 * 64 writers commit ten extents at a time to 1000 partitions, and retention removes as many. 8
 * readers look up 16 offsets, and then wait for a turn of the event loop. Each caller goes on when
 * it is answered, so the processors are always busy. The page also plots the machine's own speed.
 */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { availableParallelism, cpus, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { openStore } from '../stores.ts'
import { SoakLoad } from './soak-load.ts'
import { soakPage } from './soak-page.ts'
import { type SoakSample, SoakSampler } from './soak-samples.ts'
import { summaryOf, verdictOf } from './soak-summary.ts'

const MIB = 1024 * 1024
const SECONDS_MAX = 7 * 24 * 3600

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    writers: { type: 'string', default: '64' },
    readers: { type: 'string', default: '8' },
    // Attached threads that they are spread over; 0: the main thread.
    'writer-threads': { type: 'string', default: '1' },
    'reader-threads': { type: 'string', default: '1' },
    partitions: { type: 'string', default: '1000' },
    // Of each partition, before retention drops them.
    extents: { type: 'string', default: '500' },
    'memtable-mib': { type: 'string', default: '8' },
    json: { type: 'string' },
    html: { type: 'string' },
    directory: { type: 'string', default: tmpdir() },
  },
})

function wholeNumber(
  name: Exclude<keyof typeof values, 'json' | 'html'>,
  most: number,
  least = 1,
): number {
  const value = Number(values[name])
  if (Number.isSafeInteger(value) && value >= least && value <= most) return value
  throw new Error(`--${name} must be a whole number from ${least} to ${most}, not ${values[name]}`)
}

function lineOf(sample: SoakSample): string {
  const { seconds, commitsPerSecond, commitP99Ms, lookupsPerSecond, lookupP99Ms } = sample
  const { loopDelayP99Ms, loopDelayMaxMs, rssMb, heapMb, memtableMb, tableMemoryMb } = sample
  const { level0Tables, frozenMemtables, slowed, flushes, compactions, refusals } = sample
  return [
    `${seconds.toFixed(0).padStart(5)} s`,
    `${commitsPerSecond.toFixed(0).padStart(6)} commits p99 ${commitP99Ms.toFixed(1)} ms`,
    `${lookupsPerSecond.toFixed(0).padStart(7)} lookups p99 ${lookupP99Ms.toFixed(2)} ms`,
    `loop p99 ${loopDelayP99Ms.toFixed(1)} max ${loopDelayMaxMs.toFixed(1)} ms`,
    `rss ${rssMb.toFixed(0)} heap ${heapMb.toFixed(0)} memtables ${memtableMb.toFixed(0)}`,
    `indexes ${tableMemoryMb.toFixed(0)} MB`,
    `level 0 ${level0Tables} frozen ${frozenMemtables} slowed ${slowed} refused ${refusals}`,
    `flushes ${flushes} compactions ${compactions}`,
  ].join(' | ')
}

async function soak(folder: string): Promise<void> {
  const seconds = wholeNumber('seconds', SECONDS_MAX)
  const settings = {
    writers: wholeNumber('writers', 10_000),
    readers: wholeNumber('readers', 10_000),
    writerThreads: wholeNumber('writer-threads', 64, 0),
    readerThreads: wholeNumber('reader-threads', 64, 0),
    partitions: wholeNumber('partitions', 100_000),
    extentsKept: wholeNumber('extents', 1_000_000),
  }
  const memtableBytesMax = wholeNumber('memtable-mib', 1024) * MIB
  const setUp = {
    machine: `${availableParallelism()} cores, ${cpus()[0]?.model ?? 'unknown'}`,
    node: process.version,
    date: new Date().toISOString(),
    ...settings,
    memtableBytesMax,
  }
  console.log(JSON.stringify(setUp))
  const store = await openStore(folder, {
    memtableBytesMax,
    // What nothing refers to must not fill the disk within the run.
    garbageDelayMs: 60_000,
    garbageIntervalMs: 60_000,
  })
  const load = new SoakLoad(store, settings)
  const sampler = new SoakSampler(store, load)
  const startedAt = performance.now()
  for (let second = 1; second <= seconds; second++) {
    const wait = startedAt + second * 1000 - performance.now()
    await Promise.race([sleep(Math.max(0, wait)), load.failed])
    console.log(lineOf(await sampler.take()))
  }
  sampler.end()
  await load.end()
  await store.close()
  const { samples, loopDelayP99Ms } = sampler
  const summary = { ...summaryOf(samples), loopDelayP99Ms, checked: load.count('checked') }
  console.log(JSON.stringify(summary, null, 2))
  console.log(verdictOf(summary))
  const report = { setUp, summary, samples }
  if (values.json !== undefined) await writeFile(values.json, `${JSON.stringify(report)}\n`)
  if (values.html !== undefined) await writeFile(values.html, soakPage(report))
}

await mkdir(values.directory, { recursive: true })
const folder = await mkdtemp(join(values.directory, 'waymark-soak-'))
try {
  await soak(folder)
} catch (error) {
  console.error(error)
  process.exitCode = 1
} finally {
  await rm(folder, { recursive: true, force: true })
}
// After a failure the store is still open.
process.exit()
