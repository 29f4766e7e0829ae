/**
 * The suite `maintenance`: what LeaderlessLog.maintain() costs a cluster. It runs one of the shards
 * with its share of the load, and multiplies. Producers pause during a round, so that the process's
 * CPU time is that of maintenance.
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { Metastore, type TopicPartition } from 'waymark'
import { LeaderlessLog } from 'waymark/leaderless'
import { amount, list } from '../../../bench/harness/flags.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { defineSuite } from '../../../bench/harness/suite.ts'
import { batchBytes } from '../../test/batches.ts'
import { BUCKETS, openPlace } from '../buckets/places.ts'
import { MAINTENANCE_COSTS as COSTS } from './costs.ts'

const SHARDS = 8
const BROKERS = 6
const UPLOADS_A_SECOND = 4
const MONTH_SECONDS = 30 * 86_400
const [PUT_DOLLARS, GET_DOLLARS] = [5e-6, 0.4e-6]
/** The header of a batch and of its record. */
const OVERHEAD_BYTES = 72

interface Load {
  readonly megabytes: number
  readonly partitions: number
  /** A partition has a batch in one of so many uploads. */
  readonly stride: number
  /** After so many calls of maintain(), a partition's extent has its final size. */
  readonly calls: number
}

const LOADS: readonly Load[] = [
  { megabytes: 1, partitions: 1000, stride: 1, calls: 4 },
  { megabytes: 10, partitions: 1000, stride: 1, calls: 1 },
  { megabytes: 100, partitions: 1000, stride: 1, calls: 1 },
  { megabytes: 100, partitions: 10_000, stride: 4, calls: 1 },
]

export const suite = defineSuite({
  workloads: { merge: 'Rounds of maintain()' },
  rounds: 3,
  flags: {
    buckets: list(`of ${BUCKETS.join(', ')}`, ['directory'], BUCKETS),
    interval: amount('seconds of load between two calls', 60, 2),
  },
  notes: `The figures are for all members together, with ${SHARDS} shards, and ${BROKERS} brokers that share objects.
They leave out followers and garbage collection. Nothing is old enough for retention, and nothing is cached.`,

  async run(run, { buckets, interval }) {
    for (const bucket of buckets) {
      await using place = await openPlace(bucket)
      const directory = join(run.directory, bucket)
      await using store = await Metastore.open({
        ...place.bucketOf(directory),
        ...{ dataDir: join(directory, 'data'), shards: 1 },
        ...{ garbageDelayMs: 0, garbageIntervalMs: null },
      })
      for (const load of LOADS) {
        const variant = `${bucket}, ${load.megabytes} MB/s, ${load.partitions} partitions`
        await run.measure({ workload: 'merge', variant, run: () => measure(store, load, interval) })
      }
    }
  },
})

async function measure(store: Metastore, load: Load, seconds: number): Promise<Round> {
  await using log = new LeaderlessLog(store)
  const topicId = randomUUID()
  const sums = { elapsedMs: 0, cpuSeconds: 0, puts: 0, gets: 0 }
  let [producedBytes, writtenBytes] = [0, 0]
  for (let call = 0; call < load.calls; call++) {
    producedBytes += await produce(store, topicId, load, seconds)
    const before = await spent(store)
    const report = await log.maintain([{ topicId, retentionMs: 7 * 86_400_000 }])
    const after = await spent(store)
    assert.deepEqual(report.errors, [])
    writtenBytes += report.writtenBytes
    for (const name of Object.keys(sums) as (keyof Spent)[])
      sums[name] += after[name] - before[name]
  }
  await store.removeTopics([topicId])
  await store.flush()
  await store.collectGarbage()
  const scale = SHARDS / seconds / load.calls
  const details = {
    [COSTS.cores]: scale * sums.cpuSeconds,
    [COSTS.gets]: scale * sums.gets,
    [COSTS.puts]: scale * sums.puts,
    [COSTS.dollars]: scale * MONTH_SECONDS * (sums.puts * PUT_DOLLARS + sums.gets * GET_DOLLARS),
    [COSTS.copies]: writtenBytes / producedBytes,
  }
  return { operations: load.calls, elapsedMs: sums.elapsedMs, details }
}

/** Each partition has one broker. @returns the bytes of all batches */
async function produce(
  store: Metastore,
  topicId: string,
  load: Load,
  seconds: number,
): Promise<number> {
  const { megabytes, partitions, stride } = load
  const sizeBytes = (megabytes * 1e6 * stride) / partitions / UPLOADS_A_SECOND
  const value = randomBytes(sizeBytes - OVERHEAD_BYTES)
  const batch = batchBytes({ keys: ['k'], timestamps: [Date.now()], value })
  const all = Array.from({ length: partitions / SHARDS }, (_, partition) => ({
    topicId,
    partition,
  }))
  let producedBytes = 0
  const runBroker = async (own: readonly TopicPartition[]): Promise<void> => {
    await using log = new LeaderlessLog(store, { uploadIntervalMs: 0, cacheBytesMax: 0 })
    for (let upload = 0; upload < seconds * UPLOADS_A_SECOND; upload++) {
      const due = own.filter(() => Math.random() * stride < 1)
      const results = await Promise.all(due.map(tp => log.produce(tp, batch)))
      for (const { errorCode, errorMessage } of results) assert.equal(errorCode, 0, errorMessage)
      producedBytes += due.length * batch.length
    }
  }
  await Promise.all(
    Array.from({ length: BROKERS }, (_, i) =>
      runBroker(all.filter(tp => tp.partition % BROKERS === i)),
    ),
  )
  return producedBytes
}

type Spent = Record<'elapsedMs' | 'cpuSeconds' | 'puts' | 'gets', number>

async function spent(store: Metastore): Promise<Spent> {
  const metrics = await store.metrics()
  const [puts, gets] = ['put', 'get'].map(request => {
    const line = `^waymark_bucket_request_duration_seconds_count{.*"${request}".*} (\\d+)`
    return Number(new RegExp(line, 'm').exec(metrics)?.[1] ?? 0)
  })
  const { user, system } = process.cpuUsage()
  return { elapsedMs: performance.now(), cpuSeconds: (user + system) / 1e6, puts, gets }
}
