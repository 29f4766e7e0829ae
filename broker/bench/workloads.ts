/**
 * The workloads of the bench. Those that are imported are described in their own files.
 *
 * Each case runs on a new broker and a new topic, after the same load has run on another topic. One
 * Kafka serves all rounds, so that its JVM is warm. The partitions' ends must add up to the
 * acknowledged messages.
 *
 * - produce, produce-small: messages of 1 KiB or 100 bytes to 16 partitions, in batches of up to 1
 *   MB, with 64 requests in flight.
 * - events-lz4, events-zstd, events-gzip: the same with compressed events in JSON.
 * - consume: from the cache of the newest records. backlog: extents of 8 MiB from the bucket.
 *   small-backlog: one message in each object.
 * - requests: one small message in each request, 64 in flight on one connection.
 * - latency, producers, lone-producer: 1000 requests a second on one connection or on eight, or one
 *   a second. The bench's own generator sends them: rdkafka_performance spins while it waits.
 * - idempotent: five requests in flight to one partition on simulated S3, against one.
 * - memory: the peak under 2 GB of large batches, with more in flight than the broker admits.
 * - cluster-produce: three brokers against one. All share the cores and the disk.
 * - levelled-produce: small batches with upkeep every second, against `levelling: false`.
 * - idle: the requests to the bucket in a minute without clients.
 */
import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Answers } from '../../bench/answers.ts'
import { Latencies } from '../../bench/latencies.ts'
import type { Case, Round } from '../../bench/measure.ts'
import { countMessages, createTopic } from '../test/support/wire-client.ts'
import { acls } from './acls.ts'
import { BrokerProcess } from './broker-process.ts'
import type { CodecName } from './buckets/events.ts'
import { compaction } from './compaction.ts'
import { killed, stopped } from './failover.ts'
import { BY_LOG, fastLatency, fastProduce } from './fast-topics.ts'
import { groups } from './groups.ts'
import { EAGER_UPKEEP, LEVELLED, levelling } from './levelling.ts'
import {
  EVENTS,
  LARGE,
  LONE_BATCHES,
  type LoadGenerator,
  type LoadResult,
  NO_TAIL_CACHE,
  type ProduceLoad,
  SINGLE,
  SMALL,
  type Topic,
} from './load.ts'
import { besideLogins, tlsThroughput } from './logins.ts'
import { memoryLimits } from './memory-limit.ts'
import { ownGenerator } from './own-generator.ts'
import { threeBrokers } from './process-cluster.ts'
import { replicas } from './replicas.ts'
import { restores, runPuts } from './restores.ts'
import { clusterStarts, starts } from './starts.ts'
import {
  type BenchFolders,
  type KafkaPeer,
  ownBroker,
  type Running,
  type Subject,
  syncDisks,
} from './subjects.ts'
import { testCalls } from './test-calls.ts'
import {
  committedReads,
  smallTransactions,
  transactionCommit,
  transactionProduce,
} from './transactions.ts'
import { wide, wideIdle, wideKilled } from './wide.ts'

export interface BenchContext extends BenchFolders {
  /** Sizes for the tests. */
  readonly isSmall: boolean
  readonly generator: LoadGenerator
  /** undefined: Apache Kafka is left out. */
  readonly kafka: KafkaPeer | undefined
}

/** A case of a workload, which gives it its name. */
export type Variant = Omit<Case, 'workload'>
type Size = Pick<ProduceLoad, 'messageBytes' | 'batchMessages' | 'inFlight' | 'codec'>

/** Has room for all that is read from the tail cache. */
const CACHE_BYTES_MAX = 1024 ** 3

/** The least rate of the broker on a directory, against Apache Kafka as it comes. */
export const RATE_TARGETS: Readonly<Record<string, number>> = {
  produce: 1,
  'produce-small': 0.85,
  'events-lz4': 0.8,
  'events-zstd': 0.8,
  backlog: 0.55,
}

