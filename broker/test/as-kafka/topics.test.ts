/** Goal: admin clients get the answers of Apache Kafka in the rare cases too. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import { CONFIG_TYPE } from '../../src/topics/configs.ts'
import { newTopic, RESOURCE, UNKNOWN_ID } from '../kafka/sequences/common.ts'
import { topicResource } from '../kafka/sequences/configs.ts'
import { codesOf, createTopic, wire } from './broker.ts'

const { NONE, INVALID_REQUEST } = ERROR
const APPEND = 2

async function valuesOf(name: string, ...configurationKeys: string[]): Promise<unknown[]> {
  const resources = [{ ...topicResource(name), configurationKeys }]
  const { results } = await wire.ask('DescribeConfigs', 4, { resources })
  return results[0].configs.map(({ value }) => value)
}

test('ApiVersions refuses a software whose name has other characters', async () => {
  const answers = ['my-client.js', 'my client', ''].map(clientSoftwareName =>
    wire.ask('ApiVersions', 3, { clientSoftwareName, clientSoftwareVersion: '1.0' }),
  )
  assert.deepEqual(codesOf(await Promise.all(answers)), [NONE, INVALID_REQUEST, INVALID_REQUEST])
})

test('DescribeCluster describes only brokers', async () => {
  const answers = [2, 9].map(endpointType => wire.ask('DescribeCluster', 1, { endpointType }))
  const codes = [ERROR.MISMATCHED_ENDPOINT_TYPE, ERROR.UNSUPPORTED_ENDPOINT_TYPE]
  assert.deepEqual(codesOf(await Promise.all(answers)), codes)
})

test('a topic that a request names twice is refused once, and stays as it is', async () => {
  const { name, topicId } = await createTopic()
  const twice = { name, count: 2 }
  const grown = await wire.ask('CreatePartitions', 3, { topics: [twice, twice] })
  assert.deepEqual(codesOf(grown.results), [INVALID_REQUEST])
  for (const topics of [
    [{ name }, { name }],
    [{ topicId }, { topicId }],
    [{ name, topicId }],
    [{}],
  ]) {
    const { responses } = await wire.ask('DeleteTopics', 6, { topics })
    assert.deepEqual(codesOf(responses), [INVALID_REQUEST])
  }
  const { topics } = await wire.ask('Metadata', 12, { topics: [{ topicId }] })
  assert.equal(topics[0].partitions.length, 1)
})

test('CreatePartitions looks at the topic before the assignments', async () => {
  const { name } = await createTopic()
  const assignments = [{ brokerIds: [7] }]
  const topics = [name, 'missing'].map(one => ({ name: one, count: 1, assignments }))
  const { results } = await wire.ask('CreatePartitions', 3, { topics })
  assert.deepEqual(codesOf(results), [ERROR.INVALID_PARTITIONS, ERROR.UNKNOWN_TOPIC_OR_PARTITION])
})

test('a topic that is only validated has an id, and an unknown id has no rights', async () => {
  const tried = await wire.ask('CreateTopics', 7, { topics: [newTopic('a')], validateOnly: true })
  assert.notEqual(tried.topics[0].topicId, NO_UUID)
  const request = { topics: [{ topicId: UNKNOWN_ID }], includeTopicAuthorizedOperations: true }
  const { topics } = await wire.ask('Metadata', 12, request)
  assert.equal(topics[0].topicAuthorizedOperations, -(2 ** 31))
})

test('DescribeLogDirs leaves out a topic of which no partition is found', async () => {
  const topics = [{ topic: (await createTopic()).name, partitions: [5] }]
  assert.deepEqual((await wire.ask('DescribeLogDirs', 4, { topics })).results[0].topics, [])
})

test('values of configs are shown as Kafka writes them', async () => {
  const configs = {
    'cleanup.policy': 'delete , compact',
    'min.cleanable.dirty.ratio': '1',
    preallocate: 'TRUE',
    'retention.ms': '+090',
  }
  const { name } = await createTopic(configs)
  const values = await valuesOf(name, ...Object.keys(configs))
  assert.deepEqual(values, ['delete,compact', '1.0', 'true', '90'])
})

test("a broker's configs have Kafka's types and defaults", async () => {
  const configurationKeys = ['advertised.listeners', 'num.recovery.threads.per.data.dir']
  const resources = [{ resourceType: RESOURCE.BROKER, resourceName: '1', configurationKeys }]
  const [listeners, threads] = (await wire.ask('DescribeConfigs', 4, { resources })).results[0]
    .configs
  assert.deepEqual([listeners.configType, threads.value], [CONFIG_TYPE.LIST, '2'])
})

test('configs take the values that Kafka takes', async () => {
  const cases: [name: string, right: string, wrong: string][] = [
    ['cleanup.policy', '', 'keep'],
    ['compression.gzip.level', '-1', '0'],
    ['compression.gzip.level', '9', '10'],
    ['compression.lz4.level', '17', '18'],
    ['compression.zstd.level', '22', '23'],
    ['follower.replication.throttled.replicas', '0:1, 1:1', '1'],
    ['leader.replication.throttled.replicas', '*', 'all'],
    ['retention.bytes', '-2', '0.5'],
  ]
  for (const [name, ...values] of cases) {
    const topics = values.map((value, i) => newTopic(`tried-${i}`, 1, { [name]: value }))
    const answer = await wire.ask('CreateTopics', 7, { topics, validateOnly: true })
    assert.deepEqual(codesOf(answer.topics), [NONE, ERROR.INVALID_CONFIG], name)
  }
})

test('records of a topic without a cleanup policy can be deleted', async () => {
  const topics = [{ ...(await createTopic({ 'cleanup.policy': '' })), partitions: [{}] }]
  const answer = await wire.ask('DeleteRecords', 2, { topics })
  assert.deepEqual(codesOf(answer.topics[0].partitions), [NONE])
})

test('an item that a list has keeps its place when it is appended', async () => {
  const { name } = await createTopic({ 'cleanup.policy': 'delete,compact' })
  const configs = [{ name: 'cleanup.policy', configOperation: APPEND, value: 'delete' }]
  await wire.ask('IncrementalAlterConfigs', 1, { resources: [{ ...topicResource(name), configs }] })
  assert.deepEqual(await valuesOf(name, 'cleanup.policy'), ['delete,compact'])
})

test('a resource or a config that comes twice is refused, and so is a wrong name', async () => {
  const { name } = await createTopic()
  const config = { name: 'retention.ms', value: '1' }
  const once = { ...topicResource(name), configs: [config] }
  for (const api of ['AlterConfigs', 'IncrementalAlterConfigs'] as const) {
    for (const resources of [[once, once], [{ ...once, configs: [config, config] }]]) {
      const { responses } = await wire.ask(api, 1, { resources })
      assert.deepEqual(codesOf(responses), new Array(resources.length).fill(INVALID_REQUEST))
    }
  }
  assert.deepEqual(await valuesOf(name, 'retention.ms'), ['604800000'])
  const { results } = await wire.ask('DescribeConfigs', 4, { resources: [topicResource('a b')] })
  assert.deepEqual(codesOf(results), [ERROR.INVALID_TOPIC_EXCEPTION])
})
