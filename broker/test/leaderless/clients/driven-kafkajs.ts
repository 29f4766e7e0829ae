/**
 * The producer of kafkajs, for driver.ts. With `--repeats`, it follows the manual's advice for an
 * overload, and repeats a send that has got one of its final errors.
 */
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import kafkajs, { type Producer, type ProducerRecord, type RecordMetadata } from 'kafkajs'

/** UNKNOWN is the name that kafkajs has for UNKNOWN_SERVER_ERROR. */
const REPEATED_ERRORS = process.argv.includes('--repeats') ? ['POLICY_VIOLATION', 'UNKNOWN'] : []
const ATTEMPTS_MAX = 10
const PAUSE_MS = 1000

interface Driven {
  readonly producer: Producer
  queue: { partition: number; value: string }[]
  isSending?: boolean
}

const producers: Record<string, Driven> = {}

async function send(producer: Producer, record: ProducerRecord): Promise<RecordMetadata[]> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await producer.send(record)
    } catch (error) {
      const { type } = error as kafkajs.KafkaJSProtocolError
      if (attempt === ATTEMPTS_MAX || !REPEATED_ERRORS.includes(type)) throw error
      console.error(`a send is repeated after ${type}`)
      await sleep(PAUSE_MS)
    }
  }
}

/** kafkajs keeps its sequences right only with one request at a time, for one partition. */
async function drain(id: string, topic: string, driven: Driven): Promise<void> {
  driven.isSending = true
  while (driven.queue.length > 0) {
    const [{ partition }] = driven.queue
    const messages = driven.queue.filter(message => message.partition === partition)
    driven.queue = driven.queue.filter(message => message.partition !== partition)
    const lines = await send(driven.producer, { topic, messages }).then(
      ([{ baseOffset }]) => messages.map(({ value }, i) => `ok ${value} ${Number(baseOffset) + i}`),
      error => messages.map(({ value }) => `fail ${value} ${error}`),
    )
    for (const line of lines) console.log(id, line)
  }
  driven.isSending = false
}

for await (const line of createInterface(process.stdin)) {
  const [id, verb, ...words] = line.split(' ')
  if (verb === 'open') {
    const retry = { retries: 1000, initialRetryTime: 100, maxRetryTime: 500 }
    // A reconnect uses the client's retries, and the default of five may end before a restart has.
    const kafka = new kafkajs.Kafka({ brokers: words[0].split(','), logLevel: 0, retry })
    const producer = kafka.producer({ idempotent: true, metadataMaxAge: 300, retry })
    producers[id] = { producer, queue: [] }
    void producer.connect().then(() => console.log(id, 'ready'))
  } else if (verb === 'send') {
    producers[id].queue.push({ partition: Number(words[1]), value: words[2] })
    if (!producers[id].isSending) void drain(id, words[0], producers[id])
  } else void producers[id].producer.disconnect()
}
process.exit()
