/**
 * Times a start, with or without topics, and advanceTime(). Its arguments are the number of topics,
 * the number of brokers that warm the process up before, and the topics' cleanup.policy.
 */
import type { BrokerOptions } from '../../src/index.ts'
import { Broker } from '../brokers/measured-broker.ts'

export interface TimedCalls {
  readonly startMs: number
  readonly advanceMs: number
  /** The records of all topics, before and after advanceTime(). */
  readonly recordsBefore: number
  readonly recordsAfter: number
}

const [topicCount, warmUps, policy]: [number, number, string] = JSON.parse(process.argv[2])
const names = Array.from({ length: topicCount }, (_, i) => `topic-${i}`)
const records = Array.from({ length: 100 }, (_, i) => ({
  key: `${i % 50}`,
  value: 'x'.repeat(100),
}))
const configs = { 'retention.ms': 60_000, 'cleanup.policy': policy }
const topic = { partitions: 3, configs, records }
const options: BrokerOptions = { topics: Object.fromEntries(names.map(name => [name, topic])) }

async function timeCalls(): Promise<TimedCalls> {
  const startedAt = performance.now()
  await using broker = await Broker.start(options)
  const startMs = performance.now() - startedAt
  const count = async (): Promise<number> =>
    (await Promise.all(names.map(name => broker.records(name)))).flat().length
  const recordsBefore = await count()
  const advancedAt = performance.now()
  await broker.advanceTime(policy === 'compact' ? 0 : 61_000)
  const advanceMs = performance.now() - advancedAt
  return { startMs, advanceMs, recordsBefore, recordsAfter: await count() }
}

for (let i = 0; i < warmUps; i++) await timeCalls()
const answer = await timeCalls()
process.send?.(answer)
