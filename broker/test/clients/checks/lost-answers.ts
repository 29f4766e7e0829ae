/**
 * Goal: an idempotent producer whose answers get lost loses, repeats and swaps nothing.
 * Method: a proxy lets the requests pass, and cuts the connection instead of every third answer.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freePorts } from '../../../../test/support/free-ports.ts'
import { Broker } from '../../../src/index.ts'
import type { Client, Message } from '../client.ts'
import { skipOf } from '../clients.ts'
import { kafkajsClient } from '../kafkajs-client.ts'
import { LossyProxy } from '../lossy-proxy.ts'

const COUNT = 20

function messageOf(value: string): Message {
  return { key: null, value, headers: {} }
}

export function testLostAnswers(client: Client): void {
  const options = { skip: skipOf(client), timeout: 60_000 }
  test(`${client.name} sends again what was not answered`, options, async () => {
    const [port] = await freePorts(1)
    await using proxy = await LossyProxy.open(port)
    const advertise = { host: '127.0.0.1', port: proxy.port }
    await using broker = await Broker.start({ listen: { port }, advertise })
    const { address } = broker
    await kafkajsClient.admin.createTopic(address, 'topic', 1)

    const values = Array.from({ length: COUNT }, (_, i) => `${i}`)
    await client.produce(address, 'topic', values.map(messageOf), { isIdempotent: true })
    assert.ok(proxy.losses > 0)
    // Shows that nothing is between it and the others.
    await kafkajsClient.produce(address, 'topic', [messageOf('end')])
    const received = await kafkajsClient.consume(address, 'topic', COUNT + 1)
    assert.deepEqual(
      received.map(({ value }) => value),
      [...values, 'end'],
    )
  })
}
