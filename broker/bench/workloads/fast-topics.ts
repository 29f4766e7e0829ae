/**
 * The workloads `fast-latency` and `fast-produce`: a log-acknowledged topic beside an ordinary one.
 *
 * `fast-latency` sends 1000 messages a second to three processes on simulated S3. `fast-produce`
 * has half the load of `produce`, on one broker with a directory.
 */

import type { Answers } from '../../../bench/harness/answers.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { percentile } from '../../../bench/harness/statistics.ts'
import { atLeast } from '../../../bench/harness/targets.ts'
import { countMessages, createTopic } from '../../test/support/wire-client.ts'
import { BrokerProcess } from '../brokers/broker-process.ts'
import { createSpreadTopic, ProcessCluster } from '../brokers/process-cluster.ts'
import { LARGE, type LoadResult, PACED, type Topic } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import type { BenchContext, Variant } from '../context.ts'

export const BY_LOG = { 'waymark.acknowledge': 'log' }
const PARTITIONS = 16

type Load = (topic: Topic) => Promise<LoadResult>

/** Runs both loads on a topic, and checks that it has all their messages. */
async function measured(
  address: string,
  topic: string,
  [warmUp, load]: readonly [Load, Load],
  answers: Answers,
): Promise<LoadResult> {
  const target = { address, topic, partitions: PARTITIONS }
  const { messages } = await warmUp(target)
  const result = await load(target)
  answers.expect(await countMessages(address, topic), messages + result.messages)
  return result
}

export function fastLatency(context: BenchContext): Variant[] {
  const messages = context.isSmall ? 16 : 4000
  const [warmUp, load] = [2000, 1000].map(
    (perSecond): Load =>
      topic =>
        ownGenerator.produce({ ...PACED, ...topic, perSecond, messages }),
  )
  const run = async (answers: Answers): Promise<Round> => {
    await using cluster = await ProcessCluster.start(context, 'far')
    const { address } = cluster
    await createSpreadTopic(address, 'bucket', PARTITIONS)
    await createSpreadTopic(address, 'log', PARTITIONS, BY_LOG)
    const slow = await measured(address, 'bucket', [warmUp, load], answers)
    const { elapsedMs, latenciesMs } = await measured(address, 'log', [warmUp, load], answers)
    const details: Record<string, number> = {}
    for (const at of [50, 99]) {
      const slowMs = percentile(slow.latenciesMs, at / 100)
      details[`ms p${at} of bucket`] = slowMs
      details[`times as fast at p${at}`] = slowMs / percentile(latenciesMs, at / 100)
    }
    return { operations: messages, elapsedMs, latenciesMs, details }
  }
  const targets = [atLeast('times as fast at p50', 15), atLeast('times as fast at p99', 5)]
  return [{ variant: '1000 a second, three brokers, S3', unit: 'messages', targets, run }]
}

export function fastProduce(context: BenchContext): Variant[] {
  const load: Load = topic =>
    context.generator.produce({ ...LARGE, ...topic, messages: context.isSmall ? 500 : 250_000 })
  const run = async (answers: Answers): Promise<Round> => {
    await using broker = await BrokerProcess.start(context, { bucket: 'directory' })
    const { address } = broker
    await createTopic(address, 'bucket', PARTITIONS)
    await createTopic(address, 'log', PARTITIONS, BY_LOG)
    const slow = await measured(address, 'bucket', [load, load], answers)
    const { messages, elapsedMs } = await measured(address, 'log', [load, load], answers)
    const details = {
      'MB/s of bucket': (slow.messages * LARGE.messageBytes) / slow.elapsedMs / 1000,
      'of its rate': messages / elapsedMs / (slow.messages / slow.elapsedMs),
    }
    const maxima = { 'peak resident MB': (await broker.status()).peakResidentBytes / 1e6 }
    return { operations: messages, elapsedMs, details, maxima }
  }
  const [variant, targets] = ['1 KiB, 16 partitions, directory', [atLeast('of its rate', 0.1)]]
  return [{ variant, unit: 'messages', operationBytes: LARGE.messageBytes, targets, run }]
}
