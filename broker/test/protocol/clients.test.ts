/**
 * Goal: the broker reads what clients write, and they read what it answers.
 * Method: the codecs of two clients, for every API and version that they and the broker have, with
 * random contents.
 * @slow
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { produceV7, produceV11 } from '@platformatic/kafka'
import fc from 'fast-check'
import { checkBatch } from '../../src/protocol/record-batch.ts'
import { batchBytes } from '../batches.ts'
import { type ClientCodec, kafkajsCodecs, platformaticCodecs } from './client-codecs.ts'
import { contentOf, decode, encode, type Fixed, labelOf, messageOf } from './contents.ts'

const TIMEOUT = { timeout: 60_000 }
const RUNS = { numRuns: 10 }

const BATCH = batchBytes({ value: Buffer.from('the value') })
/** What clients take for a failure is left out, and what they skip. */
const ANSWER: Fixed = {
  ...{ errorCode: 0, partitionErrorCode: 0, batchIndexErrorMessage: null, records: [BATCH] },
  clusterAuthorizedOperations: -(2 ** 31),
}
/** Stands for fields that a version lacks, in the broker's codec or in the client's. */
const DEFAULTS: ReadonlySet<string> = new Set([
  ...['0', '1', '-1', '-2', String(-(2 ** 31)), '', 'null', 'undefined', 'true', 'false'],
  '00000000-0000-0000-0000-000000000000',
])

/** All values within a value, as text. */
function leavesOf(value: unknown): string[] {
  if (value instanceof Uint8Array) return [Buffer.from(value).toString('latin1')]
  if (typeof value === 'object' && value !== null) return Object.values(value).flatMap(leavesOf)
  return [String(value)]
}

async function checkRequest(codec: ClientCodec): Promise<void> {
  const message = messageOf(codec.api, codec.version, 'request')
  const isRead = fc.asyncProperty(contentOf(message, codec.fixed, true), async content => {
    assert.deepEqual(decode(message, await codec.encode(content)), content, labelOf(message))
  })
  await fc.assert(isRead, RUNS)
}

/** The client has other names for the fields, but must find all their values. */
async function checkResponse(codec: ClientCodec): Promise<void> {
  const message = messageOf(codec.api, codec.version, 'response')
  // The old versions of Fetch are only refused.
  const fixed = codec.api === 'Fetch' && codec.version < 4 ? { ...ANSWER, records: [] } : ANSWER
  // kafkajs skips the messages of these answers.
  const skipped = codec.api.endsWith('PartitionReassignments') && { errorMessage: null }
  const contents = contentOf(message, { ...fixed, ...skipped }, true)
  const isRead = fc.asyncProperty(contents, async content => {
    const found = new Set([...leavesOf(await codec.decode(encode(message, content))), ...DEFAULTS])
    const batch = BATCH.toString('latin1')
    const sent = leavesOf(content).map(leaf => (leaf === batch ? 'the value' : leaf))
    const missing = sent.filter(leaf => !found.has(leaf))
    assert.deepEqual(missing, [], labelOf(message))
  })
  await fc.assert(isRead, RUNS)
}

for (const [client, codecs, count] of [
  ['kafkajs', kafkajsCodecs, 107],
  ['@platformatic/kafka', platformaticCodecs, 88],
] as const) {
  test(`${client} and the broker understand each other`, TIMEOUT, async () => {
    assert.equal(codecs.length, count)
    for (const codec of codecs) {
      // Record batches cannot have random contents: see below.
      if (codec.api !== 'Produce') await checkRequest(codec)
      // @platformatic/kafka swaps two fields of the first, and lacks one of the second.
      const isMisread =
        codec.api === 'OffsetForLeaderEpoch' ||
        (codec.api === 'AlterPartitionReassignments' && codec.version === 1)
      if (!isMisread) await checkResponse(codec)
    }
  })
}

/** Reads a request with one batch of two records. */
function checkProduce(version: number, bytes: Buffer): void {
  const content = Object(decode(messageOf('Produce', version, 'request'), bytes))
  const [{ partitionData }] = content.topicData
  const [{ records }] = partitionData
  assert.deepEqual(content, {
    ...{ transactionalId: null, acks: -1, timeoutMs: 1234 },
    topicData: [{ name: 'topic', partitionData: [{ index: 3, records }] }],
  })
  assert.equal(records.length, 1)
  assert.equal(checkBatch(records[0], 1000).recordCount, 2)
}

test('the broker reads the batches of producers', async () => {
  const messages = ['a', 'b'].map(value => ({ key: Buffer.from('k'), value: Buffer.from(value) }))
  const { protocol } = createRequire(import.meta.url)('kafkajs/src/protocol/requests/produce')
  for (let version = 3; version <= 7; version++) {
    const partitions = [{ partition: 3, firstSequence: 0, messages }]
    const request = { acks: -1, timeout: 1234, topicData: [{ topic: 'topic', partitions }] }
    const encoded = await protocol({ version })(request).request.encode()
    checkProduce(version, encoded.buffer)
  }
  const placed = messages.map(message => ({ ...message, topic: 'topic', partition: 3 }))
  checkProduce(7, produceV7.createRequest(-1, 1234, placed, {}).buffer)
  checkProduce(11, produceV11.createRequest(-1, 1234, placed, {}).buffer)
})
