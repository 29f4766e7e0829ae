/** What a soak was like in each second. */
import { type IntervalHistogram, monitorEventLoopDelay } from 'node:perf_hooks'
import type { Metastore } from '../../src/index.ts'
import type { SoakLoad } from './soak-load.ts'
import { takeLatencies } from './soak-state.ts'

export interface SoakSample {
  /** Since the start. */
  seconds: number
  commitsPerSecond: number
  commitP50Ms: number
  commitP99Ms: number
  /** Calls of retention. */
  drops: number
  lookupsPerSecond: number
  lookupP50Ms: number
  lookupP99Ms: number
  /** How late timers of 1 ms were. */
  loopDelayP99Ms: number
  loopDelayMaxMs: number
  rssMb: number
  heapMb: number
  externalMb: number
  arrayBuffersMb: number
  memtableMb: number
  tableMemoryMb: number
  tablesMb: number
  level0Tables: number
  frozenMemtables: number
  /** Shards whose acknowledgements are held back. */
  slowed: number
  flushes: number
  compactions: number
  flushedMb: number
  compactedMb: number
  refusals: number
  blockMisses: number
  /** Runs per second of a fixed piece of work that does not use the store: see #probe(). */
  machineSpeed: number
}

const PROBE_INTERVAL_MS = 20
const PROBE_TEXT = JSON.stringify(Array.from({ length: 200 }, (_, i) => ({ offset: i, size: i })))
const TIMER_MS = 1
const MB = 1e6

export class SoakSampler {
  readonly samples: SoakSample[] = []
  readonly #store: Metastore
  readonly #load: SoakLoad
  readonly #delay = monitorEventLoopDelay({ resolution: TIMER_MS })
  readonly #delayOfAll = monitorEventLoopDelay({ resolution: TIMER_MS })
  readonly #startedAt = performance.now()
  #before: Counts = {
    at: this.#startedAt,
    commits: 0,
    drops: 0,
    lookups: 0,
    refusals: 0,
    blockMisses: 0,
  }
  #bytesBefore = { flushed: 0, compacted: 0 }
  readonly #probesMs: number[] = []
  readonly #probing = setInterval(() => this.#probe(), PROBE_INTERVAL_MS)

  constructor(store: Metastore, load: SoakLoad) {
    this.#store = store
    this.#load = load
    this.#delay.enable()
    this.#delayOfAll.enable()
  }

  /** Of the whole run. */
  get loopDelayP99Ms(): number {
    return late(this.#delayOfAll, 99)
  }

  /** To be called once a second. */
  async take(): Promise<SoakSample> {
    const { shards, storage } = await this.#store.status()
    const names = ['commits', 'drops', 'lookups', 'refusals'] as const
    const [commits, drops, lookups, refusals] = names.map(name => this.#load.count(name))
    const { blockMisses, flushedBytes, compactedBytes } = storage
    const now: Counts = { at: performance.now(), commits, drops, lookups, refusals, blockMisses }
    const before = this.#before
    this.#before = now
    const perSecond = (name: 'commits' | 'drops' | 'lookups' | 'blockMisses'): number =>
      ((now[name] - before[name]) * 1000) / (now.at - before.at)
    const commit = takeLatencies(this.#load.state.commitLatencies)
    const lookup = takeLatencies(this.#load.state.lookupLatencies)
    this.#probe()
    const probesMs = this.#probesMs.splice(0).sort((a, b) => a - b)
    const memory = process.memoryUsage()
    const sum = (of: (shard: (typeof shards)[number]) => number): number =>
      shards.reduce((total, shard) => total + of(shard), 0)
    const sample: SoakSample = {
      seconds: (now.at - this.#startedAt) / 1000,
      commitsPerSecond: perSecond('commits'),
      commitP50Ms: commit.p50,
      commitP99Ms: commit.p99,
      drops: perSecond('drops'),
      lookupsPerSecond: perSecond('lookups'),
      lookupP50Ms: lookup.p50,
      lookupP99Ms: lookup.p99,
      loopDelayP99Ms: late(this.#delay, 99),
      loopDelayMaxMs: late(this.#delay, 100),
      rssMb: memory.rss / MB,
      heapMb: memory.heapTotal / MB,
      externalMb: memory.external / MB,
      arrayBuffersMb: memory.arrayBuffers / MB,
      memtableMb: sum(({ memtableBytes }) => memtableBytes) / MB,
      tableMemoryMb: storage.tableMemoryBytes / MB,
      tablesMb: sum(({ levels }) => levels.reduce((all, { sizeBytes }) => all + sizeBytes, 0)) / MB,
      level0Tables: sum(({ levels }) => (levels[0]?.level === 0 ? levels[0].tables : 0)),
      frozenMemtables: sum(({ frozenMemtables }) => frozenMemtables),
      slowed: sum(({ isSlowed }) => (isSlowed ? 1 : 0)),
      flushes: storage.flushesUnderWay,
      compactions: storage.compactionsUnderWay,
      flushedMb: (flushedBytes - this.#bytesBefore.flushed) / MB,
      compactedMb: (compactedBytes - this.#bytesBefore.compacted) / MB,
      refusals: now.refusals - before.refusals,
      blockMisses: perSecond('blockMisses'),
      machineSpeed: 1000 / probesMs[probesMs.length >> 1],
    }
    this.#bytesBefore = { flushed: flushedBytes, compacted: compactedBytes }
    this.#delay.reset()
    this.samples.push(sample)
    return sample
  }

  /**
   * Times some 40 µs of fixed work. A virtual machine's cores get slower when its neighbours are
   * busy; this tells such seconds from those in which the store is slow.
   */
  #probe(): void {
    // The first run brings the code and the text into the processor's caches.
    JSON.parse(PROBE_TEXT)
    const startedAt = performance.now()
    JSON.parse(PROBE_TEXT)
    this.#probesMs.push(performance.now() - startedAt)
  }

  end(): void {
    clearInterval(this.#probing)
    this.#delay.disable()
    this.#delayOfAll.disable()
  }
}

interface Counts {
  at: number
  commits: number
  drops: number
  lookups: number
  refusals: number
  blockMisses: number
}

/** The histogram has the time from one timer to the next. */
function late(delay: IntervalHistogram, percentile: number): number {
  const ns = percentile === 100 ? delay.max : delay.percentile(percentile)
  return Math.max(0, ns / 1e6 - TIMER_MS)
}
