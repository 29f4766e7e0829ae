/** kafkajs in a chaos run. programs.ts says what it does. */
import { createRequire } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs, { type Consumer, type EachBatchPayload, type Producer } from 'kafkajs'
import { type HistoryEvent, now, type ReadRecord } from '../history/events.ts'
import type { ProgramSettings } from './programs.ts'

const settings = JSON.parse(process.argv[2]) as ProgramSettings
const { name, topic, group } = settings
const kafka = new kafkajs.Kafka({
  brokers: [...settings.brokers],
  requestTimeout: 10_000,
  retry: { initialRetryTime: 100, maxRetryTime: 1_000, retries: 15 },
  logLevel: kafkajs.logLevel.WARN,
  logCreator: () => entry => log(`${entry.log.message} ${entry.log.error ?? ''}`),
})
const ending = new AbortController()
process.stdin.on('end', () => ending.abort()).resume()
// After a lost connection kafkajs rejects promises that nobody can wait for.
process.on('unhandledRejection', log)
endFetchersOfStoppedConsumers()

/**
 * When a consumer stops while the list of brokers changes, kafkajs 2.2.4 starts new fetchers after
 * the stop. They loop without waiting, and block the whole process. An error ends them.
 */
function endFetchersOfStoppedConsumers(): void {
  const { prototype } = createRequire(import.meta.url)('kafkajs/src/consumer/runner.js')
  const { fetch } = prototype
  prototype.fetch = function (nodeId: string) {
    return this.running ? fetch.call(this, nodeId) : Promise.reject(new Error('it has stopped'))
  }
}

function log(what: unknown): undefined {
  process.stderr.write(`${now().toFixed()} ${what}\n`)
  return undefined
}

function tell(event: HistoryEvent): void {
  process.stdout.write(`${JSON.stringify(event)}\n`)
}

const below = (limit: number): number => Math.floor(Math.random() * limit)

/** One send at a time, to one partition: kafkajs repeats any other with wrong sequences. */
async function produce(mode: 'idempotent' | 'retrying'): Promise<void> {
  const client = `${name} ${mode}`
  let producer: Producer | undefined
  for (let sequence = 0; !ending.signal.aborted; await sleep(settings.sendIntervalMs)) {
    const partition = below(settings.partitions)
    const values = Array.from({ length: 1 + below(4) }, (_, i) => `${client} ${sequence + i}`)
    const start = now()
    let baseOffset: string | undefined
    try {
      producer ??= await newProducer(mode === 'idempotent')
      const messages = values.map(value => ({ partition, value }))
      baseOffset = (await producer.send({ topic, messages }))[0].baseOffset
    } catch (error) {
      log(error)
      // It would give the sequences of this batch to the next, though the batch may be written.
      await producer?.disconnect().catch(log)
      producer = undefined
    }
    for (const [i, value] of values.entries()) {
      const send = { client, mode, partition, sequence: sequence++, value, start, end: now() }
      if (baseOffset === undefined) tell({ type: 'send', ...send, outcome: 'unknown' })
      else tell({ type: 'send', ...send, outcome: 'done', offset: Number(baseOffset) + i })
    }
  }
  await producer?.disconnect().catch(log)
}

async function newProducer(idempotent: boolean): Promise<Producer> {
  const createPartitioner = kafkajs.Partitioners.DefaultPartitioner
  const producer = kafka.producer({ idempotent, createPartitioner, allowAutoTopicCreation: false })
  try {
    await producer.connect()
    return producer
  } catch (error) {
    await producer.disconnect().catch(log)
    throw error
  }
}

/** Commits that have not ended yet. */
const commits = new Set<Promise<void>>()

async function commit(
  consumer: Consumer,
  client: string,
  partition: number,
  offset: number,
): Promise<void> {
  const start = now()
  // A consumer that is stopping resolves the call and commits nothing. Only the event is proof.
  let outcome: 'done' | 'unknown' = 'unknown'
  const stopListening = consumer.on(consumer.events.COMMIT_OFFSETS, ({ payload }) => {
    const isMeant = (one: { partition: number; offset: string }): boolean =>
      Number(one.partition) === partition && Number(one.offset) === offset
    if (payload.topics.some(({ partitions }) => partitions.some(isMeant))) outcome = 'done'
  })
  try {
    await consumer.commitOffsets([{ topic, partition, offset: String(offset) }])
  } catch (error) {
    log(error)
  }
  stopListening()
  tell({ type: 'commit', client, group, partition, offset, outcome, start, end: now() })
}

/** One life of a member, which a crash ends early. */
async function consume(client: string): Promise<void> {
  const consumer = kafka.consumer({
    ...{ groupId: group, sessionTimeout: 6_000, heartbeatInterval: 1_000, rebalanceTimeout: 8_000 },
    ...{ maxWaitTimeInMs: 1_000, allowAutoTopicCreation: false },
    retry: { initialRetryTime: 100, maxRetryTime: 1_000, restartOnFailure: async () => false },
  })
  let hasCrashed = false
  consumer.on(consumer.events.CRASH, () => {
    hasCrashed = true
  })
  let commitAt = 0
  const eachBatch = async ({ batch: { partition, messages } }: EachBatchPayload): Promise<void> => {
    const records = messages.map(({ offset, value }): ReadRecord => [Number(offset), `${value}`])
    // mayJump: it hands out the answers of fetches from before a rebalance or a change of leaders.
    const poll = { client, group, partition, records, mayJump: true, start: now(), end: now() }
    tell({ type: 'poll', ...poll })
    if (now() < commitAt) return
    commitAt = now() + settings.commitIntervalMs
    const committing = commit(consumer, client, partition, records[records.length - 1][0] + 1)
    commits.add(committing)
    await committing
    commits.delete(committing)
  }
  try {
    await consumer.connect()
    await consumer.subscribe({ topics: [topic], fromBeginning: true })
    await consumer.run({ autoCommit: false, eachBatch })
    const leaveAt = now() + settings.memberLifeMs * (1 + Math.random())
    while (!ending.signal.aborted && !hasCrashed && now() < leaveAt) await sleep(200)
  } catch (error) {
    log(error)
  }
  await consumer.disconnect().catch(log)
}

async function beMember(number: number): Promise<void> {
  for (let life = 1; !ending.signal.aborted; life++) {
    await consume(`${name} member ${number}.${life}`)
    await sleep(200)
  }
}

await Promise.all([produce('idempotent'), produce('retrying'), beMember(1), beMember(2)])
await Promise.all(commits)
// Crashed consumers leave timers and sockets behind.
process.stdout.write('', () => process.exit(0))
