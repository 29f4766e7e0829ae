/**
 * The process of a trial (trial.ts): fills a store, warms up, measures, and sends the result. Its
 * calling threads run this file too.
 */
import { once } from 'node:events'
import { join } from 'node:path'
import { createHistogram, monitorEventLoopDelay, type RecordableHistogram } from 'node:perf_hooks'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { parentPort, Worker, workerData } from 'node:worker_threads'
import { Metastore } from '../../api/metastore.ts'
import { measureCpu, ownThreadId, threadIds, workerIds } from '../cpu-times.ts'
import type { Trial, TrialAnswer, TrialResult } from './trial.ts'
import { type CallKind, Workload } from './workload.ts'

const WARM_UP_MS_MAX = 1000
/** After so many calls a caller lets the event loop turn, as a broker does for its network. */
const CALLS_A_TURN = 16
/** Reading the clock costs as much as a lookup. */
const TIMED_ONE_IN = 16
const DELAY_INTERVAL_MS = 5

/** A thread's calls of one kind. The count is in shared memory; all threads have one histogram. */
interface Tally {
  readonly kind: CallKind
  readonly weight: number
  readonly nanoseconds: RecordableHistogram
  readonly count: Float64Array
}

async function run(trial: Trial): Promise<TrialResult> {
  const { workload: options, settings, threads, directory } = trial
  const before = threadIds()
  const [dataDir, objectStore] = [join(directory, 'data'), `file:${join(directory, 'bucket')}`]
  const store = await Metastore.open({ ...settings, dataDir, objectStore })
  const workers = workerIds(before)
  const workload = new Workload(store, options.partitions)
  await workload.fill(options.extents)
  const kinds = Object.entries(options.mix).map(([kind, weight]) => {
    return { kind: kind as CallKind, weight, nanoseconds: createHistogram() }
  })
  const tallies = Array.from({ length: threads || 1 }, () =>
    kinds.map(kind => ({ ...kind, count: new Float64Array(new SharedArrayBuffer(128)) })),
  )
  if (threads === 0) callForever(workload, tallies[0], options.callers)
  const callers = tallies.slice(0, threads).map(async (own, thread): Promise<number> => {
    const data = { shared: store.share(), trial, thread, tallies: own }
    const worker = new Worker(new URL(import.meta.url), { workerData: data }).on('error', fail)
    return (await once(worker, 'message'))[0]
  })
  return await measure(store, trial, tallies.flat(), await Promise.all(callers), workers)
}

async function runThread(): Promise<void> {
  const { workload: options, threads } = workerData.trial as Trial
  const store = await Metastore.attach(workerData.shared)
  const workload = new Workload(store, options.partitions, workerData.thread, threads)
  await workload.resume()
  callForever(workload, workerData.tallies, Math.ceil(options.callers / threads))
  parentPort?.postMessage(ownThreadId())
}

function callForever(workload: Workload, tallies: readonly Tally[], callers: number): void {
  const total = tallies.reduce((sum, { weight }) => sum + weight, 0)
  const caller = async (): Promise<never> => {
    for (let calls = 1; ; calls++) {
      let [at, rest] = [0, Math.random() * total]
      while (at < tallies.length - 1 && rest >= tallies[at].weight) rest -= tallies[at++].weight
      const { kind, count, nanoseconds } = tallies[at]
      const calledAt = count[0]++ % TIMED_ONE_IN === 0 ? performance.now() : 0
      await workload[kind]()
      if (calledAt > 0) nanoseconds.record(1 + Math.round((performance.now() - calledAt) * 1e6))
      if (calls % CALLS_A_TURN === 0) await nextTurn()
    }
  }
  for (let i = 0; i < callers; i++) void caller()
}

async function measure(
  store: Metastore,
  { settings, threads, durationMs }: Trial,
  tallies: readonly Tally[],
  ...ids: Parameters<typeof measureCpu>
): Promise<TrialResult> {
  await sleep(Math.min(durationMs, WARM_UP_MS_MAX))
  const before = (await store.status()).storage
  const counted = tallies.map(({ count }) => count[0])
  for (const { nanoseconds } of tallies) nanoseconds.reset()
  const [startedAt, cpuPer] = [performance.now(), measureCpu(...ids)]
  const loopDelay = monitorEventLoopDelay({ resolution: DELAY_INTERVAL_MS })
  loopDelay.enable()
  await sleep(durationMs)
  // Rows that stay in memtables would look cheap. The calls go on during this flush.
  if ((await store.status()).storage.rowBytes > before.rowBytes) await store.flush()
  const { storage, shards } = await store.status()
  const seconds = (performance.now() - startedAt) / 1000
  const countOf = (kind?: CallKind): number =>
    sum(tallies.map((one, i) => (kind && one.kind !== kind ? 0 : one.count[0] - counted[i])))
  const { allUs, byThread, wasBusy } = cpuPer(Math.max(1, countOf()))
  const rowBytes = storage.rowBytes - before.rowBytes
  // The memtables of a long load (docs/run/sizing.md).
  const roomBytes = (2 * shards.length + 3) * settings.memtableBytesMax
  const isShort = rowBytes > 0 && rowBytes < roomBytes
  return {
    // A worker without a shard is not started.
    settings: { ...settings, workers: Math.min(settings.workers, shards.length) },
    ...{ threads, callsPerSecond: countOf() / seconds },
    calls: tallies.slice(0, tallies.length / (threads || 1)).map(({ kind, nanoseconds }) => ({
      kind,
      perSecond: countOf(kind) / seconds,
      p50Ms: nanoseconds.percentile(50) / 1e6,
      p99Ms: nanoseconds.percentile(99) / 1e6,
    })),
    ...{ cpuUs: allUs, mainCpuUs: byThread.main, cpuUsByThread: byThread, wasBusy, isShort },
    loopDelayP99Ms: Math.max(0, loopDelay.percentile(99) / 1e6 - DELAY_INTERVAL_MS),
    memoryBytes: process.resourceUsage().maxRSS * 1024 + (isShort ? roomBytes - rowBytes : 0),
    ...{ rowBytes, flushedBytes: storage.flushedBytes - before.flushedBytes },
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

/** The store is not closed: the parent removes its files. */
function end(): void {
  process.kill(process.pid, 'SIGKILL')
}

function answer(message: TrialAnswer): void {
  process.send?.(message, undefined, undefined, end)
}

function fail({ code, message }: NodeJS.ErrnoException): void {
  answer({ code, message })
}

// A caller's error is an unhandled rejection: it ends its thread, or is taken here.
if (parentPort !== null) void runThread()
else {
  process.on('disconnect', end).on('unhandledRejection', fail)
  void run(JSON.parse(process.argv[2])).then(answer)
}
