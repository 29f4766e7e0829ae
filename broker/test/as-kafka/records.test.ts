/** Goal: producers and consumers get the answers of Apache Kafka in the rare cases too. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import lz4 from 'lz4js'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { CODECS, type Codec } from '../compressors.ts'
import { changed } from '../kafka/sequences/batches.ts'
import type { Topic } from '../kafka/sequences/common.ts'
import { fetchRequest, produceRequest, TIME } from '../kafka/sequences/records.ts'
import { codesOf, createTopic, wire } from './broker.ts'

const { NONE, CORRUPT_MESSAGE, INVALID_RECORD, INVALID_REQUEST, UNSUPPORTED_VERSION } = ERROR
const IDEMPOTENT = { producerId: 1, producerEpoch: 0, baseSequence: 0 }

async function produce(topic: Topic, bytes: Buffer, fields = {}) {
  const answer = await wire.ask('Produce', 9, { ...produceRequest(topic, bytes), ...fields })
  return answer.responses[0].partitionResponses[0]
}

test('a damaged batch is CORRUPT_MESSAGE, and a wrong one INVALID_RECORD', async () => {
  const topic = await createTopic()
  const [wrongCount, wrongCodec] = [batchBytes(), batchBytes()]
  wrongCount[60] ^= 2
  wrongCodec[22] ^= 7
  const cases: [Buffer, code: number, logStartOffset: number][] = [
    [wrongCount, CORRUPT_MESSAGE, -1],
    [wrongCodec, CORRUPT_MESSAGE, -1],
    [changed({}, bytes => bytes.writeInt8(3, 16)), CORRUPT_MESSAGE, -1],
    [changed({}, bytes => bytes.writeInt32BE(-1, 8)), CORRUPT_MESSAGE, -1],
    [changed({}, bytes => bytes.writeInt8(1, 16)), INVALID_RECORD, -1],
    [batchBytes().subarray(0, 30), INVALID_RECORD, -1],
    // Kafka refuses these two, but earlier releases took them: a base offset, dependent blocks.
    [changed({}, bytes => bytes.writeInt32BE(5, 4)), NONE, 0],
    [batchBytes({ codec: [3, lz4.compress] }), NONE, 0],
  ]
  for (const [bytes, ...expected] of cases) {
    const { errorCode, logStartOffset } = await produce(topic, bytes)
    assert.deepEqual([errorCode, logStartOffset], expected)
  }
})

test('a wrong sequence is told the start, and an unknown topic counts before acks', async () => {
  const topic = await createTopic()
  await produce(topic, batchBytes(IDEMPOTENT))
  await wire.ask('DeleteRecords', 2, { topics: [{ ...topic, partitions: [{ offset: 1 }] }] })
  const gap = await produce(topic, batchBytes({ ...IDEMPOTENT, baseSequence: 5 }))
  assert.deepEqual([gap.errorCode, gap.logStartOffset], [ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER, 1])
  const unknown = await produce({ ...topic, name: 'missing' }, batchBytes(), { acks: 2 })
  assert.equal(unknown.errorCode, ERROR.UNKNOWN_TOPIC_OR_PARTITION)
})

test('max.decompressed.message.bytes limits each record of a compressed batch', async () => {
  const topic = await createTopic({ 'max.decompressed.message.bytes': '100' })
  const codeOf = async (valueBytes: number, codec: Codec): Promise<number> => {
    const bytes = batchBytes({ timestamps: [1, 1], value: Buffer.alloc(valueBytes), codec })
    return (await produce(topic, bytes)).errorCode
  }
  assert.equal(await codeOf(93, CODECS.gzip), NONE)
  assert.equal(await codeOf(94, CODECS.gzip), INVALID_RECORD)
  assert.equal(await codeOf(94, CODECS.none), NONE)
})

test('a fetch takes every negative leader epoch for none', async () => {
  const request = fetchRequest(await createTopic(), { currentLeaderEpoch: -2 })
  assert.deepEqual(codesOf((await wire.ask('Fetch', 12, request)).responses[0].partitions), [NONE])
})

test('a batch is written whatever timeoutMs says', async () => {
  const topic = await createTopic()
  for (const [offset, timeoutMs] of [0, -1].entries()) {
    assert.equal((await produce(topic, batchBytes(), { timeoutMs })).baseOffset, offset)
  }
})

test('a repeated batch is told the time of its first append', async () => {
  const topic = await createTopic({ 'message.timestamp.type': 'LogAppendTime' })
  const first = await produce(topic, batchBytes(IDEMPOTENT))
  await sleep(5)
  assert.deepEqual(await produce(topic, batchBytes(IDEMPOTENT)), first)
})

test('only a fetch that goes on with a session is refused', async () => {
  const request = fetchRequest(await createTopic(), {})
  const sessions = [-1, 0, 1].map(sessionEpoch => ({ sessionId: 7, sessionEpoch }))
  const answers = [...sessions, { sessionId: 0, sessionEpoch: 1 }].map(session =>
    wire.ask('Fetch', 12, { ...request, ...session }),
  )
  const unknown = ERROR.FETCH_SESSION_ID_NOT_FOUND
  assert.deepEqual(codesOf(await Promise.all(answers)), [NONE, NONE, unknown, unknown])
})

test('ListOffsets refuses a partition that comes twice, and times of later versions', async () => {
  const { name } = await createTopic()
  const list = async (version: number, ...times: number[]): Promise<number[]> => {
    const topics = [{ name, partitions: times.map(timestamp => ({ timestamp })) }]
    return codesOf((await wire.ask('ListOffsets', version, { topics })).topics[0].partitions)
  }
  assert.deepEqual(await list(8, TIME.LATEST, 0), [INVALID_REQUEST])
  assert.deepEqual(await list(6, TIME.GREATEST), [UNSUPPORTED_VERSION])
  assert.deepEqual(await list(7, TIME.GREATEST), [NONE])
  assert.deepEqual(await list(7, TIME.EARLIEST_LOCAL), [UNSUPPORTED_VERSION])
})

test('InitProducerId refuses an empty transactional id, and half of a former id', async () => {
  const requests = [{ transactionalId: '' }, { producerId: 5 }, { producerEpoch: 5 }]
  const answers = await Promise.all(requests.map(one => wire.ask('InitProducerId', 4, one)))
  assert.deepEqual(codesOf(answers), new Array(3).fill(INVALID_REQUEST))
})