/** The cases of a workload are compared: each round runs them in turn. */
export const WORKLOADS = {
  produce: context => [
    disk(context),
    ...onDisks(context).map(on => produce(context, '1 KiB, 16 partitions', on, 500_000, LARGE)),
  ],
  'produce-small': context =>
    onDisks(context)
      .slice(context.isSmall ? 1 : 0)
      .map(on => produce(context, '100 bytes, 16 partitions', on, 3_000_000, SMALL)),
  'events-lz4': context => events(context, 'lz4'),
  'events-zstd': context => events(context, 'zstd'),
  'events-gzip': context => events(context, 'gzip'),
  consume: context =>
    [
      ownBroker(context, 'from the tail cache', {
        bucket: 'directory',
        cacheBytesMax: CACHE_BYTES_MAX,
      }),
      ...kafkas(context).slice(0, 1),
    ].map(on => consume(context, '1 KiB, 16 partitions', on, 16)),
  // Uploads are so far apart that objects become full, and extents have 8 MiB.
  backlog: context =>
    [
      ownBroker(context, 'directory', {
        ...NO_TAIL_CACHE,
        bucket: 'directory',
        uploadIntervalMs: 250,
      }),
      ownBroker(context, 'S3', { ...NO_TAIL_CACHE, bucket: 'far' }),
      ...kafkas(context).slice(0, 1),
    ].map(on => consume(context, '1 KiB, 1 partition', on, 1)),
  'small-backlog': context =>
    [
      ownBroker(context, 'directory', { ...NO_TAIL_CACHE, ...LONE_BATCHES, bucket: 'directory' }),
      ownBroker(context, 'S3', { ...NO_TAIL_CACHE, ...LONE_BATCHES, bucket: 'far' }),
      ...kafkas(context).slice(0, 1),
    ].map(on => smallBacklog(context, on)),
  requests: context =>
    onDisks(context)
      .slice(0, 3)
      .map(on => produce(context, 'of 1 message, 64 in flight', on, 50_000, SINGLE, 1)),
  latency: context =>
    [
      ownBroker(context, 'directory', { bucket: 'directory' }),
      ownBroker(context, 'directory, 3 shards', { bucket: 'directory', shards: 3 }),
      ownBroker(context, 'directory, 8 shards', { bucket: 'directory', shards: 8 }),
      onS3(context),
      logAcknowledged(context),
      ...kafkas(context),
    ].map(on => latency(context, on, 4000, 1000)),
  // Kafka works on one request of a connection at a time.
  producers: context =>
    [
      ownBroker(context, 'directory', { bucket: 'directory' }),
      ownBroker(context, 'directory, interval 0', { bucket: 'directory', uploadIntervalMs: 0 }),
      logAcknowledged(context),
      ...kafkas(context).slice(1),
    ].map(on => latency(context, on, 4000, 1000, 8)),
  'lone-producer': context => [latency(context, onS3(context), 10, 1)],
  idempotent: context => [idempotent(context)],
  memory: context => [memory(context, 4), memory(context, 1000)],
  txn: context => smallTransactions(context, 'KIP-890', 1),
  'txn-older': context => smallTransactions(context, 'older protocol', 1),
  'txn-many': context => smallTransactions(context, 'older protocol', 16),
  start: starts,
  'txn-produce': transactionProduce,
  'txn-commit': transactionCommit,
  'txn-consume': committedReads,
  'test-calls': testCalls,
  idle: context => [idle(context)],
  'cluster-produce': context =>
    [ownBroker(context, 'one broker', { bucket: 'directory' }), threeBrokers(context)].map(
      (on, i) => ({
        // The warm-up is as long, and must fill the cache of each broker: new memory is slow.
        ...produce(context, '1 KiB, 16 partitions', on, 1_500_000, LARGE),
        isBaseline: i === 0,
      }),
    ),
  killed,
  stopped,
  'cluster-start': clusterStarts,
  'run-puts': runPuts,
  restore: restores,
  replica: replicas,
  'levelled-produce': context =>
    [false, true].map(isOn => {
      const upkeep = { ...EAGER_UPKEEP, levelling: isOn }
      const name = isOn ? 'levelling (must: 0.6)' : 'no levelling'
      const on = ownBroker(context, name, { bucket: 'directory', upkeep })
      return { ...produce(context, '1 KiB, directory', on, 512_000, LEVELLED), isBaseline: !isOn }
    }),
  levelling,
  'fast-latency': fastLatency,
  'fast-produce': fastProduce,
  compaction,
  groups,
  tls: tlsThroughput,
  logins: besideLogins,
  'memory-limit': memoryLimits,
  wide,
  'wide-killed': wideKilled,
  'wide-idle': wideIdle,
  acls,
} satisfies Record<string, (context: BenchContext) => Variant[]>

function kafkas({ kafka }: BenchContext): Subject[] {
  return kafka?.subjects() ?? []
}

/** The broker in memory and on a directory, then both kinds of Kafka. */
function onDisks(context: BenchContext): Subject[] {
  const buckets = ['memory', 'directory'] as const
  return [...buckets.map(bucket => ownBroker(context, bucket, { bucket })), ...kafkas(context)]
}

function logAcknowledged(context: BenchContext): Subject {
  return ownBroker(context, 'directory, by the log', { bucket: 'directory', topicDefaults: BY_LOG })
}

function onS3(context: BenchContext): Subject {
  return ownBroker(context, 'S3', { bucket: 'far' })
}

