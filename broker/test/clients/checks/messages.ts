/**
 * Goal: what one client produces, another consumes, wherever it begins.
 * Method: the same messages for each pair of clients, once with each codec that both have.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../../src/index.ts'
import type { Client, Message, ReceivedMessage } from '../client.ts'
import { skipOf } from '../clients.ts'
import { kafkajsClient } from '../kafkajs-client.ts'
import { sizeBytesOf } from '../platformatic-client.ts'

const LARGE_VALUE = 'compressible '.repeat(1000)
const HEADERS = { source: 'test', ключ: 'значение', empty: '' }
const MESSAGES: readonly Message[] = [
  { key: 'key', value: 'value', headers: {} },
  { key: 'empty', value: '', headers: {} },
  { key: 'deleted', value: null, headers: {} },
  { key: null, value: 'without a key', headers: HEADERS },
  { key: 'ключ', value: LARGE_VALUE, headers: HEADERS },
]

export type Pair = readonly [producer: Client, consumer: Client]

export function testMessages(pairs: readonly Pair[]): void {
  for (const producer of new Set(pairs.map(([first]) => first))) {
    const consumers = pairs.filter(([first]) => first === producer).map(([, second]) => second)
    const options = { skip: skipOf(producer), timeout: 120_000, concurrency: true }
    test(`clients read what ${producer.name} has produced`, options, async t => {
      await using broker = await Broker.start()
      await Promise.all(
        consumers.map((consumer, i) =>
          t.test(consumer.name, { skip: skipOf(consumer) }, () =>
            checkPair(broker.address, `topic-${i}`, producer, consumer),
          ),
        ),
      )
    })
  }
}

async function checkPair(
  address: string,
  topic: string,
  producer: Client,
  consumer: Client,
): Promise<void> {
  await kafkajsClient.admin.createTopic(address, topic, 1)
  const codecs = producer.codecs.filter(codec => consumer.codecs.includes(codec))
  await producer.produce(address, topic, MESSAGES, { codecs })
  const sizeBytes = await sizeBytesOf(address, topic)
  assert.ok(sizeBytes < 2 * LARGE_VALUE.length, 'only those without a codec are large')

  const sent = codecs.flatMap(() => MESSAGES)
  const last = { key: 'last', value: 'last', headers: {} }
  let produced: Promise<void> | undefined
  const onReady = (): void => {
    produced = producer.produce(address, topic, [last])
  }
  const atEnd = await consumer.consume(address, topic, 1, 'end', onReady)
  await produced
  assert.deepEqual(atEnd.map(contentOf), [last])

  const all = await consumer.consume(address, topic, sent.length + 1)
  assert.deepEqual(all.map(contentOf), [...sent, last])
  const offsets = all.map(({ offset }) => offset)
  assert.deepEqual(offsets, [...offsets.keys()])

  const consumeFrom = (first: number, start: { offset: number } | { time: number }) =>
    consumer.consume(address, topic, all.length - first, start)
  assert.deepEqual(await consumeFrom(2, { offset: 2 }), all.slice(2))
  const { timestamp: time } = all.at(-3) as ReceivedMessage
  const first = all.findIndex(({ timestamp }) => timestamp >= time)
  assert.deepEqual(await consumeFrom(first, { time }), all.slice(first))
}

function contentOf({ key, value, headers }: Message): Message {
  return { key, value, headers }
}
