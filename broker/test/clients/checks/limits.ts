/** Goal: every client gets the largest message that a topic allows, and 1000 partitions at once. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { Broker } from '../../../src/index.ts'
import type { Client } from '../client.ts'
import { skipOf } from '../clients.ts'
import { kafkajsClient, produceEvenly } from '../kafkajs-client.ts'
import { countFetched } from '../platformatic-client.ts'

const VALUE_BYTES = 50_000
/** The header of a batch has 61 bytes, and a record 11 besides a value of that size. */
const BATCH_BYTES = VALUE_BYTES + 61 + 11
const PARTITIONS = 1000

export function testLargestMessage(client: Client): void {
  const options = { skip: skipOf(client), timeout: 60_000 }
  test(`${client.name}: a message of max.message.bytes, and a longer one`, options, async () => {
    await using broker = await Broker.start()
    const { address } = broker
    const configs = { 'max.message.bytes': String(BATCH_BYTES) }
    await kafkajsClient.admin.createTopic(address, 'topic', 1, configs)
    const message = { key: null, value: 'x'.repeat(VALUE_BYTES), headers: {} }
    await client.produce(address, 'topic', [message])
    const longer = { ...message, value: `${message.value}x` }
    await assert.rejects(client.produce(address, 'topic', [longer]), error =>
      /too[_ ]?large/i.test(inspect(error, { depth: 10 })),
    )
    const [{ value }] = await client.consume(address, 'topic', 1)
    assert.equal(value, message.value)
  })
}

export function testManyPartitions(clients: readonly Client[]): void {
  test(`${PARTITIONS} partitions in one fetch`, { timeout: 120_000 }, async t => {
    await using broker = await Broker.start()
    const { address } = broker
    await kafkajsClient.admin.createTopic(address, 'topic', PARTITIONS)
    const values = Array.from({ length: PARTITIONS }, (_, i) => `${i}`)
    await produceEvenly(address, 'topic', PARTITIONS, values)
    assert.equal(await countFetched(address, 'topic'), PARTITIONS)
    for (const client of clients) {
      await t.test(client.name, { skip: skipOf(client) }, async () => {
        assert.equal(await client.countPartitions(address, 'topic'), PARTITIONS)
        const received = await client.consume(address, 'topic', PARTITIONS)
        const found = new Map(received.map(({ partition, value }) => [partition, value]))
        assert.deepEqual(
          values.map((_, partition) => found.get(partition)),
          values,
        )
      })
    }
  })
}