/** The work of a round. Both calls get the measured topic, and one to warm up on. */
interface Load {
  readonly name: string
  readonly partitions: number
  readonly messageBytes?: number
  prepare?(topic: Topic, warmUp: Topic): Promise<unknown>
  run(topic: Topic, warmUp: Topic): Promise<LoadResult & { details?: Record<string, number> }>
}

function caseOf(subject: Subject, load: Load): Variant {
  let broker: Running
  let topics: [Topic, Topic]
  const { partitions, messageBytes } = load
  const newTopic = async (use: 'measured' | 'warm-up'): Promise<Topic> => {
    return { address: broker.address, topic: await broker.newTopic(use, partitions), partitions }
  }
  return {
    ...(subject.store !== undefined && { store: subject.store }),
    variant: `${load.name}, ${subject.name}`,
    unit: 'messages',
    ...(messageBytes !== undefined && { operationBytes: messageBytes }),
    async prepare() {
      broker = await subject.open()
      topics = [await newTopic('measured'), await newTopic('warm-up')]
      await load.prepare?.(...topics)
      if (subject.store !== undefined) await syncDisks()
    },
    async run(): Promise<Round> {
      const before = await broker.status()
      const { messages, elapsedMs, latenciesMs, details } = await load.run(...topics)
      const after = await broker.status()
      const mainMs = (after.mainCpuMs ?? 0) - (before.mainCpuMs ?? 0)
      const answers = new Answers()
      answers.expect(messages, await countMessages(broker.address, topics[0].topic))
      const latencies = new Latencies()
      for (const ms of latenciesMs) latencies.record(ms)
      return {
        ...{ operations: messages, elapsedMs, answers },
        ...(latenciesMs.length > 0 && { latencies }),
        details: {
          'CPU us each': ((after.cpuMs - before.cpuMs) * 1000) / messages,
          ...(mainMs > 0 && { 'on the main thread': (mainMs * 1000) / messages }),
          ...details,
        },
        maxima: {
          'its resident MB': after.residentBytes / 1e6,
          'at the peak': after.peakResidentBytes / 1e6,
        },
      }
    },
    // ext4 can be slow to make files after many were deleted, and small loads fill no disk.
    finish: () => broker.close(messageBytes === undefined),
  }
}

/** The same load runs once before it is measured, which fills the caches. */
function produce(
  { generator, isSmall }: BenchContext,
  name: string,
  subject: Subject,
  count: number,
  size: Size,
  partitions = 16,
): Variant {
  const messages = isSmall ? count / 1000 : count
  const run = (topic: Topic): Promise<LoadResult> =>
    generator.produce({ ...size, ...topic, messages })
  const { messageBytes } = size
  return caseOf(subject, { name, partitions, messageBytes, prepare: (_, to) => run(to), run })
}

/**
 * rdkafka_performance repeats one phrase, which says nothing about a codec, so the bench's own
 * generator sends events. The small mode tries one codec.
 */
function events(context: BenchContext, codec: CodecName): Variant[] {
  if (context.isSmall && codec !== 'lz4') return []
  const own = { ...context, generator: ownGenerator }
  const subjects = [
    ownBroker(own, 'directory', { bucket: 'directory' }),
    ...kafkas(own).slice(0, 1),
  ]
  return subjects.map(on =>
    produce(own, 'JSON, 16 partitions', on, 1_600_000, { ...EVENTS, codec }),
  )
}

/** Everything is read once before it is measured. */
function consume(
  { generator, isSmall }: BenchContext,
  name: string,
  subject: Subject,
  partitions: number,
): Variant {
  const messages = (isSmall ? 2 : 730) * LARGE.batchMessages
  const run = (topic: Topic): Promise<LoadResult> => generator.consume({ ...topic, messages })
  const prepare = async (topic: Topic): Promise<void> => {
    await generator.produce({ ...LARGE, ...topic, messages })
    await run(topic)
  }
  return caseOf(subject, { name, partitions, messageBytes: LARGE.messageBytes, prepare, run })
}

/** Nothing is read before, and the time begins with the first fetch. */
function smallBacklog({ isSmall }: BenchContext, subject: Subject): Variant {
  const messages = isSmall ? 10 : 500
  return caseOf(subject, {
    name: 'batches of 1 message',
    partitions: 1,
    prepare: topic => ownGenerator.produce({ ...SINGLE, ...topic, messages }),
    run: topic => ownGenerator.consume({ ...topic, messages }),
  })
}

