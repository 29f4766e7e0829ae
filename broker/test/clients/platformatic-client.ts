/** @platformatic/kafka, which uses the newest version of each request that the broker offers. */
import { randomUUID } from 'node:crypto'
import zlib from 'node:zlib'
import {
  ConfigResourceTypes,
  Consumer,
  IncrementalAlterConfigOperationTypes,
  Admin as KafkaAdmin,
  Producer,
} from '@platformatic/kafka'
import { LOGINS, tlsOf } from '../support/login.ts'
import {
  type Admin,
  type Client,
  FETCH_WAIT_MS,
  GROUP_TIMES,
  NODE_MEMBER,
  type ReceivedMessage,
  type Start,
  UNCOMPRESSED,
} from './client.ts'

const hasZstd = 'zstdCompressSync' in zlib
const MODE = { beginning: 'earliest', end: 'latest' } as const

export interface Options {
  clientId: string
  bootstrapBrokers: string[]
  retries: number
  retryDelay: number
}

export function optionsOf(broker: string): Options {
  const login = LOGINS.get(broker)
  const tls = tlsOf(login)
  return {
    ...{ clientId: 'test', bootstrapBrokers: [broker], retries: 100, retryDelay: 50 },
    ...(tls && { tls }),
    ...(login?.sasl && { sasl: { ...login.sasl } }),
  }
}

async function withAdmin<T>(broker: string, use: (kafka: KafkaAdmin) => Promise<T>): Promise<T> {
  const kafka = new KafkaAdmin(optionsOf(broker))
  try {
    return await use(kafka)
  } finally {
    await kafka.close()
  }
}

/** What the partitions of a topic have together, as the broker has stored it. */
export function sizeBytesOf(broker: string, topic: string): Promise<number> {
  return withAdmin(broker, async kafka => {
    const [{ results }] = await kafka.describeLogDirs({
      topics: [{ name: topic, partitions: [0] }],
    })
    const [{ partitions }] = results[0].topics
    return partitions.reduce((sum, { partitionSize }) => sum + Number(partitionSize), 0)
  })
}

/** Asks for all partitions of a topic at once. @returns how many come with records */
export async function countFetched(broker: string, topic: string): Promise<number> {
  const consumer = new Consumer({ ...optionsOf(broker), groupId: 'none' })
  try {
    const { topics, brokers } = await consumer.metadata({ topics: [topic] })
    const { id: topicId = '', partitionsCount = 0 } = topics.get(topic) ?? {}
    const place = { currentLeaderEpoch: -1, lastFetchedEpoch: -1, fetchOffset: 0n }
    const partitions = Array.from({ length: partitionsCount }, (_, partition) => {
      return { partition, ...place, partitionMaxBytes: 1024 }
    })
    const [node] = brokers.keys()
    const { responses } = await consumer.fetch({ node, topics: [{ topicId, partitions }] })
    const answers = responses.flatMap(response => response.partitions)
    return answers.filter(({ records = [] }) => records.length > 0).length
  } finally {
    await consumer.close()
  }
}

const admin: Required<Admin> = {
  createTopic: (broker, topic, partitions, configs = {}) =>
    withAdmin(broker, async kafka => {
      const entries = Object.entries(configs).map(([name, value]) => ({ name, value }))
      await kafka.createTopics({ topics: [topic], partitions, replicas: 1, configs: entries })
    }),
  enlargeTopic: (broker, topic, count) =>
    withAdmin(broker, kafka => kafka.createPartitions({ topics: [{ name: topic, count }] })),
  deleteTopic: (broker, topic) =>
    withAdmin(broker, kafka => kafka.deleteTopics({ topics: [topic] })),
  getConfig: (broker, topic, name) =>
    withAdmin(broker, async kafka => {
      const wanted = { resourceType: ConfigResourceTypes.TOPIC, resourceName: topic }
      const resources = [{ ...wanted, configurationKeys: [name] }]
      const [{ configs }] = await kafka.describeConfigs({ resources })
      return configs[0].value ?? ''
    }),
  setConfig: (broker, topic, name, value) =>
    withAdmin(broker, async kafka => {
      const configOperation = IncrementalAlterConfigOperationTypes.SET
      const configs = [{ name, value, configOperation }]
      const changed = { resourceType: ConfigResourceTypes.TOPIC, resourceName: topic, configs }
      await kafka.incrementalAlterConfigs({ resources: [changed] })
    }),
  // By default it lists only classic groups.
  listGroups: broker =>
    withAdmin(broker, async kafka => [
      ...(await kafka.listGroups({ types: ['classic', 'consumer'] })).keys(),
    ]),
  describeGroup: (broker, group) =>
    withAdmin(broker, async kafka => {
      const found = (await kafka.describeGroups({ groups: [group] })).get(group)
      if (found === undefined) throw new Error(`there is no group ${group}`)
      return { state: found.state.toLowerCase(), members: found.members.size }
    }),
  deleteGroup: (broker, group) =>
    withAdmin(broker, kafka => kafka.deleteGroups({ groups: [group] })),
}

