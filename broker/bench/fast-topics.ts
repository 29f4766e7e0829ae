/**
 * The workloads `fast-latency` and `fast-produce`: a log-acknowledged topic beside an ordinary one.
 *
 * `fast-latency` sends 1000 messages a second to three processes on simulated S3. `fast-produce`
 * has half the load of `produce`, on one broker with a directory.
 */
import { Answers } from '../../bench/answers.ts'
import { Latencies } from '../../bench/latencies.ts'
import type { Round } from '../../bench/measure.ts'
import { countMessages, createTopic } from '../test/support/wire-client.ts'
import { LARGE, type LoadResult, SINGLE, type Topic } from './load.ts'
import { ownGenerator } from './own-generator.ts'
import { createSpreadTopic, ProcessCluster } from './process-cluster.ts'
import { ownBroker } from './subjects.ts'
import type { BenchContext, Variant } from './workloads.ts'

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

export function quantileMs({ latenciesMs }: LoadResult, share: number): number {
  return latenciesMs.toSorted((a, b) => a - b)[Math.floor(share * (latenciesMs.length - 1))]
}

export function fastLatency(context: BenchContext): Variant[] {
  const paced =
    (perSecond: number): Load =>
    topic => {
      const load = { ...SINGLE, ...topic, inFlight: 10_000, perSecond }
      return ownGenerator.produce({ ...load, messages: context.isSmall ? 16 : 4000 })
    }
  const run = async (): Promise<Round> => {
    const cluster = await ProcessCluster.start(context, 'far')
    try {
      const { address } = cluster
      const [answers, loads] = [new Answers(), [paced(2000), paced(1000)] as const]
      await createSpreadTopic(address, 'bucket', PARTITIONS)
      await createSpreadTopic(address, 'log', PARTITIONS, BY_LOG)
      const slow = await measured(address, 'bucket', loads, answers)
      const fast = await measured(address, 'log', loads, answers)
      const latencies = new Latencies()
      for (const ms of fast.latenciesMs) latencies.record(ms)
      const [p50, p99] = [0.5, 0.99].map(share => quantileMs(slow, share))
      const details = {
        'ms p50 of bucket': p50,
        'ms p99 of bucket': p99,
        'times as fast at p50 (must: 15)': p50 / quantileMs(fast, 0.5),
        'times as fast at p99 (must: 5)': p99 / quantileMs(fast, 0.99),
      }
      return { operations: fast.messages, elapsedMs: fast.elapsedMs, answers, latencies, details }
    } finally {
      await cluster.close()
    }
  }
  return [{ variant: '1000 a second, three brokers, S3', unit: 'messages', run }]
}

export function fastProduce(context: BenchContext): Variant[] {
  const load: Load = topic =>
    context.generator.produce({ ...LARGE, ...topic, messages: context.isSmall ? 500 : 250_000 })
  const run = async (): Promise<Round> => {
    const broker = await ownBroker(context, 'directory', { bucket: 'directory' }).open()
    try {
      const { address } = broker
      const answers = new Answers()
      await createTopic(address, 'bucket', PARTITIONS)
      await createTopic(address, 'log', PARTITIONS, BY_LOG)
      const slow = await measured(address, 'bucket', [load, load], answers)
      const { messages, elapsedMs } = await measured(address, 'log', [load, load], answers)
      const details = {
        'MB/s of bucket': (slow.messages * LARGE.messageBytes) / slow.elapsedMs / 1000,
        'of its rate (must: 0.1)': messages / elapsedMs / (slow.messages / slow.elapsedMs),
      }
      const maxima = { 'peak resident MB': (await broker.status()).peakResidentBytes / 1e6 }
      return { operations: messages, elapsedMs, answers, details, maxima }
    } finally {
      await broker.close(false)
    }
  }
  const variant = '1 KiB, 16 partitions, directory'
  return [{ variant, unit: 'messages', operationBytes: LARGE.messageBytes, run }]
}