/** Each message is a request. rdkafka_performance would keep a core busy between them. */
function latency(
  { isSmall }: BenchContext,
  subject: Subject,
  count: number,
  perSecond: number,
  connections = 1,
): Variant {
  const messages = isSmall ? Math.ceil(count / 100) : count
  const load = { ...SINGLE, inFlight: 10_000, connections }
  return caseOf(subject, {
    name: `${perSecond} a second${connections > 1 ? ` by ${connections}` : ''}`,
    partitions: 16,
    async prepare(_, warmUp) {
      await ownGenerator.produce({ ...load, ...warmUp, messages: isSmall ? 16 : 10_000 })
      const paced = { perSecond: 2000, messages: isSmall ? 16 : 8000 }
      await ownGenerator.produce({ ...load, ...warmUp, ...paced })
    },
    run: topic => ownGenerator.produce({ ...load, ...topic, perSecond, messages }),
  })
}

/**
 * Five requests in flight, the most that idempotence allows. The same producer with one in flight
 * runs before: five times its rate is what comes out if the requests do not wait for each other.
 * The bench's own generator sends them: an idempotent producer of librdkafka sends one batch of a
 * partition after the other.
 */
function idempotent(context: BenchContext): Variant {
  const load = { ...LARGE, isIdempotent: true }
  const messages = (context.isSmall ? 5 : 100) * load.batchMessages
  return caseOf(onS3(context), {
    name: '1 KiB, 1 partition, 5 in flight',
    partitions: 1,
    messageBytes: load.messageBytes,
    async run(topic, warmUp) {
      const alone = { ...load, inFlight: 1, messages: messages / 5 }
      const one = await ownGenerator.produce({ ...alone, ...warmUp })
      const five = await ownGenerator.produce({ ...load, ...topic, inFlight: 5, messages })
      const ratio = five.messages / five.elapsedMs / (one.messages / one.elapsedMs)
      return { ...five, details: { 'times the rate of 1 in flight': ratio } }
    },
  })
}

/** The producer sends more than pendingBytesMax ahead, so that all of the broker's room is used. */
function memory(context: BenchContext, partitions: number): Variant {
  const load = { messageBytes: 1000, batchMessages: 1000, inFlight: 512 }
  const messages = (context.isSmall ? 8 : 2000) * load.batchMessages
  return caseOf(ownBroker(context, 'directory', { bucket: 'directory' }), {
    name: `2 GB in batches of 1 MB, ${partitions} partitions`,
    partitions,
    messageBytes: load.messageBytes,
    run: topic => ownGenerator.produce({ ...load, ...topic, messages }),
  })
}

/** Measures the disk alone: writes and syncs files of 8 MiB, eight at a time. */
function disk({ directory, isSmall }: BenchContext): Variant {
  const files = isSmall ? 8 : 64
  const body = Buffer.alloc(8 * 1024 ** 2, 'waymark ')
  const write = async (i: number): Promise<void> => {
    const path = join(directory, `file-${i}`)
    const file = await open(path, 'w')
    await file.writeFile(body)
    await file.sync()
    await file.close()
    await rm(path)
  }
  return {
    ...{ store: 'disk', variant: 'fsynced files of 8 MiB', unit: 'KiB', operationBytes: 1024 },
    async run(): Promise<Round> {
      const startedAt = performance.now()
      for (let i = 0; i < files; i += 8) {
        await Promise.all(Array.from({ length: 8 }, (_, at) => write(i + at)))
      }
      const elapsedMs = performance.now() - startedAt
      return { operations: files * 8192, elapsedMs, answers: Answers.from(files, files) }
    },
  }
}

/** Counts the requests to the bucket when the clients have gone and everything is written. */
function idle({ directory, profiles, isSmall }: BenchContext): Variant {
  return {
    ...{ variant: 'a minute without clients, S3', unit: 'times' },
    async run(): Promise<Round> {
      const broker = await BrokerProcess.start(directory, { bucket: 'far' }, profiles)
      const { address } = broker
      const topic = 'measured'
      await createTopic(address, topic, 16)
      const load = { ...SINGLE, partitions: 16, messages: 160 }
      const { messages } = await ownGenerator.produce({ ...load, address, topic })
      const answers = new Answers()
      answers.expect(messages, await countMessages(address, topic))
      // The metastore writes its tail 5 s later.
      await sleep(isSmall ? 0 : 15_000)
      const [before, startedAt] = [await broker.status(), performance.now()]
      await sleep(isSmall ? 100 : 60_000)
      const [after, elapsedMs] = [await broker.status(), performance.now() - startedAt]
      await broker.close()
      return {
        ...{ operations: 1, elapsedMs, answers },
        details: {
          'requests for records': after.requests.records - before.requests.records,
          'requests of the metastore': after.requests.metadata - before.requests.metadata,
          'cores of the broker': (after.cpuMs - before.cpuMs) / elapsedMs,
        },
      }
    },
  }
}
