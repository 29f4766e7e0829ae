/** Measures how many offsets are looked up per second. */
import { ExtentColumns, type Metastore, type TopicPartition } from '../../src/index.ts'
import { forEachInFlight } from './in-flight.ts'
import { Latencies } from './latency.ts'
import { outcomeOf } from './outcome.ts'
import type { TopicPartitionOffset, TraceQuery } from './trace.ts'

export interface LookupFigures {
  /** Lookups per second: one after another, 64 calls under way, calls with 64 offsets. */
  onePerSecond: number
  inFlightPerSecond: number
  batchedPerSecond: number
  /** The times of the calls one after another. */
  latencies: Latencies
}

const IN_FLIGHT = 64
const BATCH_SIZE = 64
const ROUND_MS = 100
/** A measurement ends after this many rounds in a row without a clear gain. */
const STEADY_ROUNDS = 4
const CLEAR_GAIN = 1.1

/** Undefined when all lookups of the trace fail: only its beginning was replayed. */
export async function measureLookups(
  metastore: Metastore,
  queries: readonly TraceQuery[],
  roundsMax: number,
): Promise<LookupFigures | undefined> {
  const lookups = await answerable(metastore, queries)
  if (lookups.length === 0) return undefined
  const find = (index: number): Promise<unknown> =>
    metastore.findByOffset(lookups[index].topicPartition, lookups[index].offset)
  const onePerSecond = await callsPerSecond(lookups.length, 1, roundsMax, find)
  const inFlightPerSecond = await callsPerSecond(lookups.length, IN_FLIGHT, roundsMax, find)

  const batches = batchesOf(lookups)
  const columns = new ExtentColumns(BATCH_SIZE)
  const batchesPerSecond = await callsPerSecond(batches.length, 1, roundsMax, index =>
    metastore.findByOffsetsInto(batches[index].partitions, batches[index].offsets, columns),
  )
  const batchedPerSecond = batchesPerSecond * BATCH_SIZE

  // A pass of its own, because reading the clock would lower the rates.
  const latencies = new Latencies()
  for (const index of lookups.keys()) {
    const calledAt = performance.now()
    await find(index)
    latencies.record(performance.now() - calledAt)
  }
  return { onePerSecond, inFlightPerSecond, batchedPerSecond, latencies }
}

/** The lookups of the trace that find an extent. As a broker would, it routes a partition once. */
async function answerable(
  metastore: Metastore,
  queries: readonly TraceQuery[],
): Promise<TopicPartitionOffset[]> {
  const lookups: TopicPartitionOffset[] = []
  for (const { call, topicPartition, offset = 0 } of queries) {
    if (call !== 'findByOffset') continue
    const { reason } = await outcomeOf(metastore.findByOffset(topicPartition, offset))
    if (reason !== undefined) continue
    lookups.push({ topicPartition: metastore.route(topicPartition), offset })
  }
  return lookups
}

interface Batch {
  partitions: TopicPartition[]
  offsets: Float64Array
}

/** All batches have the same size; a short list is repeated. */
function batchesOf(lookups: readonly TopicPartitionOffset[]): Batch[] {
  return Array.from({ length: Math.ceil(lookups.length / BATCH_SIZE) }, (_, batch) => {
    const rows = Array.from(
      { length: BATCH_SIZE },
      (_, place) => lookups[(batch * BATCH_SIZE + place) % lookups.length],
    )
    return {
      partitions: rows.map(({ topicPartition }) => topicPartition),
      offsets: Float64Array.from(rows, ({ offset }) => offset),
    }
  })
}

/**
 * The rate of the best round. The first rounds are many times slower than the later ones, because
 * V8 has not optimized the calls yet, so rounds go on until the rate stops rising.
 */
async function callsPerSecond(
  count: number,
  inFlight: number,
  roundsMax: number,
  call: (index: number) => Promise<unknown>,
): Promise<number> {
  let best = 0
  for (let round = 0, steady = 0; round < roundsMax && steady < STEADY_ROUNDS; round++) {
    const startedAt = performance.now()
    let calls = 0
    do {
      await forEachInFlight(count, inFlight, call)
      calls += count
    } while (performance.now() - startedAt < ROUND_MS)
    const rate = calls / ((performance.now() - startedAt) / 1000)
    steady = rate > CLEAR_GAIN * best ? 0 : steady + 1
    best = Math.max(best, rate)
  }
  return best
}
