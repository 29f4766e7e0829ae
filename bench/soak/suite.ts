/**
 * The suite `soak`: commits, lookups, retention, flushes and compactions together, and what each
 * second was like. A wrong answer ends it.
 *
 * 64 writers commit ten extents at a time to 1000 partitions, and retention removes as many. 8
 * readers look up 16 offsets, and then wait for a turn of the event loop. Each caller goes on when
 * it is answered, so the processors are always busy. The page also plots the machine's own speed.
 */
import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Answers } from '../harness/answers.ts'
import { integer } from '../harness/flags.ts'
import { machine } from '../harness/machine.ts'
import type { Round } from '../harness/measure.ts'
import { defineSuite, type Run } from '../harness/suite.ts'
import { atMost } from '../harness/targets.ts'
import { openStore } from '../store/support/stores.ts'
import { SoakLoad } from './soak-load.ts'
import { soakPage } from './soak-page.ts'
import { type SoakSample, SoakSampler } from './soak-samples.ts'
import type { LoadOptions } from './soak-state.ts'
import { FLAT_GROWTH_MAX, summaryOf, verdictOf } from './soak-summary.ts'

const GROWTH = 'memory at the end over that at first'
const SLOW = 'seconds under half the median'

export const suite = defineSuite({
  workloads: { soak: 'Commits, lookups and retention together' },
  rounds: 1,
  env: { MALLOC_ARENA_MAX: '2', MALLOC_MMAP_THRESHOLD_: '1048576' },
  flags: {
    seconds: integer('of the load', [1, 7 * 24 * 3600], 60, 5),
    writers: integer('callers that commit', [1, 10_000], 64),
    readers: integer('callers that look up', [1, 10_000], 8),
    writerThreads: integer('attached threads of the writers; 0: the main thread', [0, 64], 1),
    readerThreads: integer('the same for the readers', [0, 64], 1),
    partitions: integer('that are written and read', [1, 100_000], 1000, 80),
    extents: integer('of each partition, before retention drops them', [1, 1_000_000], 500, 20),
    memtableMib: integer('memtableBytesMax, in MiB', [1, 1024], 8, 1),
  },
  notes: 'Example: npm run bench -- soak --seconds 3600 --html soak.html',

  async run(run, flags) {
    const { seconds, writers, readers, writerThreads, readerThreads, partitions } = flags
    const settings = {
      ...{ seconds, writers, readers, writerThreads, readerThreads, partitions },
      ...{ extentsKept: flags.extents, memtableBytesMax: flags.memtableMib * 1024 ** 2 },
    }
    await run.measure({
      ...{ workload: 'soak', variant: `${writers} writers, ${readers} readers`, unit: 'commits' },
      targets: [atMost(GROWTH, FLAT_GROWTH_MAX), atMost(SLOW, 0)],
      run: () => soak(run, settings),
    })
  },
})

async function soak(
  run: Run,
  settings: LoadOptions & { seconds: number; memtableBytesMax: number },
): Promise<Round> {
  const { seconds, memtableBytesMax } = settings
  const store = await openStore(await mkdtemp(join(run.directory, 'soak-')), {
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
  console.log(verdictOf(summary))
  const page = soakPage({ setUp: { ...machine(), ...settings }, summary, samples })
  run.attach({ summary, samples }, page)
  const details = {
    'lookups a second': summary.lookupsPerSecond,
    'peak MB': summary.rssMaxMb,
    [GROWTH]: summary.rssLastMb / summary.rssFirstMb,
    [SLOW]: summary.slowSeconds,
  }
  // The rate is that of the median second.
  const answers = Answers.from(summary.checked, 0)
  return { operations: summary.commitsPerSecond, elapsedMs: 1000, answers, details }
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
