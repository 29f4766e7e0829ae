/**
 * Goal: the calls for tests work up to their limits, and say so beyond them.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { Broker } from '../../src/index.ts'
import { createTopic } from '../model/calls.ts'
import { connect, send, valuesOf } from './support.ts'

const MIB = 1024 * 1024

test('a thousand topics are created', async () => {
  const names = Array.from({ length: 1000 }, (_, i) => `topic-${i}`)
  const topics = Object.fromEntries(names.map(name => [name, { records: [{ value: name }] }]))
  await using broker = await Broker.start({ topics })
  assert.deepEqual(await valuesOf(broker, 'topic-999'), ['topic-999'])
})

test('records() refuses a result that is too large', async t => {
  await using broker = await Broker.start()
  const client = await connect(t, broker)
  await createTopic(client, 'topic', 1)
  let compressed: Buffer | undefined
  const compress = (records: Buffer): Buffer => (compressed ??= gzipSync(records, { level: 1 }))
  const batch = { timestamps: [1], value: Buffer.alloc(16 * MIB), codec: [1, compress] as const }
  for (let i = 0; i < 17; i++) await send(client, 'topic', '', batch)
  await assert.rejects(broker.records('topic'), { code: 'INVALID_REQUEST', message: /at most/ })
  assert.equal((await broker.records('topic', { from: 16 })).length, 1)
})

test('produce() takes 100 000 records of 1 KiB', async () => {
  await using broker = await Broker.start({ partitions: 2 })
  const places = await broker.produce('topic', Array(100_000).fill({ value: Buffer.alloc(1024) }))
  assert.deepEqual(places.at(-1), { partition: 1, offset: 49_999 })
  assert.ok(places.every(({ offset }, i) => offset === Math.floor(i / 2)))
  assert.equal((await broker.records('topic', { from: 49_000 })).length, 2000)
})
