/**
 * The workloads `killed` and `stopped`: how long a producer waits when one of three brokers ends.
 *
 * One idempotent producer writes to six partitions, 10 ms after each answer. After an error it
 * waits 100 ms, as Java's client does at first. The figure is the longest time between two
 * acknowledgements of a partition.
 *
 * The killed broker is our controller, the worst case, and no active controller of Kafka, its best.
 * Ours see the connection close and elect at once; after a power cut they would wait for one or two
 * election timeouts. Kafka waits for `broker.session.timeout.ms`, 9 s by default.
 */
import { Answers } from '../../bench/answers.ts'
import type { Round } from '../../bench/measure.ts'
import { ApacheKafka, STOCK_JVM } from '../test/kafka/apache-kafka.ts'
import { countMessages, metadataOf } from '../test/support/wire-client.ts'
import { newProducerId } from '../test/support/wire-records.ts'
import { BROKERS, createSpreadTopic, ProcessCluster } from './process-cluster.ts'
import { SteadyProducer } from './steady-producer.ts'
import { AS_IT_COMES, KAFKA } from './subjects.ts'
import type { BenchContext, Variant } from './workloads.ts'

const TOPIC = 'measured'
const PARTITIONS = 6
const VARIANT = 'one of three brokers'

interface Failing {
  /** A broker that stays. */
  readonly address: string
  /** Ends another one. Resolves when its process has gone. */
  endBroker(): Promise<void>
  close(): Promise<void>
}

export function killed(context: BenchContext): Variant[] {
  const own = caseOf(context, VARIANT, () => ownCluster(context, 'kill'))
  if (context.kafka === undefined) return [own]
  const peer = caseOf(context, `${VARIANT}, ${AS_IT_COMES}`, () => kafkaCluster(context))
  return [own, { ...peer, store: KAFKA }]
}

export function stopped(context: BenchContext): Variant[] {
  return [caseOf(context, VARIANT, () => ownCluster(context, 'close'))]
}

/** The controller ends, which is the worst case: it leads the shard with the topics too. */
async function ownCluster(context: BenchContext, end: 'kill' | 'close'): Promise<Failing> {
  const cluster = await ProcessCluster.start(context)
  await cluster.newTopic(TOPIC, PARTITIONS)
  const { controllerId } = await metadataOf(cluster.address)
  return {
    address: cluster.brokers[controllerId % BROKERS].address,
    endBroker: () => cluster.brokers[controllerId - 1][end](),
    close: () => cluster.close(),
  }
}

/** The active controller stays, which is Kafka's best case: no new one has to be elected first. */
async function kafkaCluster({ directory }: BenchContext): Promise<Failing> {
  const nodes = await ApacheKafka.startCluster(BROKERS, { jvm: STOCK_JVM, folder: directory })
  await createSpreadTopic(nodes[0].address, TOPIC, PARTITIONS)
  const controllerId = await nodes[0].activeController()
  return {
    address: nodes[controllerId - 1].address,
    endBroker: () => nodes[controllerId % BROKERS].close(),
    async close() {
      await Promise.all(nodes.map(node => node.close()))
    },
  }
}

function caseOf({ isSmall }: BenchContext, variant: string, open: () => Promise<Failing>): Variant {
  const run = async (): Promise<Round> => {
    const cluster = await open()
    try {
      return await measurePause(cluster, isSmall ? 2 : 30)
    } finally {
      await cluster.close()
    }
  }
  return { variant, unit: 'pauses', run }
}

/** @param messages that each partition gets before the broker ends, and when it has gone */
async function measurePause({ address, endBroker }: Failing, messages: number): Promise<Round> {
  const answers = new Answers()
  const target = { address, topic: TOPIC, producerId: await newProducerId(address) }
  const producers = Array.from(
    { length: PARTITIONS },
    (_, partition) => new SteadyProducer({ ...target, partition }, answers),
  )
  await Promise.all(producers.map(one => one.sendUntil(() => one.sent >= messages)))
  for (const producer of producers) producer.pauseMs = 0

  let goals: number[] | undefined
  const isDone = (): boolean => goals?.every((goal, i) => producers[i].sent >= goal) ?? false
  const end = async (): Promise<void> => {
    await endBroker()
    goals = producers.map(({ sent }) => sent + messages)
  }
  await Promise.all([...producers.map(producer => producer.sendUntil(isDone)), end()])
  for (const producer of producers) producer.close()

  const sent = producers.reduce((sum, producer) => sum + producer.sent, 0)
  answers.expect(await countMessages(address, TOPIC), sent)
  const elapsedMs = Math.max(...producers.map(({ pauseMs }) => pauseMs))
  return { operations: 1, elapsedMs, answers, details: { 'ms of the longest pause': elapsedMs } }
}
