/**
 * The workload `restore`: Broker.restore() against Metastore.restore() on simulated S3, after a
 * crash of a source that has shipped nothing of its last 5 s.
 */
import { join } from 'node:path'
import type { Answers } from '../../../bench/harness/answers.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { Metastore } from '../../../bench/harness/measured-store.ts'
import { countMessages } from '../../test/support/wire-client.ts'
import { FarBroker, NO_TIMED_SHIPMENTS } from '../brokers/far-broker.ts'
import { Broker } from '../brokers/measured-broker.ts'
import { LARGE } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import type { BenchContext, Variant } from '../context.ts'

const BYTES_A_SECOND = 50e6

export function restores({ directory, isSmall }: BenchContext): Variant[] {
  const perSecond = BYTES_A_SECOND / LARGE.messageBytes
  const run = async (answers: Answers): Promise<Round> => {
    const settings = { partitions: 16, tailIntervalMs: NO_TIMED_SHIPMENTS }
    await using source = await FarBroker.start(directory, settings)
    const load = { ...LARGE, ...source.topic, perSecond }
    const sent = await ownGenerator.produce({ ...load, messages: isSmall ? 2000 : 5 * perSecond })
    await source.crash()

    const elapsedMs = await restoreBroker(source, sent.messages, answers)
    const aloneMs = await restoreMetastore(source)
    const details = {
      'MB of records': (sent.messages * LARGE.messageBytes) / 1e6,
      ...{ 'ms of Waymark alone': aloneMs, 'ms more': elapsedMs - aloneMs },
    }
    return { operations: 1, elapsedMs, details }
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
