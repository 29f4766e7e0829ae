/** kafkajs, which most users of Node have. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs, { type Kafka, type Admin as KafkaAdmin, type SASLOptions } from 'kafkajs'
import { fetchToken, LOGINS, type Sasl, tlsOf } from '../support/login.ts'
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

const { CompressionTypes, ConfigResourceTypes, logLevel } = kafkajs
const CODEC = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP } as const

export function connect(broker: string): Kafka {
  const retry = { initialRetryTime: 50, maxRetryTime: 500, retries: 100 }
  const login = LOGINS.get(broker)
  return new kafkajs.Kafka({
    ...{ brokers: [broker], logLevel: logLevel.NOTHING, retry, ssl: tlsOf(login) ?? false },
    // By default it renews 10 s before the end, which is before each request of a short login.
    ...(login?.sasl && { sasl: saslOf(login.sasl), reauthenticationThreshold: 1000 }),
  })
}

function saslOf(sasl: Sasl): SASLOptions {
  const mechanism = sasl.mechanism.toLowerCase()
  if (mechanism !== 'oauthbearer') return { ...sasl, mechanism } as SASLOptions
  return { mechanism, oauthBearerProvider: async () => ({ value: await fetchToken(sasl) }) }
}

export async function withAdmin<T>(
  broker: string,
  use: (kafka: KafkaAdmin) => Promise<T>,
): Promise<T> {
  const kafka = connect(broker).admin()
  await kafka.connect()
  try {
    return await use(kafka)
  } finally {
    await kafka.disconnect()
  }
}

const admin: Required<Admin> = {
  createTopic: (broker, topic, numPartitions, configs = {}) =>
    withAdmin(broker, async kafka => {
      const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }))
      await kafka.createTopics({ topics: [{ topic, numPartitions, configEntries }] })
    }),
  enlargeTopic: (broker, topic, count) =>
    withAdmin(broker, async kafka => {
      await kafka.createPartitions({ topicPartitions: [{ topic, count }] })
    }),
  deleteTopic: (broker, topic) =>
    withAdmin(broker, kafka => kafka.deleteTopics({ topics: [topic] })),
  getConfig: (broker, topic, name) =>
    withAdmin(broker, async kafka => {
      const wanted = { type: ConfigResourceTypes.TOPIC, name: topic, configNames: [name] }
      const answer = await kafka.describeConfigs({ resources: [wanted], includeSynonyms: false })
      return answer.resources[0].configEntries[0].configValue
    }),
  setConfig: (broker, topic, name, value) =>
    withAdmin(broker, async kafka => {
      const configEntries = [{ name, value }]
      const changed = { type: ConfigResourceTypes.TOPIC, name: topic, configEntries }
      await kafka.alterConfigs({ resources: [changed], validateOnly: false })
    }),
  listGroups: broker =>
    withAdmin(broker, async kafka => {
      const { groups } = await kafka.listGroups()
      return groups.map(({ groupId }) => groupId)
    }),
  describeGroup: (broker, group) =>
    withAdmin(broker, async kafka => {
      const { groups } = await kafka.describeGroups([group])
      return { state: groups[0].state.toLowerCase(), members: groups[0].members.length }
    }),
  deleteGroup: (broker, group) =>
    withAdmin(broker, async kafka => {
      await kafka.deleteGroups([group])
    }),
}

export const kafkajsClient: Client & { readonly admin: Required<Admin> } = {
  name: 'kafkajs',
  codecs: ['none', 'gzip'],
  canBeIdempotent: true,
  admin,

  async produce(broker, topic, messages, { codecs = UNCOMPRESSED, isIdempotent = false } = {}) {
    const producer = connect(broker).producer({
      idempotent: isIdempotent,
      ...(isIdempotent && { maxInFlightRequests: 1 }),
    })
    await producer.connect()
    try {
      const requests = isIdempotent ? messages.map(message => [message]) : [[...messages]]
      for (const codec of codecs) {
        const compression = CODEC[codec as keyof typeof CODEC]
        for (const request of requests) {
          await producer.send({ topic, compression, messages: request })
        }
      }
    } finally {
      await producer.disconnect()
    }
  },

  async consume(broker, topic, count, start = 'beginning', onReady = () => {}) {
    const offsets = await offsetsOf(broker, topic, start)
    const groupId = randomUUID()
    const consumer = connect(broker).consumer({ groupId, maxWaitTimeInMs: FETCH_WAIT_MS })
    const received: ReceivedMessage[] = []
    await consumer.connect()
    try {
      await consumer.subscribe({ topics: [topic], fromBeginning: start !== 'end' })
      await new Promise<void>((resolve, reject) => {
        consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error))
        const stopListening = consumer.on(consumer.events.FETCH, () => {
          stopListening()
          onReady()
        })
        const started = consumer.run({
          autoCommit: false,
          eachMessage: async ({ partition, message }) => {
            const { key, value, headers = {}, offset, timestamp } = message
            const texts = Object.entries(headers).map(([name, text]) => [name, String(text)])
            received.push({
              ...{ partition, offset: Number(offset), timestamp: Number(timestamp) },
              ...{ key: key?.toString() ?? null, value: value?.toString() ?? null },
              headers: Object.fromEntries(texts),
            })
            if (received.length === count) resolve()
          },
        })
        // Possible as soon as run() was called, and before the first fetch.
        for (const { partition, offset } of offsets) consumer.seek({ topic, partition, offset })
        started.catch(reject)
      })
    } finally {
      await consumer.disconnect()
    }
    return received.slice(0, count)
  },

  memberCommand: (...place) => [process.execPath, NODE_MEMBER, 'kafkajs', ...place],

  countPartitions: (broker, topic) =>
    withAdmin(broker, async kafka => {
      if (!(await kafka.listTopics()).includes(topic)) return 0
      const { topics } = await kafka.fetchTopicMetadata({ topics: [topic] })
      return topics[0].partitions.length
    }),
}

/** Where a consumer has to begin; nothing if it finds the place by itself. */
async function offsetsOf(
  broker: string,
  topic: string,
  start: Start,
): Promise<{ partition: number; offset: string }[]> {
  if (typeof start === 'string') return []
  return await withAdmin(broker, async kafka => {
    if ('time' in start) return await kafka.fetchTopicOffsetsByTimestamp(topic, start.time)
    const partitions = await kafka.fetchTopicOffsets(topic)
    return partitions.map(({ partition }) => ({ partition, offset: String(start.offset) }))
  })
}

