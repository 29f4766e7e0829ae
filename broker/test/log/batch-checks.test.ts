/**
 * Goal: the invariants of log/batch-checks.ts hold, whenever and however a thread answers.
 * Method: the test is the pool. It keeps the requests, and answers or fails them in its own order.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { nextTurn } from 'waymark/internal'
import { BatchChecks, type CheckParts } from '../../src/log/batch-checks.ts'
import type { Checking } from '../../src/log/check-pool.ts'
import { THREAD_DECODED_BYTES_MAX, verdictsOf } from '../../src/log/check-task.ts'
import type { RequestChecks } from '../../src/log/request-checks.ts'
import { Counts } from '../../src/metrics/counts.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { produce } from '../../src/requests/produce.ts'
import { TopicConfigs } from '../../src/topics/configs.ts'
import { batchBytes } from '../batches.ts'
import { COMPRESSED } from '../compressors.ts'
import { parameters } from '../mutations.ts'
import { IN_PLACE } from '../support/long-work.ts'
import { newContext } from '../topics/context.ts'
import { newClient, openStorage, withCalls } from './storage.ts'

const PLAIN = new TopicConfigs(new Map())

const ALWAYS = { hasTime: () => true, admits: () => true }

function newChecks(parts: Partial<CheckParts> = {}): {
  checks: BatchChecks
  held: Checking[]
  counts: Counts
} {
  const held: Checking[] = []
  const pool = {
    size: 1,
    isReady: () => true,
    add: (checking: Checking) => void held.push(checking),
    async close() {},
  }
  const counts = new Counts()
  const usual = { pool, longWork: IN_PLACE, requestBytesMax: 2 ** 26, counts, turns: ALWAYS }
  return { checks: new BatchChecks({ ...usual, ...parts }), held, counts }
}

function answer({ request, onVerdicts }: Checking): void {
  onVerdicts(verdictsOf(request))
}

/** The batch as it lies in the frame of a large request. */
function inFrame(batch: Buffer): Buffer {
  const bytes = Buffer.from(new SharedArrayBuffer(batch.length + 16_384), 40, batch.length)
  bytes.set(batch)
  return bytes
}

function send<T>(
  checks: BatchChecks,
  connection: object,
  bytes: Buffer,
  append: (checks: RequestChecks) => T,
  configs = PLAIN,
): Promise<T> {
  return checks.inTurn({
    connection,
    candidates: () => [[bytes, configs]],
    append: async checks => append(checks),
  })
}

test('requests get their turns in the order of their connection, and wait for no other', () => {
  const step = fc.record({
    kind: fc.constantFrom('large', 'large', 'small', 'verdict'),
    choice: fc.nat(100),
  })
  const property = fc.property(fc.array(step, { maxLength: 40, size: 'max' }), steps => {
    const { checks, held } = newChecks()
    const connections = [0, 1].map(() => ({
      sent: 0,
      turns: [] as number[],
      checking: [] as number[],
    }))
    const owners: [(typeof connections)[number], number][] = []
    for (const { kind, choice } of steps) {
      if (kind !== 'verdict') {
        const connection = connections[choice % 2]
        const number = connection.sent++
        if (kind === 'large') {
          owners.push([connection, number])
          connection.checking.push(number)
        }
        const bytes = kind === 'large' ? inFrame(batchBytes()) : batchBytes()
        void send(checks, connection, bytes, () => connection.turns.push(number))
      } else if (held.length > 0) {
        const at = choice % held.length
        const [[{ checking }, number]] = owners.splice(at, 1)
        checking.splice(checking.indexOf(number), 1)
        answer(held.splice(at, 1)[0])
      }
      for (const { sent, turns, checking } of connections) {
        assert.deepEqual(turns, [...new Array(checking[0] ?? sent).keys()])
      }
    }
  })
  fc.assert(property, parameters(50))
})

test('after its thread has died, a connection gets no turn, and others go on', async () => {
  const { checks, held } = newChecks()
  const [broken, sound] = [{}, {}]
  const turns: string[] = []
  const sendNamed = (name: string, connection: object, bytes = inFrame(batchBytes())) =>
    send(checks, connection, bytes, () => turns.push(name))
  const refused = [
    sendNamed('before', broken),
    sendNamed('on the thread', broken),
    sendNamed('small', broken, batchBytes()),
  ]
  const other = sendNamed('other', sound)
  held[1].onFailure(new Error('it has died'))
  answer(held[0])
  answer(held[2])
  refused.push(sendNamed('later', broken), sendNamed('later and small', broken, batchBytes()))
  await Promise.all([other, ...refused.map(one => assert.rejects(one, /it has died/))])
  assert.deepEqual([turns, held.length], [['other'], 3])
})

