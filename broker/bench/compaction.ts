/**
 * The workload `compaction`: its rate, and what it does to the latency of producers.
 *
 * Each key of one partition comes twice, so every batch is written again. The rate is its bytes
 * over the time of advanceTime(0). A producer sends 1000 messages a second to another topic, first
 * without compaction and then with it.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Answers } from '../../bench/answers.ts'
import { Latencies } from '../../bench/latencies.ts'
import type { Round } from '../../bench/measure.ts'
import { Broker } from '../src/index.ts'
import { batchBytes } from '../test/batches.ts'
import { countMessages, createTopic, until, withClient } from '../test/support/wire-client.ts'
import { check, produceBatch } from '../test/support/wire-records.ts'
import { LARGE, SINGLE, type Topic } from './load.ts'
import { ownGenerator } from './own-generator.ts'
import type { BenchContext, Variant } from './workloads.ts'

const COMPACTED = 'compacted'
const PER_SECOND = 1000
/** The first half second of a generator is slow. */
const WARM_UP_MESSAGES = PER_SECOND / 2
/** Compaction runs only when the bench calls advanceTime(). */
const UPKEEP = { intervalMs: 3_600_000, levelling: false }

export function compaction({ directory, isSmall }: BenchContext): Variant[] {
  const run = async (): Promise<Round> => {
    const home = await mkdtemp(join(directory, 'compaction-'))
    const metastore = { dataDir: join(home, 'data'), objectStore: `file:${join(home, 'bucket')}` }
    const broker = await Broker.start({ metastore, upkeep: UPKEEP })
    try {
      return await measure(broker, isSmall)
    } finally {
      await broker.close()
      await rm(home, { recursive: true })
    }
  }
  const variant = '1 KiB, half are replaced, directory'
  return [{ variant, unit: 'records', operationBytes: LARGE.messageBytes, run }]
}

async function measure(broker: Broker, isSmall: boolean): Promise<Round> {
  const { address } = broker
  const records = await fill(address, isSmall ? 2 : 300)
  const messages = isSmall ? 40 : 4 * PER_SECOND
  const warmUp = isSmall ? 0 : WARM_UP_MESSAGES
  const pace = async (topic: Topic): Promise<readonly number[]> => {
    const load = { ...SINGLE, ...topic, inFlight: 10_000, perSecond: PER_SECOND, messages }
    return (await ownGenerator.produce(load)).latenciesMs
  }
  const [calm, busy] = ['calm', 'busy'].map(topic => ({ address, topic, partitions: 16 }))
  for (const { topic, partitions } of [calm, busy]) await createTopic(address, topic, partitions)
  const without = (await pace(calm)).slice(warmUp)

  const pacing = pace(busy)
  await until('the producer is warm', async () => (await countMessages(address, 'busy')) > warmUp)
  const startedAt = performance.now()
  await broker.advanceTime(0)
  const elapsedMs = performance.now() - startedAt
  const meanwhile = (await pacing).slice(
    warmUp,
    warmUp + Math.ceil((elapsedMs * PER_SECOND) / 1000),
  )

  const answers = new Answers()
  answers.expect((await broker.records(COMPACTED, { timeoutMs: 60_000 })).length, records / 2)
  const details = {
    'MB/s (must: 30)': (records * LARGE.messageBytes) / elapsedMs / 1000,
    "producers' p99 ms": p99Of(meanwhile),
    'without compaction': p99Of(without),
    'ratio (must: at most 2)': p99Of(meanwhile) / p99Of(without),
  }
  return { operations: records, elapsedMs, answers, details }
}

/** Each key comes twice in its batch, so every batch is changed. @returns the number of records */
async function fill(address: string, batches: number): Promise<number> {
  await createTopic(address, COMPACTED, 1, { 'cleanup.policy': 'compact' })
  const timestamps = new Array<number>(LARGE.batchMessages).fill(Date.now())
  const value = Buffer.alloc(LARGE.messageBytes, 'waymark ')
  await withClient(address, async client => {
    for (let i = 0; i < batches; i++) {
      const keys = timestamps.map((_, at) => `key ${i} ${at >> 1}`)
      const batch = batchBytes({ timestamps, keys, value })
      check((await produceBatch(client, COMPACTED, 0, batch)).errorCode)
    }
  })
  return batches * LARGE.batchMessages
}

function p99Of(latenciesMs: readonly number[]): number {
  const latencies = new Latencies()
  for (const ms of latenciesMs) latencies.record(ms)
  return latencies.percentilesUs([0.99])[0] / 1000
}
