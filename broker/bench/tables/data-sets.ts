/** The data sets of the suite `tables`. Each fills a store, and returns its partitions. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { Kafka, logLevel } from 'kafkajs'
import type { Metastore, TopicPartition } from 'waymark'
import { Random } from '../../../bench/harness/random.ts'
import { append, groupsOf, partitionsOf } from '../../../bench/scale/extents.ts'
import { Mismatches } from '../../../examples/replay/mismatches.ts'
import { ObjectIds } from '../../../examples/replay/object-ids.ts'
import { replay } from '../../../examples/replay/replaying.ts'
import { findTraceFolder, readAnswers, readTrace } from '../../../examples/replay/trace.ts'
import { Broker } from '../../src/index.ts'
import { withClient } from '../../test/support/wire-client.ts'

type Fill = (store: Metastore, extents: number) => Promise<TopicPartition[]>

const IDS_AT_ONCE = 64
const INTERVAL_MS = 250
const DAY_MS = 86_400_000
/** With so many extents, a broker's busy partitions have enough for packs. */
const PRODUCED_EXTENTS_MIN = 1500

/** 0 to `limit` - 1, with a probability that falls as 1/n. */
function skewed(random: Random, limit: number): number {
  return Math.floor((limit + 1) ** (random.below(1e6) / 1e6)) - 1
}

interface Traffic {
  /** Extents of a partition, on average. */
  readonly length: number
  /** Partitions that are drawn for an object. */
  readonly width: number
  readonly isSkewed?: boolean
  /** How old a timestamp may be. */
  readonly lateMs?: number
}

/** Batches of 1 to 1000 records, whose size depends on the partition. */
function generated({ length, width, isSkewed, lateMs = INTERVAL_MS }: Traffic): Fill {
  return async (store, extents) => {
    const random = new Random(7)
    const partitions = partitionsOf(Math.ceil(extents / length))
    const nextOffsets = new Map<TopicPartition, number>()
    const draw = () =>
      partitions[isSkewed ? skewed(random, partitions.length) : random.below(partitions.length)]
    let [made, now] = [0, 1.8e12]
    const commit = (objectId: string): Promise<unknown> => {
      let footerPosition = 0
      const list = [...new Set(Array.from({ length: width }, draw))].map(topicPartition => {
        const records = 1 + skewed(random, 1000)
        const typicalBytes = records * (50 + ((topicPartition.partition * 37) % 900))
        const sizeBytes = 61 + typicalBytes - random.below(typicalBytes >> 1)
        const [baseOffset, position] = [nextOffsets.get(topicPartition) ?? 0, footerPosition]
        nextOffsets.set(topicPartition, baseOffset + records)
        footerPosition += sizeBytes
        const [lastOffset, maxTimestamp] = [baseOffset + records - 1, now - random.below(lateMs)]
        return { topicPartition, baseOffset, lastOffset, maxTimestamp, position, sizeBytes }
      })
      made += list.length
      now += INTERVAL_MS
      const sizeBytes = footerPosition + 60 * list.length
      return store.addObjects({
        objects: [{ objectId, footerPosition, sizeBytes, extents: list }],
        terms: list.map(({ topicPartition, baseOffset }) => ({
          topicPartition,
          terms: [{ term: 1, startOffset: baseOffset }],
        })),
      })
    }
    while (made < extents) {
      await Promise.all((await store.preregisterObjects(partitions[0], IDS_AT_ONCE)).map(commit))
    }
    return [...nextOffsets.keys()]
  }
}

const steady: Fill = async (store, extents) => {
  const partitions = Math.ceil(extents / 300)
  await append(store, groupsOf(store, partitions), [0, 300])
  return partitionsOf(partitions)
}

/** A real broker, with a producer for each of four topics. It gets a tenth of the extents. */
const produced: Fill = async (metastore, extents) => {
  const topics = {
    a: { partitions: 3 },
    b: { partitions: 12 },
    c: { partitions: 50 },
    d: { partitions: 100 },
  }
  await using broker = await Broker.start({
    metastore,
    topics,
    uploadIntervalMs: 5,
    upkeep: { levelling: false },
  })
  const kafka = new Kafka({ brokers: [broker.address], logLevel: logLevel.NOTHING })
  const [random, bytes] = [new Random(7), randomBytes(2000)]
  const written = new Set<string>()
  let made = 0
  const produce = async ([topic, { partitions }]: [string, { partitions: number }]) => {
    const producer = kafka.producer()
    await producer.connect()
    while (made < Math.max(extents / 10, PRODUCED_EXTENTS_MIN)) {
      const messages = Array.from({ length: 5 + skewed(random, 100) }, () => ({
        partition: skewed(random, partitions),
        value: bytes.subarray(0, 20 + skewed(random, 1980)),
      }))
      for (const { partition } of await producer.send({ topic, messages })) {
        written.add(`${topic}/${partition}`)
        made++
      }
    }
    await producer.disconnect()
  }
  await Promise.all(Object.entries(topics).map(produce))
  const metadata = await withClient(broker.address, client =>
    client.call('Metadata', 12, {
      topics: null,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    }),
  )
  return metadata.topics.flatMap(({ name, topicId, partitions }) =>
    partitions
      .map((_, partition) => ({ topicId, partition }))
      .filter(({ partition }) => written.has(`${name}/${partition}`)),
  )
}

/** The whole trace of `npm run replay`, however many extents are asked for. */
const traced: Fill = async metastore => {
  const folder = findTraceFolder()
  const { operations } = readTrace(folder)
  const ids = await ObjectIds.preregister(metastore, operations)
  const mismatches = new Mismatches()
  await replay({ metastore, ids, operations, inFlight: 64, mismatches, part: folder }, 0, () => {})
  assert.deepEqual(mismatches.lines(), [])
  return readAnswers(folder).partitions.map(({ topicPartition }) => topicPartition)
}

// biome-ignore format: a table
export const DATA_SETS: Readonly<Record<string, readonly [title: string, fill: Fill]>> = {
  steady: ['Steady partitions, 50 in an object', steady],
  late: ['Timestamps out of order', generated({ length: 500, width: 50, lateMs: DAY_MS })],
  skewed: ['Skewed partitions', generated({ length: 30, width: 60, isSkewed: true })],
  broker: ["A broker's extents", produced],
  trace: ['The replay trace, with replacements and retention', traced],
  single: ['One extent in an object', generated({ length: 1000, width: 1 })],
  sparse: ['Six extents in a partition', generated({ length: 6, width: 50 })],
  rare: ['Three extents in a partition', generated({ length: 3, width: 50 })],
}