test('a verdict is used as it is, unless its topic has other configs by then', async () => {
  const { checks, held, counts } = newChecks()
  const compacted = new TopicConfigs(new Map([['cleanup.policy', 'compact']]))
  const bytes = inFrame(batchBytes())
  const done = send(checks, {}, bytes, request => {
    assert.equal(request.admit(bytes, PLAIN).bytes, bytes)
    assert.equal(counts.checkMs.main, 0)
    assert.throws(() => request.admit(bytes, compacted), { code: ERROR.INVALID_RECORD })
  })
  answer(held[0])
  await done
})

test('a batch that decodes to more than a thread has room for is long work', async () => {
  const { checks, held } = newChecks()
  const configs = new TopicConfigs(new Map([['max.decompressed.message.bytes', String(2 ** 26)]]))
  const value = Buffer.alloc(THREAD_DECODED_BYTES_MAX)
  const bytes = inFrame(batchBytes({ value, codec: COMPRESSED.zstd }))
  const admitting = send(checks, {}, bytes, request => request.admit(bytes, configs), configs)
  assert.equal(verdictsOf(held[0].request), undefined)
  answer(held[0])
  assert.equal((await admitting).recordCount, 1)
})

test('a line takes a step for each request, and close() waits for the last', async () => {
  let steps = 0
  let goOn = (): void => {}
  const admits = (later: () => void): boolean => {
    goOn = later
    return steps-- > 0
  }
  const { checks, held } = newChecks({ turns: { hasTime: () => false, admits } })
  const connection = {}
  let appended = 0
  for (const bytes of [inFrame(batchBytes()), ...Array.from({ length: 6 }, () => batchBytes())]) {
    void send(checks, connection, bytes, () => appended++)
  }
  let isClosed = false
  void checks.close().then(() => {
    isClosed = true
  })
  answer(held[0])
  for (const expected of [0, 3, 6]) {
    await nextTurn()
    assert.deepEqual([appended, isClosed], [expected, false])
    steps = 3
    goOn()
  }
  await nextTurn()
  assert.deepEqual([appended, isClosed], [7, true])
})

test('connections take turns at long work, and a cheap request waits for none of it', async () => {
  const { checks } = newChecks()
  const packed = batchBytes({ value: Buffer.alloc(600_000), codec: COMPRESSED.gzip })
  // A request's frame has memory of its own, by whose size the request counts as small.
  const costly = (): Buffer => Buffer.alloc(packed.length, packed)
  const order: string[] = []
  const connections = { a: {}, b: {}, c: {} }
  const sent = (['a', 'a', 'a', 'b', 'c'] as const).map(name =>
    send(checks, connections[name], name === 'c' ? batchBytes() : costly(), () => order.push(name)),
  )
  await Promise.all(sent)
  assert.deepEqual([order[0], order.slice(1, 3).sort()], ['c', ['a', 'b']])
})

test('a batch is checked again before its turn if its topic has got other limits', async () => {
  const { checks, held, counts } = newChecks()
  const bytes = inFrame(batchBytes())
  let configs = PLAIN
  const refused = checks.inTurn({
    connection: {},
    candidates: () => [[bytes, configs]],
    async append(request) {
      const before = counts.checkMs.main
      assert.throws(() => request.admit(bytes, configs), { code: ERROR.INVALID_RECORD })
      assert.equal(counts.checkMs.main, before)
    },
  })
  configs = new TopicConfigs(new Map([['cleanup.policy', 'compact']]))
  answer(held[0])
  await refused
})

test('a thread gets only batches for partitions that are led, which are looked up again', async () => {
  await using storage = await openStorage()
  const { checks, held } = newChecks()
  const broker = { ...(await newContext(storage)), checks }
  await broker.topics.create('tea', { partitions: 1, replicationFactor: 1, configs: new Map() })
  const ask = async (
    name: string,
    index: number,
    context = broker,
  ): Promise<number | undefined> => {
    const topicData = [{ name, partitionData: [{ index, records: [inFrame(batchBytes())] }] }]
    const request = { transactionalId: null, acks: -1, timeoutMs: 0, topicData }
    const answer = await produce.handle(context, request, { ...newClient(9), connection: {} })
    return answer?.responses[0].partitionResponses[0].errorCode
  }
  const follower = { ...broker, logs: storage.newLogs({ nodeId: 2 }) }
  assert.equal(await ask('coffee', 0), ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  assert.equal(await ask('tea', 1), ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  assert.equal(await ask('tea', 0, follower), ERROR.NOT_LEADER_OR_FOLLOWER)
  assert.equal(held.length, 0)

  let isDeleted = false
  const get = (name: string) => (isDeleted ? undefined : broker.topics.get(name))
  const deleted = ask('tea', 0, { ...broker, topics: withCalls(broker.topics, { get }) })
  const deposed = ask('tea', 0)
  isDeleted = true
  answer(held[0])
  assert.equal(await deleted, ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  await broker.logs.close()
  answer(held[1])
  assert.equal(await deposed, ERROR.NOT_LEADER_OR_FOLLOWER)
})
