/** Goal: every client that has calls for administration can manage topics. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../../src/index.ts'
import type { Client } from '../client.ts'
import { skipOf } from '../clients.ts'

const CONFIG = 'retention.ms'

export function testTopics(client: Client): void {
  const { admin, name } = client
  if (admin === undefined) return
  test(`${name} manages topics`, { skip: skipOf(client), timeout: 120_000 }, async () => {
    // Else a client that asks for a topic may create it.
    await using broker = await Broker.start({ autoCreateTopics: false })
    const { address } = broker
    const checkPartitions = async (expected: number): Promise<void> => {
      assert.equal(await client.countPartitions(address, 'topic'), expected)
    }
    await admin.createTopic(address, 'topic', 2, { [CONFIG]: '100000' })
    await checkPartitions(2)
    assert.equal(await admin.getConfig(address, 'topic', CONFIG), '100000')
    await admin.setConfig(address, 'topic', CONFIG, '200000')
    assert.equal(await admin.getConfig(address, 'topic', CONFIG), '200000')
    await admin.enlargeTopic(address, 'topic', 5)
    await checkPartitions(5)

    const message = { key: 'key', value: 'old', headers: {} }
    await client.produce(address, 'topic', [message])
    await admin.deleteTopic(address, 'topic')
    await checkPartitions(0)
    await admin.createTopic(address, 'topic', 1)
    await checkPartitions(1)
    assert.notEqual(await admin.getConfig(address, 'topic', CONFIG), '200000')
    await client.produce(address, 'topic', [{ ...message, value: 'new' }])
    const [{ offset, value }] = await client.consume(address, 'topic', 1)
    assert.deepEqual([offset, value], [0, 'new'])
  })
}
