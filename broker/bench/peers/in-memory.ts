/**
 * The workloads beside kfake: what a test pays for a broker in memory, with kafkajs as its client.
 *
 * - start: from the start of the broker's process until it answers. A program in Node can call
 *   `Broker.start()` instead, which the suite `broker` measures.
 * - sends: a test that connects, awaits 100 sends to a new topic, and disconnects. The broker is
 *   new, or it has served 30 such tests. The client is warm in both.
 */
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import type { Answers } from '../../../bench/harness/answers.ts'
import { callInFlight } from '../../../bench/harness/in-flight.ts'
import type { Case, Round } from '../../../bench/harness/measure.ts'
import type { Run } from '../../../bench/harness/suite.ts'
import { countMessages, metadataOf } from '../../test/support/wire-client.ts'
import { BrokerProcess } from '../brokers/broker-process.ts'
import { findPeer, PeerProcess, type Served } from './peer-process.ts'

const SENDS = 100
const WARM_UP_TESTS = 30
const VALUE = 'x'.repeat(100)

interface Contender {
  /** Absent: this project's broker. */
  readonly store?: string
  start(): Promise<Served>
}

export async function measureInMemory(run: Run): Promise<void> {
  const contenders: Contender[] = [{ start: () => BrokerProcess.start(run, { bucket: 'default' }) }]
  if (findPeer(run, 'kfake', 'one broker')) {
    contenders.push({
      store: 'kfake',
      start: () => PeerProcess.start('kfake', port => [`${port}`]),
    })
  }
  if (run.wants('start')) await run.measure(...contenders.map(startCase))
  if (!run.wants('sends')) return
  const warmUps = run.isSmall ? 1 : WARM_UP_TESTS
  // The warm broker comes first: its tests warm the client too.
  await run.measure(...contenders.map(one => sendsCase(one, 'a warm broker', warmUps)))
  await run.measure(...contenders.map(one => sendsCase(one, 'a new broker', 0)))
}

function startCase({ store, start }: Contender): Case {
  const run = async (answers: Answers): Promise<Round> => {
    await using broker = await start()
    const { brokers } = await metadataOf(broker.address)
    const elapsedMs = performance.now() - broker.startedAt
    answers.expect(brokers.length, 1)
    const { residentBytes } = await broker.status()
    return { operations: 1, elapsedMs, details: { 'resident MB': residentBytes / 1e6 } }
  }
  return { workload: 'start', store, variant: 'a process', unit: 'starts', run }
}

function sendsCase({ store, start }: Contender, variant: string, warmUps: number): Case {
  const run = async (answers: Answers): Promise<Round> => {
    await using broker = await start()
    for (let i = 0; i < warmUps; i++) await test(broker.address, `warm-up-${i}`)
    const round = await test(broker.address, 'measured')
    answers.expect(await countMessages(broker.address, 'measured'), SENDS)
    return round
  }
  return { workload: 'sends', store, variant, unit: 'tests', run }
}

async function test(address: string, topic: string): Promise<Round> {
  const startedAt = performance.now()
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  const send = (): Promise<unknown> => producer.send({ topic, messages: [{ value: VALUE }] })
  const { latenciesMs } = await callInFlight(SENDS, 1, send)
  await producer.disconnect()
  return { operations: 1, elapsedMs: performance.now() - startedAt, latenciesMs }
}
