/**
 * The workload `killed`: how long a producer waits when one of three brokers is killed.
 *
 * One idempotent producer writes to six partitions, 10 ms after each answer. After an error it
 * waits 100 ms, as Java's client does at first. The figure is the longest time between two
 * acknowledgements of a partition.
 *
 * The killed broker is our controller, the worst case, and no active controller of Kafka, its best.
 * Ours see the connection close and elect at once; after a power cut they would wait for one or two
 * election timeouts. Kafka waits for `broker.session.timeout.ms`, 9 s by default.
 */

import type { Answers } from '../../../bench/harness/answers.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { sum } from '../../../bench/harness/statistics.ts'
import { ApacheKafka, STOCK_JVM } from '../../test/kafka/apache-kafka.ts'
import { countMessages, metadataOf } from '../../test/support/wire-client.ts'
import { newProducerId } from '../../test/support/wire-records.ts'
import { BROKERS, createSpreadTopic, ProcessCluster } from '../brokers/process-cluster.ts'
import { AS_IT_COMES, KAFKA } from '../brokers/subjects.ts'
import { SteadyProducer } from '../clients/steady-producer.ts'
import type { BenchContext, Variant } from '../context.ts'

const TOPIC = 'measured'
const PARTITIONS = 6
const VARIANT = 'one of three brokers'

interface Failing extends AsyncDisposable {
  /** A broker that stays. */
  readonly address: string
  /** Ends another one. Resolves when its process has gone. */
  endBroker(): Promise<void>
}

export function killed(context: BenchContext): Variant[] {
  const own = caseOf(context, VARIANT, () => ownCluster(context))
  if (context.kafka === undefined) return [own]
  const peer = caseOf(context, `${VARIANT}, ${AS_IT_COMES}`, () => kafkaCluster(context))
  return [own, { ...peer, store: KAFKA }]
}

/** The controller ends, which is the worst case: it leads the shard with the topics too. */
async function ownCluster(context: BenchContext): Promise<Failing> {
  const cluster = await ProcessCluster.start(context)
  await createSpreadTopic(cluster.address, TOPIC, PARTITIONS)
  const { controllerId } = await metadataOf(cluster.address)
  return {
    address: cluster.brokers[controllerId % BROKERS].address,
    endBroker: () => cluster.brokers[controllerId - 1].kill(),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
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
    async [Symbol.asyncDispose]() {
      await Promise.all(nodes.map(node => node.close()))
    },
  }
}

function caseOf({ isSmall }: BenchContext, variant: string, open: () => Promise<Failing>): Variant {
  const run = async (answers: Answers): Promise<Round> => {
    await using cluster = await open()
    return await measurePause(cluster, isSmall ? 2 : 30, answers)
  }
  return { variant, unit: 'pauses', run }
}

/** @param messages that each partition gets before the broker ends, and when it has gone */
async function measurePause(
  { address, endBroker }: Failing,
  messages: number,
  answers: Answers,
): Promise<Round> {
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

  const sent = sum(producers.map(producer => producer.sent))
  answers.expect(await countMessages(address, TOPIC), sent)
  const elapsedMs = Math.max(...producers.map(({ pauseMs }) => pauseMs))
  return { operations: 1, elapsedMs }
}