/** Commits after each message, and then says so. @returns leaves the group */
export async function joinByKafkajs(
  broker: string,
  topic: string,
  group: string,
): Promise<() => Promise<void>> {
  const consumer = connect(broker).consumer({
    groupId: group,
    maxWaitTimeInMs: FETCH_WAIT_MS,
    sessionTimeout: GROUP_TIMES.session,
    heartbeatInterval: GROUP_TIMES.heartbeat,
    rebalanceTimeout: GROUP_TIMES.rebalance,
  })
  consumer.on(consumer.events.GROUP_JOIN, ({ payload: { memberAssignment } }) => {
    const partitions = memberAssignment[topic] ?? []
    console.log(`assigned: ${partitions.map(partition => `${topic} [${partition}]`).join(', ')}`)
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message: { offset, value } }) => {
      console.log(`${partition} ${offset} ${value}`)
      const next = String(Number(offset) + 1)
      await consumer.commitOffsets([{ topic, partition, offset: next }])
      console.log(`committed ${partition} ${offset}`)
    },
  })
  return () => consumer.disconnect()
}

/** Sends the first value to partition 0, the next one to partition 1, and so on in a circle. */
export async function produceEvenly(
  broker: string,
  topic: string,
  partitions: number,
  values: readonly string[],
): Promise<void> {
  const producer = connect(broker).producer()
  await producer.connect()
  const messages = values.map((value, i) => ({ value, partition: i % partitions }))
  await producer.send({ topic, messages })
  await producer.disconnect()
}

/** Waits until a group has committed so many messages of a topic, from its beginning on. */
export async function waitForCommits(
  broker: string,
  topic: string,
  group: string,
  messages: number,
): Promise<void> {
  await withAdmin(broker, async kafka => {
    for (let committed = 0; committed !== messages; await sleep(20)) {
      const [{ partitions }] = await kafka.fetchOffsets({ groupId: group, topics: [topic] })
      committed = partitions.reduce((sum, { offset }) => sum + Math.max(0, Number(offset)), 0)
    }
  })
}
