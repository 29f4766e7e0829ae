/**
 * Goal: topics, produce(), records() and consumed() agree with what clients write and read, and
 * their waits end.
 * Method: whole brokers, with kafkajs and the wire client on the other side.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import fc from 'fast-check'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { RECORD_PUTS, TestBucket } from '../../../test/support/test-bucket.ts'
import { Broker, type NewRecord } from '../../src/index.ts'
import { PRODUCER_ROWS } from '../../src/log/producers/producers.ts'
import { kafkajsClient } from '../clients/kafkajs-client.ts'
import { commitOffset } from '../groups/calls.ts'
import { createTopic, deleteRecords, deleteTopic } from '../model/calls.ts'
import { parameters } from '../mutations.ts'
import { connect, groupsOf, send, valuesOf } from './support.ts'

const MIB = 1024 * 1024

test('topics are there with their records, and a restart adds only missing ones', async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const objectStore = `file:${join(directory, 'bucket')}`
  const metastore = { dataDir: join(directory, 'data'), objectStore, shards: 3 }
  const records = [{ value: 'a' }, { value: 'b' }, { value: 'c' }]
  const orders = { partitions: 3, configs: { 'retention.ms': 60_000 }, records }

  const refused = { configs: { 'cleanup.policy': 'compact' }, records }
  await assert.rejects(Broker.start({ metastore, topics: { orders: {}, refused } }), {
    code: 'INVALID_REQUEST',
    message: /^topics\.refused\.records\[0\] is refused: .* without a key$/,
  })
  await (await Broker.start({ metastore, topics: { orders } })).close()

  const topics = { orders: { partitions: 5, records }, bills: { records } }
  await using broker = await Broker.start({ metastore, topics, partitions: 2 })
  const { address } = broker
  assert.deepEqual(await valuesOf(broker, 'orders'), ['a', 'b', 'c'])
  assert.deepEqual(await valuesOf(broker, 'bills'), ['a', 'c', 'b'])
  assert.equal(await kafkajsClient.countPartitions(address, 'orders'), 3)
  assert.equal(await kafkajsClient.admin.getConfig(address, 'orders', 'retention.ms'), '60000')
})

test('produce() chooses the partitions that kafkajs does, and both read each other', async () => {
  await using broker = await Broker.start({ partitions: 7 })
  const keys = ['', 'ключ', ...Array.from({ length: 30 }, (_, i) => 'k'.repeat(i % 6) + i)]
  const messages = keys.map(key => ({ key, value: `of ${key}`, headers: { by: key } }))
  const places = await broker.produce('own', messages)
  await kafkajsClient.produce(broker.address, 'theirs', messages, { codecs: ['gzip'] })

  const [own, theirs] = await Promise.all(
    ['own', 'theirs'].map(topic => broker.records(topic, { encoding: 'utf8' })),
  )
  const timeless = (records: typeof own): unknown => records.map(one => ({ ...one, timestamp: 0 }))
  assert.deepEqual(timeless(own), timeless(theirs))
  const byKey = <T extends { key: string | null }>(records: T[]): (T | undefined)[] =>
    keys.map(key => records.find(record => record.key === key))
  assert.deepEqual(
    places,
    byKey(own).map(record => ({ partition: record?.partition, offset: record?.offset })),
  )
  const consumed = await kafkajsClient.consume(broker.address, 'own', keys.length)
  assert.deepEqual(byKey(consumed), byKey(own))
})

test('any records come back as they were, also from the bucket', async () => {
  await using broker = await Broker.start({
    cacheBytesMax: 0,
    topicDefaults: { 'max.message.bytes': 4000, 'message.timestamp.after.max.ms': 2 ** 63 },
  })
  const data = fc.option(fc.uint8Array({ maxLength: 300, size: 'max' }).map(Buffer.from))
  const names = fc.constantFrom('', 'a', 'ü', '__proto__')
  const values = fc.oneof(data, fc.array(data, { minLength: 2, maxLength: 2 }))
  const record = fc.record(
    {
      key: data,
      value: data,
      headers: fc.array(fc.tuple(names, values), { maxLength: 3 }).map(Object.fromEntries),
      timestamp: fc.integer({ min: 0, max: 8.64e15 }),
    },
    { noNullPrototype: true },
  )
  let from = 0
  const roundTrip = async (records: NewRecord[]): Promise<void> => {
    await broker.produce('topic', records)
    const expected = records.map((one, i) => ({ partition: 0, offset: from + i, ...one }))
    const found = await broker.records('topic', { from })
    from += records.length
    assert.deepEqual(found, expected)
  }
  const lists = fc.array(record, { maxLength: 80, size: 'max' })
  await fc.assert(fc.asyncProperty(lists, roundTrip), parameters(15))
})

test('the caller may reuse its buffers, and change results', async () => {
  const value = Buffer.alloc(2000, 'a')
  const records = [{ key: value, value, headers: new Map([['name', value]]) }]
  const starting = Broker.start({ topics: { topic: { records } } })
  value.fill('b')
  await using broker = await starting
  const producing = broker.produce('topic', records)
  value.fill('c')
  records.length = 0
  await producing
  for (const record of await broker.records('topic')) record.value?.fill('d')
  const found = await broker.records('topic', { encoding: 'utf8' })
  assert.deepEqual(
    found.map(({ key, value, headers }) => [key, value, headers.name]),
    ['a', 'b'].map(letter => Array(3).fill(letter.repeat(2000))),
  )
})

test('records have the real time, or that of their append', async () => {
  const appended = { configs: { 'message.timestamp.type': 'LogAppendTime' } }
  await using broker = await Broker.start({ topics: { appended } })
  await broker.advanceTime(1_000_000)
  const before = Date.now()
  await broker.produce('plain', [{ timestamp: new Date(5) }, {}])
  await broker.produce('appended', [{ timestamp: 5 }])
  const records = [...(await broker.records('plain')), ...(await broker.records('appended'))]
  const times = records.map(({ timestamp }) => timestamp >= before && timestamp <= Date.now())
  assert.deepEqual([records[0].timestamp, times], [5, [false, true, true]])
})

test('a refused record is named, and nothing is written or created', async () => {
  const configs = { 'cleanup.policy': 'compact', 'max.message.bytes': 200 }
  await using broker = await Broker.start({ topics: { topic: { partitions: 2, configs } } })
  const good = { key: 'key', partition: 0 }
  for (const [topic, bad, message] of [
    ['topic', { partition: 1 }, /^records\[1\] is refused: .* no record without a key$/],
    ['topic', { key: 'k'.repeat(200) }, /^records\[1\] is refused: .* max\.message\.bytes, 200$/],
    ['topic', { partition: 2 }, /^records\[1\]\.partition is 2, but .* last partition is 1$/],
    ['new', { value: Buffer.alloc(2 * MIB) }, /^records\[1\] is refused: /],
  ] as const) {
    await assert.rejects(broker.produce(topic, [good, bad]), { code: 'INVALID_REQUEST', message })
  }
  assert.deepEqual(await broker.records('topic'), [])
  await assert.rejects(broker.records('new'), {
    code: 'INVALID_REQUEST',
    message: 'there is no topic new; the broker has topic',
  })
})

test('produce() creates no topic if clients cannot', async () => {
  await using broker = await Broker.start({ autoCreateTopics: false })
  await assert.rejects(broker.produce('new', [{}]), /no topic new, and autoCreateTopics is off/)
})

test('produce() tells of a bucket that fails', async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  const objectStore = new TestBucket()
  await using broker = await Broker.start({ metastore: { dataDir, objectStore } })
  objectStore.fail({ ...RECORD_PUTS, times: 1 })
  await assert.rejects(broker.produce('topic', [{ value: 'a' }]), {
    code: 'INDETERMINATE',
    message: /^topic-0 has the error REQUEST_TIMED_OUT \(.*the test refuses this call/,
  })
  assert.deepEqual(await broker.produce('topic', [{}]), [{ partition: 0, offset: 0 }])
})

test('records() chooses by partition and offset, and leaves out deleted ones', async t => {
  await using broker = await Broker.start()
  const client = await connect(t, broker)
  const topic = await createTopic(client, 'topic', 2)
  const records = [...'abcdef'].map(value => ({ value }))
  await broker.produce('topic', records)
  const read = async (options: object): Promise<string> =>
    (await broker.records('topic', options)).map(({ value }) => value).join('')
  assert.equal(await read({}), 'acebdf')
  assert.equal(await read({ uncommitted: true, count: 1 }), 'acebdf')
  assert.equal(await read({ partition: 1 }), 'bdf')
  assert.equal(await read({ from: 2 }), 'ef')
  assert.equal(await read({ from: 9 }), '')
  await assert.rejects(read({ partition: 2 }), /partition is 2, but .* last partition is 1$/)
  await deleteRecords(client, topic, 0, 1)
  assert.equal(await read({}), 'cebdf')
})

test('records() waits for its count, and for the topic of that name', async t => {
  await using broker = await Broker.start()
  const client = await connect(t, broker)
  const waiting = broker.records('topic', { count: 2, encoding: 'utf8', timeoutMs: 60_000 })
  await assert.rejects(broker.records('topic', { count: 1, timeoutMs: 0 }), {
    code: 'UNAVAILABLE',
    message: 'waited 0 ms: there is no topic topic; the broker has none',
  })
  const topic = await createTopic(client, 'topic', 1)
  await send(client, 'topic', 'deleted')
  await assert.rejects(broker.records('topic', { count: 2, timeoutMs: 30 }), {
    code: 'UNAVAILABLE',
    message: 'waited 30 ms: found 1 of 2 records in topic (1 in partition 0)',
  })
  await deleteTopic(client, topic)
  await broker.produce('topic', [{ value: 'a' }])
  await broker.produce('topic', [{ value: 'b' }])
  assert.deepEqual(
    (await waiting).map(({ value }) => value),
    ['a', 'b'],
  )
})

test('consumed() waits for the commit past the last record', async t => {
  const records = [0, 0].map(partition => ({ partition }))
  await using broker = await Broker.start({ topics: { topic: { partitions: 2, records } } })
  const client = await connect(t, broker)
  const lacks = (message: RegExp, topic = 'topic'): Promise<void> =>
    assert.rejects(broker.consumed('g', topic, { timeoutMs: 10 }), { code: 'UNAVAILABLE', message })
  await lacks(/: there is no topic other; the broker has topic$/, 'other')
  await lacks(/g has committed nothing of 2 in partition 0 of topic; there is no such group$/)
  const waiting = broker.consumed('g', 'topic', { timeoutMs: 60_000 })
  await commitOffset(client, 'g', 'topic', 1)
  await lacks(/committed 1 of 2 in partition 0 of topic; it is Empty, with 0 members$/)
  await commitOffset(client, 'g', 'topic', 2)
  await waiting
  await broker.produce('topic', [{ partition: 1 }])
  await lacks(/committed nothing of 1 in partition 1 of/)
})

test('the calls leave no group and no producer', async t => {
  await using broker = await Broker.start()
  const client = await connect(t, broker)
  const { topicId } = await createTopic(client, 'topic', 1)
  await broker.consumed('g', 'topic')
  await broker.produce('topic', [{}])
  await assert.rejects(broker.consumed('g', 'topic', { timeoutMs: 0 }))
  await broker.records('topic')
  assert.deepEqual(await groupsOf(client), [])
  const rows = broker.store.partition(topicId, 0).records(PRODUCER_ROWS)
  for await (const row of rows.scan()) assert.fail(`a row: ${row.key}`)
})

test('close() ends the waits, finishes a produce, and refuses later calls', async () => {
  const broker = await Broker.start({ topics: { topic: { records: [{}] } } })
  const forEver = { timeoutMs: 2 ** 31 - 1 }
  const waits = [
    broker.records('topic', { count: 9, ...forEver }),
    broker.consumed('g', 'topic', forEver),
    broker.fault({ drop: 'request', ...forEver }).done,
  ]
  const producing = broker.produce('new', [{}])
  await broker.close()
  assert.deepEqual(await producing, [{ partition: 0, offset: 0 }])
  for (const wait of waits) await assert.rejects(wait, { code: 'CLOSED', message: / of \d / })
  for (const call of [
    () => broker.produce('topic', []),
    () => broker.records('topic'),
    () => broker.consumed('g', 'topic'),
    () => broker.advanceTime(0),
    async () => broker.fault({ delayMs: 1 }),
  ]) {
    await assert.rejects(call, { code: 'CLOSED' })
  }
})
