/**
 * The workloads `run-puts` and `restore`: what a restore without loss costs, before and after.
 *
 * `run-puts` counts the puts that are not of records. Nothing is shipped by the timer, so it is an
 * upper bound. `restore` times Broker.restore() against Metastore.restore() on simulated S3, after
 * a crash of a source that has shipped nothing of its last 5 s.
 */
import { join } from 'node:path'
import { Metastore } from 'waymark'
import { Answers } from '../../bench/answers.ts'
import type { Round } from '../../bench/measure.ts'
import { Broker } from '../src/index.ts'
import { countMessages } from '../test/support/wire-client.ts'
import { FarBroker, NO_TIMED_SHIPMENTS } from './far-broker.ts'
import { LARGE, LONE_BATCHES, SINGLE } from './load.ts'
import { ownGenerator } from './own-generator.ts'
import type { BenchContext, Variant } from './workloads.ts'

const BYTES_A_SECOND = 50e6

/**
 * Each message gets an object, so that seconds have as many objects as minutes with the default
 * interval. Runs ship by the number of objects, and nothing else ships here.
 */
export function runPuts({ directory, isSmall }: BenchContext): Variant[] {
  const run = async (): Promise<Round> => {
    const settings = { ...LONE_BATCHES, partitions: 16, tailIntervalMs: NO_TIMED_SHIPMENTS }
    await using source = await FarBroker.start(directory, settings)
    const { topic, objectStore } = source
    const load = { ...SINGLE, ...topic }
    const before = { ...objectStore.puts }
    const sent = await ownGenerator.produce({ ...load, messages: isSmall ? 16 : 768 })
    const records = objectStore.puts.records - before.records
    const added = objectStore.puts.metadata - before.metadata
    const answers = new Answers()
    answers.expect(await countMessages(topic.address, topic.topic), sent.messages)
    const details = { 'PUTs of records': records, 'other PUTs': added }
    return {
      ...{ operations: sent.messages, elapsedMs: sent.elapsedMs, answers },
      details: { ...details, 'per cent added': (100 * added) / records },
    }
  }
  return [{ variant: 'an object for each message, S3', unit: 'messages', run }]
}

export function restores({ directory, isSmall }: BenchContext): Variant[] {
  const perSecond = BYTES_A_SECOND / LARGE.messageBytes
  const run = async (): Promise<Round> => {
    const settings = { partitions: 16, tailIntervalMs: NO_TIMED_SHIPMENTS }
    await using source = await FarBroker.start(directory, settings)
    const load = { ...LARGE, ...source.topic, perSecond }
    const sent = await ownGenerator.produce({ ...load, messages: isSmall ? 2000 : 5 * perSecond })
    await source.crash()
    const answers = new Answers()
    const elapsedMs = await restoreBroker(source, sent.messages, answers)
    const aloneMs = await restoreMetastore(source)
    const details = {
      ...{ 'MB of records': (sent.messages * LARGE.messageBytes) / 1e6, ms: elapsedMs },
      ...{ 'ms of Waymark alone': aloneMs, 'ms more': elapsedMs - aloneMs },
    }
    return { operations: 1, elapsedMs, answers, details }
  }
  return [{ variant: '5 s of 50 MB/s to adopt, S3', unit: 'restores', run }]
}

/** Reads all messages from the restored broker. @returns the milliseconds until it served */
async function restoreBroker(
  source: FarBroker,
  messages: number,
  answers: Answers,
): Promise<number> {
  const metastore = { dataDir: join(source.directory, 'broker'), objectStore: source.objectStore }
  const startedAt = performance.now()
  await using broker = await Broker.restore({
    metastore,
    from: { clusterId: source.store.clusterId },
  })
  const elapsedMs = performance.now() - startedAt
  answers.expect(broker.restored?.adopted.records ?? 0, messages)
  const topic = { ...source.topic, address: broker.address }
  answers.expect(await countMessages(topic.address, topic.topic), messages)
  answers.expect((await ownGenerator.consume({ ...topic, messages })).messages, messages)
  return elapsedMs
}

async function restoreMetastore({ directory, objectStore, store }: FarBroker): Promise<number> {
  const from = { clusterId: store.clusterId, at: 'latest' } as const
  const startedAt = performance.now()
  const restored = await Metastore.restore({ dataDir: join(directory, 'alone'), objectStore, from })
  const elapsedMs = performance.now() - startedAt
  await restored.close()
  return elapsedMs
}
