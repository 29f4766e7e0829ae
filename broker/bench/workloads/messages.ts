/**
 * The workloads that produce and consume messages.
 *
 * Each case runs on a new broker and a new topic, after the same load has run on another topic. One
 * Kafka serves all rounds, so that its JVM is warm. The partitions' ends must add up to the
 * acknowledged messages.
 *
 * - produce, produce-small: messages of 1 KiB or 100 bytes to 16 partitions, in batches of up to 1
 *   MB, with 64 requests in flight.
 * - events-lz4, events-snappy, events-zstd: the same with compressed events in JSON. codecs: the
 *   broker's CPU time for such events, against gzip. Java's clients write framed snappy.
 * - consume: from the cache of the newest records. backlog: extents of 8 MiB from the bucket.
 *   small-backlog: one message in each object, and the same after levelling.
 * - latency, producers: 1000 requests a second on one connection or on eight. The bench's own
 *   generator sends them: rdkafka_performance spins while it waits.
 * - levelled-produce: small batches with upkeep every second, against `levelling: false`.
 */

import type { Round } from '../../../bench/harness/measure.ts'
import { atMost, BASELINE } from '../../../bench/harness/targets.ts'
import { countMessages } from '../../test/support/wire-client.ts'
import type { BrokerSettings } from '../brokers/broker-process.ts'
import { KAFKA, ownBroker, type Running, type Subject, syncDisks } from '../brokers/subjects.ts'
import type { CodecName } from '../clients/events.ts'
import {
  EVENTS,
  LARGE,
  LONE_BATCHES,
  type LoadResult,
  NO_TAIL_CACHE,
  PACED,
  type ProduceLoad,
  SINGLE,
  SMALL,
  type Topic,
} from '../clients/load.ts'
import { ownGenerator } from '../clients/own-generator.ts'
import type { BenchContext, Variant } from '../context.ts'
import { BY_LOG } from './fast-topics.ts'
import { EAGER_UPKEEP, LEVELLED } from './levelling.ts'

type Settings = Omit<BrokerSettings, 'bucket' | 'directory'>
type Size = Pick<ProduceLoad, 'messageBytes' | 'batchMessages' | 'inFlight' | 'codec'>

/** Has room for all that is read from the tail cache. */
const CACHE_BYTES_MAX = 1024 ** 3
const CPU_TIME = 'CPU us each'

export function produceLarge(context: BenchContext): Variant[] {
  const cases = onDisks(context).map(on => produce(context, '1 KiB', on, 500_000, LARGE))
  return besideKafka(cases, 1, 1)
}

export function produceSmall(context: BenchContext): Variant[] {
  const cases = onDisks(context).map(on => produce(context, '100 bytes', on, 3_000_000, SMALL))
  return besideKafka(cases, 1, 0.85).slice(context.isSmall ? 1 : 0)
}

/**
 * rdkafka_performance repeats one phrase, which says nothing about a codec, so the bench's own
 * generator sends events. The small mode tries one codec.
 */
export function events(context: BenchContext, codec: CodecName): Variant[] {
  if (context.isSmall && codec !== 'lz4') return []
  const own = { ...context, generator: ownGenerator }
  const subjects = [onDirectory(context), ...kafkas(context).slice(0, 1)]
  const cases = subjects.map(on => produce(own, 'JSON', on, 1_600_000, { ...EVENTS, codec }))
  return besideKafka(cases, 0, 0.8)
}

export function codecs(context: BenchContext): Variant[] {
  const own = { ...context, generator: ownGenerator }
  const [gzip, ...others] = (['gzip', 'lz4', 'snappy', 'framed snappy'] as const).map(codec =>
    produce(own, 'JSON', onDirectory(context, `, ${codec}`), 800_000, { ...EVENTS, codec }),
  )
  const targets = [{ ...atMost(CPU_TIME, 0.75, 0.55), beside: BASELINE }]
  return [{ ...gzip, isBaseline: true }, ...others.map(one => ({ ...one, targets }))]
}

export function levelledProduce(context: BenchContext): Variant[] {
  const [without, levelled] = [false, true].map(levelling => {
    const upkeep = { ...EAGER_UPKEEP, levelling }
    const on = onDirectory(context, levelling ? ', levelling' : ', no levelling', { upkeep })
    return produce(context, '1 KiB', on, 512_000, LEVELLED)
  })
  return [
    { ...without, isBaseline: true },
    { ...levelled, targets: [{ beside: BASELINE, must: 0.6 }] },
  ]
}

export function consumeNewest(context: BenchContext): Variant[] {
  const own = onDirectory(context, ', from the tail cache', { cacheBytesMax: CACHE_BYTES_MAX })
  const subjects = [own, ...kafkas(context).slice(0, 1)]
  return subjects.map(on => consume(context, '1 KiB, 16 partitions', on, 16))
}

/** Uploads are so far apart that objects become full, and extents have 8 MiB. */
export function backlog(context: BenchContext): Variant[] {
  const subjects = withoutTailCache(context, { uploadIntervalMs: 250 })
  const cases = subjects.map(on => consume(context, '1 KiB, 1 partition', on, 1))
  return besideKafka(cases, 0, 0.55)
}

