/**
 * The workload `compaction`: its rate, and what it does to the latency of producers.
 *
 * Each key of one partition comes twice, so every batch is written again. The rate is its bytes
 * over the time of advanceTime(0). A producer sends 1000 messages a second to another topic, first
 * without compaction and then with it.
 */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Answers } from '../../../bench/harness/answers.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { msOf, percentile } from '../../../bench/harness/statistics.ts'
import { atLeast, atMost } from '../../../bench/harness/targets.ts'
import { batchBytes } from '../../test/batches.ts'
import { countMessages, createTopic, until, withClient } from '../../test/support/wire-client.ts'
import { check, produceBatch } from '../../test/support/wire-records.ts'
import { Broker } from '../brokers/measured-broker.ts'
import { LARGE, PACED, type Topic } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import type { BenchContext, Variant } from '../context.ts'

const COMPACTED = 'compacted'
const PER_SECOND = PACED.perSecond
/** The first half second of a generator is slow. */
const WARM_UP_MESSAGES = PER_SECOND / 2
/** Compaction runs only when the bench calls advanceTime(). */
const UPKEEP = { intervalMs: 3_600_000, levelling: false }

export function compaction({ directory, isSmall }: BenchContext): Variant[] {
  const home = join(directory, 'compaction')
  const run = async (answers: Answers): Promise<Round> => {
    const metastore = { dataDir: join(home, 'data'), objectStore: `file:${join(home, 'bucket')}` }
    await using broker = await Broker.start({ metastore, upkeep: UPKEEP })
    return await measure(broker, isSmall, answers)
  }
  const finish = (): Promise<void> => rm(home, { recursive: true, force: true })
  const variant = '1 KiB, half are replaced, directory'
  const targets = [atLeast('MB/s', 30), atMost('times as long', 2)]
  return [{ variant, unit: 'records', operationBytes: LARGE.messageBytes, targets, run, finish }]
}

async function measure(broker: Broker, isSmall: boolean, answers: Answers): Promise<Round> {
  const { address } = broker
  const records = await fill(address, isSmall ? 2 : 300)
  const messages = isSmall ? 40 : 4 * PER_SECOND
  const warmUp = isSmall ? 0 : WARM_UP_MESSAGES
  const pace = async (topic: Topic): Promise<readonly number[]> => {
    return (await ownGenerator.produce({ ...PACED, ...topic, messages })).latenciesMs
  }
  const [calm, busy] = ['calm', 'busy'].map(topic => ({ address, topic, partitions: 16 }))
  for (const { topic, partitions } of [calm, busy]) await createTopic(address, topic, partitions)
  const without = (await pace(calm)).slice(warmUp)

  const pacing = pace(busy)
  await until('the producer is warm', async () => (await countMessages(address, 'busy')) > warmUp)
  const elapsedMs = await msOf(() => broker.advanceTime(0))
  const meanwhile = (await pacing).slice(
    warmUp,
    warmUp + Math.ceil((elapsedMs * PER_SECOND) / 1000),
  )

  answers.expect((await broker.records(COMPACTED, { timeoutMs: 60_000 })).length, records / 2)
  const [p99, calmP99] = [meanwhile, without].map(all => percentile(all, 0.99))
  const details = {
    'MB/s': (records * LARGE.messageBytes) / elapsedMs / 1000,
    "producers' p99 ms": p99,
    'without compaction': calmP99,
    'times as long': p99 / calmP99,
  }
  return { operations: records, elapsedMs, details }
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
