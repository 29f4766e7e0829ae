/**
 * Goal: a topic obeys what it inherits, DescribeConfigs tells where each value comes from, and the
 * manual tells of every config whether it has an effect.
 * Method: configs are set at each level, over a metastore in memory.
 * @slow
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Kafka, logLevel } from 'kafkajs'
import { Broker } from '../../src/index.ts'
import { PRODUCER_ROWS, producerKey } from '../../src/log/producers/producers.ts'
import { checkOptions } from '../../src/options/broker-options.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { describeConfigs, incrementalAlterConfigs } from '../../src/requests/configs.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { BROKER_CONFIGS } from '../../src/topics/broker-configs.ts'
import { TOPIC_CONFIGS } from '../../src/topics/configs.ts'
import type { Topic } from '../../src/topics/registry.ts'
import { Upkeep } from '../../src/upkeep/upkeep.ts'
import { newBatch } from '../batches.ts'
import { openStorage } from '../log/storage.ts'
import { ask, newContext } from './context.ts'

const DAY = 86_400_000
const [SET, DELETE, APPEND] = [0, 1, 2]
const TOPIC = { resourceType: 2, resourceName: 't' }
const BROKER = { resourceType: 4, resourceName: '1' }
const ALL = { resourceType: 4, resourceName: '' }

function newTopic({ topics }: BrokerContext): Promise<Topic> {
  return topics.create('t', { partitions: 1, replicationFactor: 1, configs: new Map() })
}

async function alter(
  broker: BrokerContext,
  resource: typeof TOPIC,
  name: string,
  value: string | null,
  configOperation = value === null ? DELETE : SET,
): Promise<void> {
  const resources = [{ ...resource, configs: [{ name, value, configOperation }] }]
  const { responses } = await ask(broker, incrementalAlterConfigs, { resources })
  assert.equal(responses[0].errorCode, ERROR.NONE, responses[0].errorMessage ?? '')
}

/** The value and its source, then the synonyms. */
async function describe(
  broker: BrokerContext,
  resource: typeof TOPIC,
  name: string,
): Promise<string[]> {
  const resources = [{ ...resource, configurationKeys: [name] }]
  const { results } = await ask(broker, describeConfigs, { resources, includeSynonyms: true })
  const [{ value, configSource, synonyms }] = results[0].configs
  return [
    `${value} ${configSource}`,
    ...synonyms.map(one => `${one.name}=${one.value} ${one.source}`),
  ]
}

async function runUpkeep(broker: BrokerContext, now: number): Promise<void> {
  const upkeep = new Upkeep(broker, () => now)
  await upkeep.run()
  await upkeep.close()
}

test('a config is that of the topic, the broker, all brokers, the option, or built in', async () => {
  await using storage = await openStorage()
  const options = { topicDefaults: { 'retention.ms': 4 } }
  const broker = await newContext(storage, options)
  await newTopic(broker)
  await alter(broker, TOPIC, 'retention.ms', ' 1 ')
  await alter(broker, BROKER, 'log.retention.ms', '2')
  await alter(broker, ALL, 'log.retention.ms', '3')
  const inherited = ['2 2', '3 3', '4 4', '604800000 5'].map(one => `log.retention.ms=${one}`)
  const all = ['1 1', 'retention.ms=1 1', ...inherited]
  assert.deepEqual(await describe(broker, TOPIC, 'retention.ms'), all)
  assert.deepEqual(await describe(broker, BROKER, 'log.retention.ms'), ['2 2', ...inherited])
  assert.deepEqual(await describe(broker, ALL, 'log.retention.ms'), ['3 3', ...inherited.slice(1)])

  const obeyed = async (): Promise<unknown> => {
    const { retentionMs } = broker.topics.get('t')?.configs ?? {}
    // So it is after a new start.
    assert.equal(
      (await newContext(storage, options)).topics.get('t')?.configs.retentionMs,
      retentionMs,
    )
    return retentionMs
  }
  assert.equal(await obeyed(), 1)
  await alter(broker, TOPIC, 'retention.ms', null)
  assert.equal(await obeyed(), 2)
  await alter(broker, BROKER, 'log.retention.ms', null)
  assert.equal(await obeyed(), 3)
  await alter(broker, ALL, 'log.retention.ms', null)
  assert.equal(await obeyed(), 4)
})

