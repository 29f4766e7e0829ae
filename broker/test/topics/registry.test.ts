/**
 * Goal: the registry keeps the topics in the store.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR, type ErrorCode, KafkaError } from '../../src/protocol/errors.ts'
import { TopicRegistry, type TopicSettings } from '../../src/topics/registry.ts'
import {
  REGISTRY_PARTITION,
  REGISTRY_ROWS,
  TOPIC_KEY,
  TOPIC_STATE,
  topicRow,
} from '../../src/topics/rows.ts'
import { openStorage } from '../log/storage.ts'

const TIMEOUT = { timeout: 60_000 }

function settings(partitions = 1, configs: Record<string, string> = {}): TopicSettings {
  return { partitions, replicationFactor: 1, configs: new Map(Object.entries(configs)) }
}

function refused(code: ErrorCode): (error: unknown) => boolean {
  return error => error instanceof KafkaError && error.code === code
}

test('two brokers create the same topics at the same time: one of them wins', TIMEOUT, async () => {
  await using storage = await openStorage(3)
  const registries = [
    await TopicRegistry.open(storage.store),
    await TopicRegistry.open(storage.store),
  ]
  const names = Array.from({ length: 20 }, (_, i) => `topic-${i}`)
  const results = await Promise.allSettled(
    names.flatMap(name => registries.map(registry => registry.create(name, settings(2)))),
  )
  const created = results.filter(({ status }) => status === 'fulfilled')
  assert.equal(created.length, names.length)
  for (const result of results) {
    if (result.status === 'rejected') assert.equal(result.reason.code, ERROR.TOPIC_ALREADY_EXISTS)
  }
  for (const registry of registries) {
    await registry.refresh()
    assert.deepEqual(new Set(registry.all().map(({ name }) => name)), new Set(names))
  }
  const [first, second] = registries.map(registry => names.map(name => registry.get(name)?.topicId))
  assert.deepEqual(first, second)
  assert.equal(new Set(first).size, names.length)
})

test('a registry sees the changes of another one after refresh()', TIMEOUT, async () => {
  await using storage = await openStorage()
  const writer = await TopicRegistry.open(storage.store)
  const reader = await TopicRegistry.open(storage.store)
  const { topicId } = await writer.create('a', settings(1, { 'retention.ms': '5' }))
  assert.equal(reader.get('a'), undefined)
  await reader.refresh()
  assert.equal(reader.byId(topicId)?.configs.retentionMs, 5)

  await writer.grow('a', 3)
  await writer.configure('a', texts => texts.set('retention.ms', '7'))
  await writer.configureBroker('1', texts => texts.set('num.io.threads', '2'))
  await reader.refresh()
  const { partitions, configs, topicId: id } = reader.get('a') ?? {}
  assert.deepEqual([partitions, configs?.retentionMs, id], [3, 7, topicId])
  assert.deepEqual(reader.brokerConfigs('1'), new Map([['num.io.threads', '2']]))

  await writer.delete(topicId)
  await reader.refresh()
  assert.deepEqual([reader.all(), reader.byId(topicId)], [[], undefined])
})

test(
  'a change is made to the newest state, also by a broker that has not seen it',
  TIMEOUT,
  async () => {
    await using storage = await openStorage()
    const first = await TopicRegistry.open(storage.store)
    const second = await TopicRegistry.open(storage.store)
    await first.create('a', settings())
    await first.configure('a', texts => texts.set('retention.ms', '5'))
    const { configs } = await second.configure('a', texts => texts.set('segment.ms', '6'))
    assert.deepEqual(
      configs.texts,
      new Map([
        ['retention.ms', '5'],
        ['segment.ms', '6'],
      ]),
    )
  },
)

test('a topic that is created again has a new id and none of the old data', TIMEOUT, async () => {
  await using storage = await openStorage(3)
  const { store } = storage
  const registry = await TopicRegistry.open(store)
  const old = await registry.create('a', settings(4))
  await store.records('rows').put({ topicId: old.topicId, partition: 3 }, 'key', Buffer.from('x'))
  await registry.delete(old.topicId)
  assert.equal(registry.get('a'), undefined)

  const recreated = await registry.create('a', settings(1))
  assert.notEqual(recreated.topicId, old.topicId)
  assert.equal(registry.byId(old.topicId), undefined)
  assert.equal(registry.get('a')?.partitions, 1)
  assert.equal(
    await store.records('rows').get({ topicId: old.topicId, partition: 3 }, 'key'),
    undefined,
  )
})

test('after a crash the next start goes on with a deletion', TIMEOUT, async () => {
  await using storage = await openStorage()
  const { store } = storage
  const before = await TopicRegistry.open(store)
  const { topicId } = await before.create('a', settings())
  const partition = { topicId, partition: 0 }
  await store.records('rows').put(partition, 'key', Buffer.from('x'))
  await before.delete(topicId)

  const after = await TopicRegistry.open(store)
  assert.equal(after.get('a'), undefined)
  assert.notEqual(await store.records('rows').get(partition, 'key'), undefined)
  await after.removeDeleted()
  assert.equal(await store.records('rows').get(partition, 'key'), undefined)
  const next = await TopicRegistry.open(store)
  await next.removeDeleted()
  assert.deepEqual(next.all(), [])
})

test('what is wrong is refused, and changes nothing', TIMEOUT, async () => {
  await using storage = await openStorage()
  const registry = await TopicRegistry.open(storage.store)
  const topic = await registry.create('a', settings(2))
  const { INVALID_TOPIC_EXCEPTION, INVALID_PARTITIONS, INVALID_CONFIG } = ERROR
  for (const name of ['', '.', '..', 'a b', 'ä', 'a/b', '__proto__ ', 'x'.repeat(250)]) {
    await assert.rejects(registry.create(name, settings()), refused(INVALID_TOPIC_EXCEPTION), name)
  }
  await assert.rejects(registry.create('a', settings()), refused(ERROR.TOPIC_ALREADY_EXISTS))
  for (const partitions of [0, -2, 2 ** 31 - 1]) {
    await assert.rejects(registry.create('b', settings(partitions)), refused(INVALID_PARTITIONS))
  }
  const noReplicas = { ...settings(), replicationFactor: 0 }
  await assert.rejects(registry.create('b', noReplicas), refused(ERROR.INVALID_REPLICATION_FACTOR))
  for (const configs of [{ 'no.such': '1' }, { 'retention.ms': 'long' }, { constructor: '1' }]) {
    await assert.rejects(registry.create('b', settings(1, configs)), refused(INVALID_CONFIG))
  }
  for (const partitions of [0, 1, 2]) {
    await assert.rejects(registry.grow('a', partitions), refused(INVALID_PARTITIONS))
  }
  await assert.rejects(registry.grow('b', 3), refused(ERROR.UNKNOWN_TOPIC_OR_PARTITION))
  const wrong = registry.configure('a', texts => texts.set('max.message.bytes', '-1'))
  await assert.rejects(wrong, refused(INVALID_CONFIG))
  await assert.rejects(registry.delete(crypto.randomUUID()), refused(ERROR.UNKNOWN_TOPIC_ID))

  await registry.create('b', settings(), true)
  await registry.grow('a', 3, true)
  await registry.configure('a', texts => texts.set('retention.ms', '1'), true)
  const other = await TopicRegistry.open(storage.store)
  assert.deepEqual(other.all(), [topic])
})

test('names that objects have of themselves are names like others', TIMEOUT, async () => {
  await using storage = await openStorage()
  const registry = await TopicRegistry.open(storage.store)
  for (const name of ['__proto__', 'constructor', 'toString']) {
    assert.equal(registry.get(name), undefined)
    await registry.create(name, settings())
  }
  const other = await TopicRegistry.open(storage.store)
  assert.equal(other.get('__proto__')?.name, '__proto__')
  assert.equal(other.all().length, 3)
})

test('a topic with a config of a later version can be read', TIMEOUT, async () => {
  await using storage = await openStorage()
  const { topicId, partition } = REGISTRY_PARTITION
  const row = { state: TOPIC_STATE.ALIVE, topicId, partitions: 2, replicationFactor: 1 }
  const configs = [{ name: 'new.config', value: '1' }]
  const value = topicRow.encode({ ...row, configs })
  await storage.store.records(REGISTRY_ROWS).put({ topicId, partition }, `${TOPIC_KEY}a`, value)
  const registry = await TopicRegistry.open(storage.store)
  assert.equal(registry.get('a')?.partitions, 2)
})

test('a metastore that does not answer is a timeout, and the copy stays', TIMEOUT, async () => {
  await using storage = await openStorage()
  const registry = await TopicRegistry.open(storage.store)
  await registry.create('a', settings())
  await storage.store.close()
  await assert.rejects(registry.create('b', settings()), refused(ERROR.REQUEST_TIMED_OUT))
  await assert.rejects(registry.refresh(), refused(ERROR.REQUEST_TIMED_OUT))
  assert.equal(registry.get('a')?.name, 'a')
})
