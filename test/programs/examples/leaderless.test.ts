/**
 * Goal: the leaderless example serves each acknowledged record once, in valid Kafka batches, and
 * needs only the public API.
 * Method: runs it as it is; then its broker on one node, and checks the served batches with the
 * parser of Waymark's own broker.
 * @slow
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { checkBatch } from '../../../broker/src/protocol/record-batch.ts'
import { consume, produce } from '../../../examples/leaderless/broker.ts'
import { decodeBatches, encodeBatch } from '../../../examples/leaderless/client.ts'
import { batchesIn } from '../../../examples/leaderless/kafka-batch.ts'
import { Metastore, MetastoreError } from '../../../src/index.ts'
import { projectRoot } from '../../support/project-root.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { TestBucket } from '../../support/test-bucket.ts'

test('three brokers write one partition, and outlive one', { timeout: 120_000 }, async t => {
  const TMPDIR = await temporaryDirectory()
  t.after(() => rm(TMPDIR, { recursive: true }))
  const program = join(import.meta.dirname, '../../../examples/leaderless/leaderless.js')
  const options = { env: { ...process.env, TMPDIR }, signal: t.signal }
  const { stdout } = await promisify(execFile)(process.execPath, [program], options)
  const [, doomed, survivor] = /^broker (\d) has crashed.*\nbroker (\d)/m.exec(stdout) ?? []
  assert.notEqual(doomed, survivor)
  assert.deepEqual(stdout.trimEnd().split('\n'), [
    'broker 1: appended at offset 0',
    'broker 1: appended at offset 2',
    'broker 2: appended at offset 3',
    'broker 3: appended at offset 4',
    `broker ${doomed} has crashed between a commit and its response`,
    `broker ${survivor}: duplicate at offset 5`,
    `broker ${survivor}: appended at offset 6`,
    'the consumer has read: 0 tea, 1 coffee, 2 milk, 3 juice, 4 water, 5 cocoa, 6 cider',
  ])
  assert.deepEqual(readdirSync(TMPDIR), [])
})

test('each batch of an extent is served with its offset and a valid CRC', async t => {
  const dataDir = await temporaryDirectory()
  await using store = await Metastore.open({ dataDir, objectStore: new TestBucket(), shards: 2 })
  t.after(() => rm(dataDir, { recursive: true }))
  const topicId = '11111111-1111-4111-8111-111111111111'
  const shards = store.shardsOfTopic(topicId, 16)
  const [first, second] = [0, 1].map(shard => ({ topicId, partition: shards.indexOf(shard) }))
  const idempotent = encodeBatch(['c', 'd', 'e'], { id: 1, epoch: 0, sequence: 0 })
  const results = await produce(store, [
    { topicPartition: first, bytes: encodeBatch(['a', 'b']) },
    { topicPartition: second, bytes: encodeBatch(['other']) },
    { topicPartition: first, bytes: idempotent },
    { topicPartition: first, bytes: idempotent },
    { topicPartition: first, bytes: encodeBatch(['f']) },
  ])
  assert.deepEqual(
    results.map(({ status, baseOffset }) => `${status} ${baseOffset}`),
    ['appended 0', 'appended 0', 'appended 2', 'duplicate 2', 'appended 5'],
  )
  assert.equal((await store.getSize(first)).extentCount, 2)

  const requests = [
    { topicPartition: first, offset: 0 },
    { topicPartition: second, offset: 2 },
  ]
  const [fetched, beyond] = await consume(store, requests, {})
  assert.ok(beyond instanceof MetastoreError && beyond.code === 'OUT_OF_RANGE')
  assert.ok(!(fetched instanceof MetastoreError))
  assert.equal(fetched.highWatermark, 6)
  const checked = [...batchesIn(fetched.records)].map(batch => checkBatch(batch, batch.length))
  assert.deepEqual(
    checked.map(({ baseOffset }) => baseOffset),
    [0, 2, 5],
  )
  assert.deepEqual(
    decodeBatches(fetched.records),
    [...'abcdef'].map((word, offset) => ({ offset, word })),
  )
})

test('the example imports only the public API', () => {
  const folder = join(projectRoot, 'examples/leaderless')
  for (const file of readdirSync(folder)) {
    const text = readFileSync(join(folder, file), 'utf8')
    assert.doesNotMatch(text, / from '(?!node:|\.\/|\.\.\/\.\.\/src\/index\.ts')/, file)
  }
})