export const platformaticClient: Client = {
  name: '@platformatic/kafka',
  codecs: ['none', 'gzip', 'snappy', 'lz4', ...(hasZstd ? (['zstd'] as const) : [])],
  canBeIdempotent: true,
  admin,

  async produce(broker, topic, messages, { codecs = UNCOMPRESSED, isIdempotent = false } = {}) {
    const producer = new Producer({ ...optionsOf(broker), idempotent: isIdempotent })
    const records = messages.map(({ key, value, headers }) => ({
      topic,
      ...(key !== null && { key: Buffer.from(key) }),
      ...(value !== null && { value: Buffer.from(value) }),
      headers: new Map(
        Object.entries(headers).map(([name, text]) => [Buffer.from(name), Buffer.from(text)]),
      ),
    }))
    try {
      const requests = isIdempotent ? records.map(record => [record]) : [records]
      for (const compression of codecs) {
        for (const request of requests) await producer.send({ messages: request, compression })
      }
    } finally {
      await producer.close()
    }
  },

  async consume(broker, topic, count, start = 'beginning', onReady = () => {}) {
    const consumer = new Consumer({
      ...optionsOf(broker),
      ...{ groupId: randomUUID(), maxWaitTime: FETCH_WAIT_MS, autocommit: false },
    })
    const received: ReceivedMessage[] = []
    try {
      const place =
        typeof start === 'string'
          ? { mode: MODE[start] }
          : { mode: 'manual' as const, offsets: await offsetsOf(consumer, topic, start) }
      const stream = await consumer.consume({ topics: [topic], ...place })
      stream.once('offsets', onReady)
      await new Promise<void>((resolve, reject) => {
        stream.once('error', reject)
        stream.on('data', ({ partition, offset, timestamp, key, value, headers }) => {
          // Absent keys and values are undefined, whatever the types say.
          const text = (bytes: Buffer | undefined): string | null => bytes?.toString() ?? null
          const texts = [...headers].map(pair => pair.map(String) as [string, string])
          received.push({
            ...{ partition, offset: Number(offset), timestamp: Number(timestamp) },
            ...{ key: text(key), value: text(value), headers: Object.fromEntries(texts) },
          })
          if (received.length === count) resolve()
        })
      })
    } finally {
      await consumer.close(true)
    }
    return received.slice(0, count)
  },

  memberCommand: (...place) => [process.execPath, NODE_MEMBER, 'platformatic', ...place],
  consumerProtocol: {
    memberCommand: (...place) => [...platformaticClient.memberCommand(...place), 'consumer'],
  },

  countPartitions: (broker, topic) =>
    withAdmin(broker, async kafka => {
      if (!(await kafka.listTopics()).includes(topic)) return 0
      const { topics } = await kafka.metadata({ topics: [topic] })
      return topics.get(topic)?.partitionsCount ?? 0
    }),
}

async function offsetsOf(
  consumer: Consumer,
  topic: string,
  start: Exclude<Start, string>,
): Promise<{ topic: string; partition: number; offset: bigint }[]> {
  const timestamp = 'time' in start ? BigInt(start.time) : -1n
  const found = (await consumer.listOffsets({ topics: [topic], timestamp })).get(topic) ?? []
  return found.map((offset, partition) => {
    return { topic, partition, offset: 'time' in start ? offset : BigInt(start.offset) }
  })
}

/** Commits after each message. @returns leaves the group */
export async function joinByPlatformatic(
  broker: string,
  topic: string,
  group: string,
  protocol = 'classic',
): Promise<() => Promise<void>> {
  const { session: sessionTimeout, heartbeat: heartbeatInterval } = GROUP_TIMES
  const consumer = new Consumer({
    ...optionsOf(broker),
    ...{ groupId: group, maxWaitTime: FETCH_WAIT_MS, autocommit: false },
    ...(protocol === 'classic'
      ? { sessionTimeout, heartbeatInterval, rebalanceTimeout: GROUP_TIMES.rebalance }
      : { groupProtocol: 'consumer' as const }),
  })
  const options = { mode: 'committed', fallbackMode: 'earliest' } as const
  const stream = await consumer.consume({ ...options, topics: [topic] })
  // After a rebalance this client still delivers the Fetch that was under way, also for partitions
  // that it has lost. So the member reports its new partitions only when that Fetch has ended.
  let reported: string | undefined
  const report = (): void => {
    const partitions = (consumer.assignments ?? []).flatMap(assignment => assignment.partitions)
    const names = partitions.map(partition => `${topic} [${partition}]`).join(', ')
    if (protocol !== 'classic' && names === reported) return
    reported = names
    stream.once('fetch', () => console.log(`assigned: ${names}`))
  }
  // With the consumer protocol, no event tells that partitions were taken away.
  if (protocol === 'classic') stream.on('offsets', report)
  else stream.on('fetch', report)
  const read = async (): Promise<void> => {
    for await (const { partition, offset, value, commit } of stream) {
      console.log(`${partition} ${offset} ${value}`)
      await commit()
    }
  }
  read().catch(error => {
    console.error(error)
    process.exit(1)
  })
  return async () => {
    await consumer.close(true)
  }
}