test('retention and the expiry of producers go by the configs of brokers', async () => {
  await using storage = await openStorage()
  const broker = await newContext(storage)
  const log = await broker.logs.open((await newTopic(broker)).topicId, 0)
  await log.append(newBatch({ producerId: 1, producerEpoch: 0, baseSequence: 0 }))
  const state = async (): Promise<unknown> => {
    await runUpkeep(broker, Date.now() + 8 * DAY)
    return [log.start, ...(await log.handle.records(PRODUCER_ROWS).hasMany([producerKey(1)]))]
  }
  await alter(broker, ALL, 'producer.id.expiration.ms', String(9 * DAY))
  await alter(broker, ALL, 'log.retention.ms', '-1')
  assert.deepEqual(await state(), [0, true])

  await alter(broker, ALL, 'log.cleanup.policy', 'compact')
  await alter(broker, ALL, 'log.retention.ms', null)
  // What is appended to is the inherited list, not the built-in one.
  await alter(broker, TOPIC, 'cleanup.policy', 'compact', APPEND)
  await alter(broker, ALL, 'producer.id.expiration.ms', null)
  assert.deepEqual(await state(), [0, false])
  await alter(broker, TOPIC, 'cleanup.policy', 'delete', APPEND)
  await alter(broker, TOPIC, 'remote.log.copy.disable', 'false')
  assert.deepEqual(await state(), [1, false])
})

test('topics that are created automatically obey the option topicDefaults', async context => {
  await using broker = await Broker.start({ topicDefaults: { 'max.message.bytes': 200 } })
  const kafka = new Kafka({ brokers: [broker.address], logLevel: logLevel.NOTHING })
  const producer = kafka.producer()
  context.after(() => producer.disconnect())
  await producer.connect()
  const send = (length: number): Promise<unknown> =>
    producer.send({ topic: 'new', messages: [{ value: Buffer.alloc(length) }] })
  await send(100)
  await assert.rejects(send(200), { type: 'MESSAGE_TOO_LARGE' })
})

test('a request cannot repeat a resource until its answer fills the memory', async () => {
  await using storage = await openStorage()
  const resources = new Array(1002).fill({ ...ALL, configurationKeys: null })
  const { results } = await ask(await newContext(storage), describeConfigs, { resources })
  const codes = results.slice(-2).map(({ errorCode }) => errorCode)
  assert.deepEqual(codes, [ERROR.NONE, ERROR.INVALID_REQUEST])
})

test('topicDefaults takes the greatest int64 as a number', () => {
  const { topicDefaults } = checkOptions({ topicDefaults: { 'retention.ms': 2 ** 63 } })
  assert.equal(topicDefaults.get('retention.ms'), '9223372036854775807')
})

test('wrong topicDefaults are refused by name', () => {
  const cases: [unknown, RegExp][] = [
    [[], /^topicDefaults must be an object/],
    [
      { 'log.retention.ms': 1 },
      /^topicDefaults: log\.retention\.ms is no config that topics inherit$/,
    ],
    [{ 'retention.ms': 1.5 }, /^topicDefaults: retention\.ms cannot be "1\.5"$/],
    [{ 'retention.ms': null }, /^topicDefaults: retention\.ms must be text, .*, not null$/],
  ]
  for (const [topicDefaults, message] of cases) {
    assert.throws(() => checkOptions({ topicDefaults } as never), {
      code: 'INVALID_REQUEST',
      message,
    })
  }
})

test('docs/broker/options.md names every config', () => {
  const page = readFileSync(join(import.meta.dirname, '../../../../docs/broker/options.md'), 'utf8')
  const names = [...TOPIC_CONFIGS.keys(), ...BROKER_CONFIGS.keys()]
  assert.deepEqual(
    names.filter(name => !page.includes(`\`${name}\``)),
    [],
  )
})
