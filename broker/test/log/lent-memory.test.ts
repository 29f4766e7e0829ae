/**
 * Goal: objects and answers keep their bytes while the memory that the I/O threads have read or
 * filled is used again, also when a request that was overtaken goes on.
 * Method: an S3 that holds back the first put and the first get of records, until their repeats have
 * won and their memory was released. Released memory is overwritten.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { objectIdOf } from '../../../src/codec/bucket/bucket-layout.ts'
import { MockS3, type Operation } from '../../../test/s3/mock-s3.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Broker } from '../../src/index.ts'
import { batchBytes } from '../batches.ts'
import { createTopic, until, WireClient } from '../support/wire-client.ts'
import { produceBatch } from '../support/wire-records.ts'
import { requestOf } from './fetches.ts'

process.env.WAYMARK_OVERWRITE_RELEASED = '1'

const BATCHES = 6
const VALUE_BYTES = 200_000

test('a put that is held back, and a get that answers late', { timeout: 120_000 }, async t => {
  const [s3, dataDir] = [await MockS3.listen(), await temporaryDirectory()]
  const metastore = { dataDir, objectStore: 's3://bucket', s3: s3.options, shards: 1, workers: 1 }
  const broker = await Broker.start({
    metastore: { ...metastore, durability: 'os', ioThreads: { min: 1, max: 1 } },
    cacheBytesMax: 0,
    readCacheBytesMax: 0,
    uploadIntervalMs: 0,
    upkeep: { levelling: false },
  })
  t.after(async () => {
    await broker.close()
    await s3.close()
    await rm(dataDir, { recursive: true })
  })
  const held = new Map<Operation, () => void>()
  let lateAnswers = 0
  s3.quirks.answer = async ({ operation, key }) => {
    if (!key.startsWith('object/') || operation === 'head' || held.has(operation)) return undefined
    await new Promise<void>(resolve => held.set(operation, resolve))
    lateAnswers++
    return undefined
  }
  await createTopic(broker.address, 'topic', 1)
  using client = await WireClient.connect(broker.address)
  const valueAt = (offset: number): Buffer => Buffer.alloc(VALUE_BYTES, `batch ${offset}`)
  const expectBatch = async (offset: number): Promise<void> => {
    const request = requestOf([{ partition: 0, offset, bytes: 1 }], {})
    const [{ partitions }] = (await client.call('Fetch', 11, request)).responses
    assert.ok((partitions[0].records[0] as Buffer).includes(valueAt(offset)), `offset ${offset}`)
  }
  for (let offset = 0; offset < BATCHES; offset++) {
    const bytes = batchBytes({ value: valueAt(offset), timestamps: [Date.now()] })
    assert.equal((await produceBatch(client, 'topic', 0, bytes)).baseOffset, offset)
  }
  for (let offset = 0; offset < BATCHES; offset++) await expectBatch(offset)

  assert.deepEqual([...held.keys()], ['put', 'get'])
  for (const goOn of held.values()) goOn()
  await until('both have answered', () => lateAnswers === 2)
  for (let offset = BATCHES - 1; offset >= 0; offset--) await expectBatch(offset)
  const puts = s3.calls.filter(call => call.operation === 'put' && objectIdOf(call.key))
  assert.ok(puts.length > BATCHES)
  for (const { key, body } of puts) assert.ok(s3.objects.get(key)?.bytes.equals(body), key)
})
