/**
 * Goal: frames have the bytes that Kafka's protocol prescribes.
 * Method: requests and answers written by hand, in versions before and after the first flexible
 * one.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Counts } from '../../src/metrics/counts.ts'
import { NO_LOGIN } from '../../src/network/identity.ts'
import { APIS, type ApiName } from '../../src/protocol/apis.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { RefusalLog } from '../../src/requests/refusal-log.ts'
import { serveRequest } from '../../src/requests/serve.ts'
import { NO_LOGGER } from '../log/storage.ts'
import { encode, messageOf } from './contents.ts'

const CONNECTION = { ...NO_LOGIN, remoteAddress: '127.0.0.1', isClosed: false, close() {} }
const GROUPS = { heartbeat: async () => {} }

function bytes(hex: string): Buffer {
  return Buffer.from(hex.replaceAll(/\s/g, ''), 'hex')
}

/** @param request without its size @returns the answer with its size */
async function ask(request: string): Promise<Buffer> {
  const broker = {
    groups: GROUPS,
    refusals: new RefusalLog(NO_LOGGER),
    counts: new Counts(),
  } as unknown as BrokerContext
  const answer = await serveRequest(broker, bytes(request), CONNECTION)
  return Buffer.concat(answer ?? [])
}

function written(api: ApiName, version: number, content: unknown): Buffer {
  return encode(messageOf(api, version, 'response'), content)
}

test('headers have tagged fields in flexible versions only', async () => {
  const old = await ask('000c 0003 00000001 0001 63  0001 67 00000002 0001 6d ffff')
  assert.deepEqual(old, bytes('0000000a 00000001  00000000 0000'))
  // The client has no name, which is a string of the old form in all versions.
  const flexible = await ask('000c 0004 00000001 ffff 00  02 67 00000002 02 6d 00 00')
  assert.deepEqual(flexible, bytes('0000000c 00000001 00  00000000 0000 00'))
  const tagged = await ask('000c 0004 00000001 ffff 01 05 02 aabb  02 67 00000002 02 6d 00 00')
  assert.deepEqual(tagged, flexible)
})

test('the answer of ApiVersions never has tagged fields in its header', async () => {
  const count = Object.keys(APIS).length
  const answer = await ask('0012 0003 00000007 0001 63 00  02 61 02 31 00')
  const [size, first] = [answer.subarray(0, 4), answer.subarray(4, 18)]
  assert.equal(size.readInt32BE(), answer.length - 4)
  assert.deepEqual(first, bytes(`00000007  0000 ${(count + 1).toString(16)} 0000 0000 000c 00`))
  // After the APIs come the throttle time, and three tagged fields with the features.
  const [group, transaction] = ['group', 'transaction'].map(name =>
    Buffer.from(`${name}.version`).toString('hex'),
  )
  const both = `03  0e ${group} 0001 0001 00  14 ${transaction} 0002 0002 00`
  const tagged = `03  00 2d ${both}  01 08 0000000000000001  02 2d ${both}`
  assert.deepEqual(answer.subarray(11 + 7 * count), bytes(`00000000 ${tagged}`))
})

test('ApiVersions of an unknown version is refused in the form of version 0', async () => {
  const answer = await ask('0012 0005 00000007 ffffffffffff')
  const count = Object.keys(APIS).length
  assert.equal(answer.length, 4 + 4 + 2 + 4 + 6 * count)
  const entries = `${count.toString(16).padStart(8, '0')} 0000 0000 000c`
  assert.deepEqual(answer.subarray(4, 20), bytes(`00000007  0023 ${entries}`))
})

test('other requests of an unknown kind or version are refused', () => {
  const refuses = (request: string, message: string): void => {
    const serve = (): unknown => serveRequest({} as BrokerContext, bytes(request), CONNECTION)
    assert.throws(serve, { name: 'ProtocolError', message })
  }
  refuses('000c 0005 00000001 ffff 00', 'Heartbeat has no version 5')
  refuses('0001 0011 00000001 ffff', 'Fetch has no version 17')
  refuses('0063 0000 00000001 ffff', 'there is no API 99')
  refuses('000c ffff 00000001 ffff', 'Heartbeat has no version -1')
  refuses('000c 0003 0000', 'a field of 4 bytes goes beyond the end of its message')
})

test('the answer of Produce', () => {
  const partition = {
    ...{ index: 1, errorCode: 0, baseOffset: 2 ** 32 + 258, logAppendTimeMs: -1 },
    ...{ logStartOffset: 0, recordErrors: [], errorMessage: null },
  }
  const responses = [{ name: 't', partitionResponses: [partition] }]
  const offsets = '0000000100000102 ffffffffffffffff 0000000000000000'
  assert.deepEqual(
    written('Produce', 7, { responses, throttleTimeMs: 3 }),
    bytes(`00000001 0001 74 00000001  00000001 0000 ${offsets}  00000003`),
  )
  assert.deepEqual(
    written('Produce', 9, { responses, throttleTimeMs: 3 }),
    bytes(`02 02 74 02  00000001 0000 ${offsets} 01 00 00  00 00000003 00`),
  )
})

test('the answer of Fetch', () => {
  const partition = {
    ...{ partitionIndex: 1, errorCode: 6, highWatermark: 5, lastStableOffset: 5 },
    ...{ logStartOffset: 2, abortedTransactions: null, preferredReadReplica: -1 },
  }
  const answer = (topic: object, more: object): unknown => {
    const responses = [{ ...topic, partitions: [{ ...partition, ...more }] }]
    return { throttleTimeMs: 0, errorCode: 0, sessionId: 0, responses }
  }
  const start = '00000000 00000001 0001 74 00000001'
  const offsets = '0000000000000005 0000000000000005'
  assert.deepEqual(
    written('Fetch', 4, answer({ topic: 't' }, { records: [bytes('aabb'), bytes('cc')] })),
    bytes(`${start}  00000001 0006 ${offsets} ffffffff 00000003 aabbcc`),
  )
  // No records are a length of 0, because clients reject null.
  assert.deepEqual(
    written('Fetch', 4, answer({ topic: 't' }, { records: [] })),
    bytes(`${start}  00000001 0006 ${offsets} ffffffff 00000000`),
  )
  const topicId = '01234567-89ab-cdef-0123-456789abcdef'
  const currentLeader = { leaderId: 2, leaderEpoch: 3 }
  assert.deepEqual(
    written('Fetch', 16, answer({ topicId }, { records: [], currentLeader })),
    bytes(`00000000 0000 00000000 02 ${topicId.replaceAll('-', '')} 02
      00000001 0006 ${offsets} 0000000000000002 00 ffffffff 01
      01 01 09 00000002 00000003 00
      00 00`),
  )
})
