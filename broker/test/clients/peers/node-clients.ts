/** The producers and consumers of rolling-restart.test.ts, each as an application would write it. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type * as Platformatic from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { PEERS } from '../../peers.ts'

process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1'

export const TOPIC = 'orders'

/** The current release, which needs a newer Node than the one in package.json. */
const platformatic = (): typeof Platformatic =>
  createRequire(join(PEERS, 'clients/node/'))('@platformatic/kafka')

export const kafkaOf = (brokers: string[]): kafkajs.Kafka =>
  new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING })

export interface Sender extends AsyncDisposable {
  send(messages: { key: string; value: string }[]): Promise<unknown>
}

async function kafkajsSender(brokers: string[]): Promise<Sender> {
  const producer = kafkaOf(brokers).producer()
  await producer.connect()
  return {
    send: messages => producer.send({ topic: TOPIC, messages }),
    [Symbol.asyncDispose]: () => producer.disconnect(),
  }
}

export const SENDERS: Record<string, (brokers: string[]) => Promise<Sender>> = {
  kafkajs: kafkajsSender,
  async 'kafkajs with one key in a send'(brokers) {
    const sender = await kafkajsSender(brokers)
    return { ...sender, send: messages => Promise.all(messages.map(one => sender.send([one]))) }
  },
  async '@platformatic/kafka'(bootstrapBrokers) {
    const { Producer, stringSerializers: serializers } = platformatic()
    const producer = new Producer({ clientId: 'sender', bootstrapBrokers, serializers })
    return {
      // The default is acks=1, with which Apache Kafka loses records. The constructor's is ignored.
      send: all =>
        producer.send({ acks: -1, messages: all.map(one => ({ topic: TOPIC, ...one })) }),
      [Symbol.asyncDispose]: () => producer.close(),
    }
  },
}

function causesOf(error: Error & { errors?: Error[]; apiId?: string }): string {
  const causes = error.errors?.map(causesOf).join(', ')
  return error.apiId ?? (causes ? `${error.message} (${causes})` : error.message)
}

/** A consumer of @platformatic/kafka that starts again at its committed offsets after an error. */
export class RestartedConsumer implements AsyncDisposable {
  readonly values = new Set<string>()
  readonly errors: string[] = []
  readonly #running: Promise<void>
  #stream: { close(): Promise<void> } | undefined
  #isOver = false

  constructor(brokers: string[]) {
    this.#running = this.#run(brokers)
  }

  async #run(bootstrapBrokers: string[]): Promise<void> {
    const { Consumer, stringDeserializers: deserializers } = platformatic()
    const group = { clientId: 'reader', groupId: 'readers', sessionTimeout: 10_000 }
    for (; !this.#isOver; await sleep(100)) {
      const consumer = new Consumer({ ...group, bootstrapBrokers, deserializers })
      try {
        const start = { mode: 'committed', fallbackMode: 'earliest' } as const
        const stream = await consumer.consume({ topics: [TOPIC], maxWaitTime: 500, ...start })
        this.#stream = stream
        if (!this.#isOver) for await (const { value } of stream) this.values.add(value)
      } catch (error) {
        this.errors.push(causesOf(error as Error))
      }
      await Promise.allSettled([consumer.close(true)])
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    await this.#stream?.close()
    await this.#running
  }
}
