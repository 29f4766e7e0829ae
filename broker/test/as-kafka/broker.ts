/** One broker for all tests of a file, which need no Kafka: they have the answers that it gives. */
import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { type Configs, newTopic, type Topic } from '../kafka/sequences/common.ts'
import { Wire } from '../kafka/wire.ts'

export let wire: Wire
let broker: Broker
let topics = 0

before(async () => {
  broker = await Broker.start()
  wire = new Wire(broker.address)
})
after(async () => {
  wire[Symbol.dispose]()
  await broker.close()
})

export async function createTopic(configs: Configs = {}): Promise<Topic> {
  const name = `topic-${topics++}`
  const answer = await wire.ask('CreateTopics', 7, { topics: [newTopic(name, 1, configs)] })
  const [{ errorCode, topicId }] = answer.topics
  assert.equal(errorCode, ERROR.NONE)
  return { name, topicId, partitions: 1 }
}

export function codesOf(items: readonly { readonly errorCode: number }[]): number[] {
  return items.map(({ errorCode }) => errorCode)
}
