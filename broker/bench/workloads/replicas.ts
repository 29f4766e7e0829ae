/**
 * The workload `replica`: how fast a read replica serves a backlog, and how late a new record.
 *
 * Replica and source share a process and simulated S3. First each serves the same backlog. Then a
 * message's age counts from its sending until a waiting consumer of the replica has it.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { Answers } from '../../../bench/harness/answers.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { sum } from '../../../bench/harness/statistics.ts'
import { batchBytes } from '../../test/batches.ts'
import {
  countMessages,
  until,
  type WireClient,
  withClient,
} from '../../test/support/wire-client.ts'
import { check, fetchBatches, produceBatch } from '../../test/support/wire-records.ts'
import { FarBroker } from '../brokers/far-broker.ts'
import { Broker } from '../brokers/measured-broker.ts'
import { LARGE, LOAD_MS_MAX, NO_TAIL_CACHE, type Topic } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import type { BenchContext, Variant } from '../context.ts'

/** The defaults of a metastore and of a replica. Together they repeat after ten seconds. */
const INTERVALS = { tailIntervalMs: 5000, refreshIntervalMs: 2000 }
const SMALL_INTERVALS = { tailIntervalMs: 50, refreshIntervalMs: 50 }
const MESSAGE_GAP_MS = 100

export function replicas(context: BenchContext): Variant[] {
  return [
    {
      ...{ variant: 'a backlog of 1 KiB, 1 partition, S3', unit: 'messages' },
      operationBytes: LARGE.messageBytes,
      run: () => withReplica(context, backlog),
    },
    {
      variant: 'the age of new records, S3',
      unit: 'messages',
      run: () => withReplica(context, age),
    },
  ]
}

type Measure = (source: FarBroker, replica: Topic, isSmall: boolean) => Promise<Round>

async function withReplica({ directory, isSmall }: BenchContext, measure: Measure): Promise<Round> {
  const { tailIntervalMs, refreshIntervalMs } = isSmall ? SMALL_INTERVALS : INTERVALS
  const settings = { ...NO_TAIL_CACHE, partitions: 1, tailIntervalMs }
  await using source = await FarBroker.start(directory, settings)
  const { objectStore, store, topic } = source
  await using replica = await Broker.start({
    source: { objectStore, clusterId: store.clusterId, refreshIntervalMs },
  })
  return await measure(source, { ...topic, address: replica.address }, isSmall)
}

/** The backlog has more than twice the bytes of a read cache, so each reading gets all anew. */
async function backlog(source: FarBroker, replica: Topic, isSmall: boolean): Promise<Round> {
  const messages = (isSmall ? 2 : 320) * LARGE.batchMessages
  await ownGenerator.produce({ ...LARGE, ...source.topic, messages })
  await source.store.shipTail({ shard: 0 })
  await until('the replica has all messages', async () => {
    return (await countMessages(replica.address, replica.topic)) === messages
  })
  const answers = new Answers()
  const read = async (topic: Topic): Promise<number> => {
    if (!isSmall) await ownGenerator.consume({ ...topic, messages })
    const consumed = await ownGenerator.consume({ ...topic, messages })
    answers.expect(consumed.messages, messages)
    return consumed.elapsedMs
  }
  const sourceMs = await read(source.topic)
  const elapsedMs = await read(replica)
  const details = {
    "the source's MB/s": (messages * LARGE.messageBytes) / sourceMs / 1000,
    "times the source's rate": sourceMs / elapsedMs,
  }
  return { operations: messages, elapsedMs, answers, details }
}

/** From the sending of a message to the source until a waiting consumer of the replica has it. */
async function age(source: FarBroker, replica: Topic, isSmall: boolean): Promise<Round> {
  const messages = isSmall ? 2 : 100
  const { topic } = replica
  const answers = new Answers()
  answers.expect(await countMessages(replica.address, topic), 0)
  const ages: number[] = []
  const startedAt = performance.now()
  const produce = (client: WireClient): Promise<unknown> =>
    Promise.all(
      Array.from({ length: messages }, async (_, i) => {
        await sleep(i * MESSAGE_GAP_MS)
        const batch = batchBytes({ timestamps: [Date.now()] })
        check((await produceBatch(client, topic, 0, batch)).errorCode)
      }),
    )
  const consume = async (client: WireClient): Promise<void> => {
    const offsets = [0]
    while (ages.length < messages && performance.now() < startedAt + LOAD_MS_MAX) {
      const [batches] = await fetchBatches(client, topic, offsets)
      for (const { maxTimestamp } of batches) ages.push(Date.now() - maxTimestamp)
    }
    answers.expect(offsets[0], messages)
  }
  await Promise.all([
    withClient(source.topic.address, produce),
    withClient(replica.address, consume),
  ])
  return {
    ...{
      operations: messages,
      elapsedMs: performance.now() - startedAt,
      answers,
      latenciesMs: ages,
    },
    details: { 'ms on average': sum(ages) / messages },
    maxima: { 'ms at most': Math.max(...ages) },
  }
}