/** A longer backlog of another topic warms the broker. The time begins with the first fetch. */
export function smallBacklog(context: BenchContext): Variant[] {
  const [messages, warmUps] = context.isSmall ? [10, 10] : [1000, 4000]
  const caseOn = (subject: Subject, isLevelled = false): Variant =>
    caseOf(subject, {
      name: 'batches of 1 message',
      partitions: 1,
      async prepare(topic, warmUp, broker) {
        await ownGenerator.produce({ ...SINGLE, ...warmUp, messages: warmUps })
        await ownGenerator.produce({ ...SINGLE, ...topic, messages })
        await ownGenerator.consume({ ...warmUp, messages: warmUps })
        if (isLevelled) await broker.level?.()
      },
      run: topic => ownGenerator.consume({ ...topic, messages }),
    })
  const upkeep = { intervalMs: 3_600_000, levelling: true }
  const settings = { ...NO_TAIL_CACHE, ...LONE_BATCHES, upkeep }
  const levelled = caseOn(onDirectory(context, ', levelled', settings), true)
  return [...withoutTailCache(context, LONE_BATCHES).map(subject => caseOn(subject)), levelled]
}

export function oneProducer(context: BenchContext): Variant[] {
  return [
    onDirectory(context),
    ...[3, 8].map(shards => onDirectory(context, `, ${shards} shards`, { shards })),
    ownBroker(context, 'S3', { bucket: 'far' }),
    onDirectory(context, ', by the log', { topicDefaults: BY_LOG }),
    ...kafkas(context),
  ].map(on => latency(context, on, 1))
}

/** Kafka works on one request of a connection at a time. */
export function eightProducers(context: BenchContext): Variant[] {
  return [
    onDirectory(context),
    onDirectory(context, ', interval 0', { uploadIntervalMs: 0 }),
    onDirectory(context, ', by the log', { topicDefaults: BY_LOG }),
    ...kafkas(context).slice(1),
  ].map(on => latency(context, on, 8))
}

/** Gives the case at `judged` a least rate against Kafka's fastest. */
function besideKafka(cases: Variant[], judged: number, must: number): Variant[] {
  return cases.with(judged, { ...cases[judged], targets: [{ beside: KAFKA, must }] })
}

function kafkas({ kafka }: BenchContext): Subject[] {
  return kafka?.subjects() ?? []
}

function onDirectory(context: BenchContext, ending = '', settings: Settings = {}): Subject {
  return ownBroker(context, `directory${ending}`, { ...settings, bucket: 'directory' })
}

/** The broker in memory and on a directory, then both kinds of Kafka. */
function onDisks(context: BenchContext): Subject[] {
  const inMemory = ownBroker(context, 'memory', { bucket: 'memory' })
  return [inMemory, onDirectory(context), ...kafkas(context)]
}

/** The broker on a directory and on simulated S3, then Kafka as it comes. */
function withoutTailCache(context: BenchContext, settings: Settings): Subject[] {
  const all = { ...NO_TAIL_CACHE, ...settings }
  const onS3 = ownBroker(context, 'S3', { ...all, bucket: 'far' })
  return [onDirectory(context, '', all), onS3, ...kafkas(context).slice(0, 1)]
}

/** The work of a round, on the measured topic. */
interface Load {
  readonly name: string
  readonly partitions: number
  readonly messageBytes?: number
  prepare?(topic: Topic, warmUp: Topic, broker: Running): Promise<unknown>
  run(topic: Topic): Promise<LoadResult>
}

function caseOf(subject: Subject, load: Load): Variant {
  let broker: Running
  let topics: [Topic, Topic]
  const { partitions, messageBytes } = load
  const newTopic = async (use: 'measured' | 'warm-up'): Promise<Topic> => {
    return { address: broker.address, topic: await broker.newTopic(use, partitions), partitions }
  }
  return {
    store: subject.store,
    variant: `${load.name}, ${subject.name}`,
    unit: 'messages',
    operationBytes: messageBytes,
    async prepare() {
      broker = await subject.open()
      topics = [await newTopic('measured'), await newTopic('warm-up')]
      await load.prepare?.(...topics, broker)
      if (subject.store !== undefined) await syncDisks()
    },
    async run(answers): Promise<Round> {
      const before = await broker.status()
      const { messages, elapsedMs, latenciesMs } = await load.run(topics[0])
      const after = await broker.status()
      const mainMs = (after.mainCpuMs ?? 0) - (before.mainCpuMs ?? 0)
      answers.expect(messages, await countMessages(broker.address, topics[0].topic))
      return {
        ...{ operations: messages, elapsedMs, latenciesMs },
        details: {
          [CPU_TIME]: ((after.cpuMs - before.cpuMs) * 1000) / messages,
          ...(mainMs > 0 && { 'on the main thread': (mainMs * 1000) / messages }),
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
): Variant {
  const messages = isSmall ? count / 1000 : count
  const run = (topic: Topic): Promise<LoadResult> =>
    generator.produce({ ...size, ...topic, messages })
  return caseOf(subject, {
    ...{ name: `${name}, 16 partitions`, partitions: 16, messageBytes: size.messageBytes },
    prepare: (_, warmUp) => run(warmUp),
    run,
  })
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

/** Each message is a request. */
function latency({ isSmall }: BenchContext, subject: Subject, connections: number): Variant {
  const send = (topic: Topic, messages: number, pace: object = PACED): Promise<LoadResult> =>
    ownGenerator.produce({
      ...SINGLE,
      inFlight: PACED.inFlight,
      ...pace,
      ...topic,
      connections,
      messages,
    })
  return caseOf(subject, {
    name: `${PACED.perSecond} a second${connections > 1 ? ` by ${connections}` : ''}`,
    partitions: 16,
    async prepare(_, warmUp) {
      if (isSmall) return
      await send(warmUp, 10_000, {})
      await send(warmUp, 8000, { perSecond: 2000 })
    },
    run: topic => send(topic, isSmall ? 40 : 4000),
  })
}
