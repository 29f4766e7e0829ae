/**
 * The workloads `fast-latency` and `fast-produce`: a log-acknowledged topic beside an ordinary one.
 *
 * `fast-latency` has loads that leave cores free, or it would measure a queue: one message at a
 * time to a broker on a directory, and 100 a second to three processes on simulated S3.
 * `fast-produce` sends large batches to one broker on a directory.
 */

import { existsSync } from 'node:fs'
import type { Answers } from '../../../bench/harness/answers.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { percentile } from '../../../bench/harness/statistics.ts'
import { atLeast, atMost } from '../../../bench/harness/targets.ts'
import { countMessages, createTopic } from '../../test/support/wire-client.ts'
import { BrokerProcess } from '../brokers/broker-process.ts'
import { createSpreadTopic, ProcessCluster } from '../brokers/process-cluster.ts'
import { LARGE, type LoadResult, PACED, SINGLE, type Topic } from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import type { BenchContext, Variant } from '../context.ts'

export const BY_LOG = { 'waymark.acknowledge': 'log' }
const PARTITIONS = 16
const UPLOADS = /^waymark_broker_bucket_requests_total\{.*purpose="produce".*\} (\d+)/m

const CORES = 'busy cores'
const OBJECTS = 'objects a second'
const WRITTEN = 'bytes written a byte'
const CPU_RATIO = 'times its CPU time'

type Load = (topic: Topic) => Promise<LoadResult>

/** The costs of all brokers together. `writtenBytes` is NaN where the system has no count. */
type Spent = Record<'cpuMs' | 'writtenBytes' | 'objects', number>

async function spentBy(brokers: readonly BrokerProcess[]): Promise<Spent> {
  const spent = { cpuMs: 0, writtenBytes: 0, objects: 0 }
  for (const broker of brokers) {
    spent.objects += Number(UPLOADS.exec(await broker.metrics())?.[1] ?? Number.NaN)
    const { cpuMs, writtenBytes = Number.NaN } = await broker.status()
    spent.cpuMs += cpuMs
    spent.writtenBytes += writtenBytes
  }
  return spent
}

/** Runs both loads on a topic, and checks that it has all their messages. The second counts. */
async function measured(
  brokers: readonly BrokerProcess[],
  topic: string,
  [warmUp, load]: readonly [Load, Load],
  answers: Answers,
): Promise<LoadResult & Spent> {
  const [{ address }] = brokers
  const target = { address, topic, partitions: PARTITIONS }
  const { messages } = await warmUp(target)
  const before = await spentBy(brokers)
  const result = await load(target)
  const after = await spentBy(brokers)
  answers.expect(await countMessages(address, topic), messages + result.messages)
  const since = (name: keyof Spent): number => after[name] - before[name]
  const spent = { cpuMs: since('cpuMs'), writtenBytes: since('writtenBytes') }
  return { ...result, ...spent, objects: since('objects') }
}

export function fastLatency(context: BenchContext): Variant[] {
  return [eachAwaited(context), atLightLoad(context)]
}

function eachAwaited(context: BenchContext): Variant {
  const messages = context.isSmall ? 16 : 1500
  const load: Load = topic => ownGenerator.produce({ ...SINGLE, ...topic, inFlight: 1, messages })
  const run = async (answers: Answers): Promise<Round> => {
    await using broker = await BrokerProcess.start(context, { bucket: 'directory' })
    await createTopic(broker.address, 'log', PARTITIONS, BY_LOG)
    const fast = await measured([broker], 'log', [load, load], answers)
    const { elapsedMs, latenciesMs, cpuMs, objects } = fast
    const details = { [OBJECTS]: (1000 * objects) / elapsedMs, [CORES]: cpuMs / elapsedMs }
    return { operations: messages, elapsedMs, latenciesMs, details }
  }
  const targets = [atMost(OBJECTS, 20, 10)]
  return { variant: 'each awaited, directory', unit: 'messages', targets, run }
}

function atLightLoad(context: BenchContext): Variant {
  const paced =
    (perSecond: number, messages: number): Load =>
    topic =>
      ownGenerator.produce({
        ...{ ...PACED, ...topic, perSecond },
        messages: context.isSmall ? 16 : messages,
      })
  const loads = [paced(2000, 4000), paced(100, 400)] as const
  const run = async (answers: Answers): Promise<Round> => {
    await using cluster = await ProcessCluster.start(context, 'far')
    const { address, brokers } = cluster
    await createSpreadTopic(address, 'bucket', PARTITIONS)
    await createSpreadTopic(address, 'log', PARTITIONS, BY_LOG)
    const slow = await measured(brokers, 'bucket', loads, answers)
    const { messages, elapsedMs, latenciesMs, cpuMs } = await measured(
      brokers,
      'log',
      loads,
      answers,
    )
    const details: Record<string, number> = { [CORES]: cpuMs / elapsedMs }
    for (const at of [50, 99]) {
      const slowMs = percentile(slow.latenciesMs, at / 100)
      details[`ms p${at} of bucket`] = slowMs
      details[`times as fast at p${at}`] = slowMs / percentile(latenciesMs, at / 100)
    }
    return { operations: messages, elapsedMs, latenciesMs, details }
  }
  const targets = [atLeast('times as fast at p50', 15), atLeast('times as fast at p99', 5)]
  return { variant: '100 a second, three brokers, S3', unit: 'messages', targets, run }
}

export function fastProduce(context: BenchContext): Variant[] {
  const load: Load = topic =>
    context.generator.produce({ ...LARGE, ...topic, messages: context.isSmall ? 500 : 250_000 })
  const countsBytes = existsSync('/proc/self/io')
  const run = async (answers: Answers): Promise<Round> => {
    await using broker = await BrokerProcess.start(context, { bucket: 'directory' })
    const { address } = broker
    await createTopic(address, 'bucket', PARTITIONS)
    await createTopic(address, 'log', PARTITIONS, BY_LOG)
    const slow = await measured([broker], 'bucket', [load, load], answers)
    const fast = await measured([broker], 'log', [load, load], answers)
    const { messages, elapsedMs } = fast
    const details = {
      'MB/s of bucket': (slow.messages * LARGE.messageBytes) / slow.elapsedMs / 1000,
      'of its rate': messages / elapsedMs / (slow.messages / slow.elapsedMs),
      [CPU_RATIO]: fast.cpuMs / messages / (slow.cpuMs / slow.messages),
      ...(countsBytes && { [WRITTEN]: fast.writtenBytes / (messages * LARGE.messageBytes) }),
    }
    const maxima = { 'peak resident MB': (await broker.status()).peakResidentBytes / 1e6 }
    return { operations: messages, elapsedMs, details, maxima }
  }
  const targets = [atLeast('of its rate', 0.1), atMost(CPU_RATIO, 3, 1.5)]
  if (countsBytes) targets.push(atMost(WRITTEN, 3.3, 2))
  const variant = '1 KiB, 16 partitions, directory'
  return [{ variant, unit: 'messages', operationBytes: LARGE.messageBytes, targets, run }]
}
