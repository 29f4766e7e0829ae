/** The calls for transactions of both clients for Node. client.ts describes them. */
import { Consumer, type Message, Producer } from '@platformatic/kafka'
import type { Transaction as KafkajsTransaction } from 'kafkajs'
import type { Client, Step, Transactions } from './client.ts'
import { connect, kafkajsClient } from './kafkajs-client.ts'
import { optionsOf, platformaticClient } from './platformatic-client.ts'

interface Transaction {
  send(topic: string, value: string): Promise<unknown>
  commit(): Promise<void>
  abort(): Promise<void>
}

/** A producer that has its transactional id. */
interface Transactional<T> extends AsyncDisposable {
  begin(): Promise<Transaction & { readonly own: T }>
}

function transactBy(
  open: (broker: string, id: string) => Promise<Transactional<unknown>>,
): Transactions['transact'] {
  return async (broker: string, topic: string, steps: readonly Step[]) => {
    const producers: Record<string, Transactional<unknown>> = {}
    const ongoing: Record<string, Transaction> = {}
    try {
      for (const [name, action, text = ''] of steps) {
        if (action === 'init') producers[name] = await open(broker, text)
        else if (action === 'begin') ongoing[name] = await producers[name].begin()
        else if (action === 'send') await ongoing[name].send(topic, text)
        else await ongoing[name][action]()
      }
      return ''
    } catch (error) {
      return textOf(error)
    } finally {
      for (const producer of Object.values(producers)) await producer[Symbol.asyncDispose]()
    }
  }
}

/** @platformatic/kafka has the cause of a failure inside its error. */
function textOf(error: unknown): string {
  const causes = error instanceof AggregateError ? error.errors.map(textOf) : []
  return [String(error), ...causes].join(' ')
}

async function openKafkajs(
  broker: string,
  transactionalId: string,
): Promise<Transactional<KafkajsTransaction>> {
  const options = { transactionalId, idempotent: true, maxInFlightRequests: 1 }
  const producer = connect(broker).producer(options)
  await producer.connect()
  return {
    async begin() {
      const own = await producer.transaction()
      const send = (topic: string, value: string) => own.send({ topic, messages: [{ value }] })
      return { own, send, commit: () => own.commit(), abort: () => own.abort() }
    },
    [Symbol.asyncDispose]: () => producer.disconnect(),
  }
}

type PlatformaticTransaction = Awaited<ReturnType<Producer['beginTransaction']>>

async function openPlatformatic(
  broker: string,
  transactionalId: string,
): Promise<Transactional<PlatformaticTransaction>> {
  // By default this client claims to be producer 0, and is fenced if the transactional id is in use.
  const isNew = { producerId: -1n, producerEpoch: -1 }
  const options = { ...optionsOf(broker), ...isNew, idempotent: true, transactionalId }
  const producer = new Producer(options)
  return {
    async begin() {
      const own = await producer.beginTransaction()
      const send = (topic: string, value: string) =>
        own.send({ messages: [{ topic, value: Buffer.from(value) }] })
      return { own, send, commit: () => own.commit(), abort: () => own.abort() }
    },
    [Symbol.asyncDispose]: () => producer.close(),
  }
}

export const KAFKAJS: Client & { readonly transactions: Transactions } = {
  ...kafkajsClient,
  transactions: {
    transact: transactBy(openKafkajs),
    async copy(broker, from, to, commits) {
      const [{ partition, offset, value }] = await kafkajsClient.consume(broker, from, 1)
      await using producer = await openKafkajs(broker, to)
      const transaction = await producer.begin()
      await transaction.send(to, `${value}`)
      const topics = [{ topic: from, partitions: [{ partition, offset: `${offset + 1}` }] }]
      await transaction.own.sendOffsets({ consumerGroupId: from, topics })
      await (commits ? transaction.commit() : transaction.abort())
    },
  },
}

export const PLATFORMATIC: Client = {
  ...platformaticClient,
  transactions: {
    transact: transactBy(openPlatformatic),
    async copy(broker, from, to, commits) {
      const consumer = new Consumer({ ...optionsOf(broker), groupId: from, autocommit: false })
      try {
        const stream = await consumer.consume({ topics: [from], mode: 'earliest', maxWaitTime: 50 })
        const message = await new Promise<Message>((resolve, reject) => {
          stream.on('data', resolve).on('error', reject)
        })
        await using producer = await openPlatformatic(broker, to)
        const transaction = await producer.begin()
        await transaction.send(to, `${message.value}`)
        await transaction.own.addConsumer(consumer)
        await transaction.own.addOffset(message)
        await (commits ? transaction.commit() : transaction.abort())
      } finally {
        await consumer.close(true)
      }
    },
  },
}
