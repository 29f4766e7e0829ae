/**
 * Goal: a request for thousands of partitions is decoded, begun and answered in steps, and keeps
 * its place among the requests of its connection.
 * Method: a real broker, whose clock says that each step takes a whole turn.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock } from 'waymark/internal'
import { STEP_ITEMS } from '../../src/base/in-slices.ts'
import { TURN_MS } from '../../src/base/turns.ts'
import { Logs } from '../../src/log/logs.ts'
import { APIS, type RequestOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { complete } from '../../src/protocol/sketch.ts'
import { WireReader, WireWriter } from '../../src/protocol/wire.ts'
import { decode, ELEMENTS_AT_ONCE, encode } from '../../src/requests/coding.ts'
import { batchBytes } from '../batches.ts'
import { createWith, partitionsAt, reassign } from '../cluster/calls.ts'
import { call, startBroker } from '../support/kit.ts'
import { Pauses } from '../support/pauses.ts'
import { WireClient } from '../support/wire-client.ts'
import { produceBatch } from '../support/wire-records.ts'

const WIDE = 2 * ELEMENTS_AT_ONCE

/** Counts calls, and keeps the most that one turn of the event loop had. */
class TurnCount {
  most = 0
  #count = 0

  add(): void {
    if (this.#count++ === 0) {
      setImmediate(() => {
        this.#count = 0
      })
    }
    this.most = Math.max(this.most, this.#count)
  }
}

test('a wide message is decoded and encoded in steps', async t => {
  let now = 0
  t.mock.method(clock, 'monotonicMs', () => (now += TURN_MS))
  const numbers = new TurnCount()
  const { request } = APIS.OffsetFetch
  const partitionIndexes = [...new Array(WIDE).keys()]
  const content = complete<RequestOf<'OffsetFetch'>>(request.fields, {
    topics: [{ name: 'tea', partitionIndexes }],
  })
  const { int32 } = WireWriter.prototype
  t.mock.method(WireWriter.prototype, 'int32', function (this: WireWriter, value: number) {
    numbers.add()
    int32.call(this, value)
  })
  const head = { version: 5, correlationId: 1, hasTags: false }
  const { result: writer } = await encode(request, content, head)
  const reader = new WireReader(Buffer.concat(writer.takeFrame()), 8)
  reader.int32 = () => {
    numbers.add()
    return WireReader.prototype.int32.call(reader)
  }
  assert.deepEqual((await decode(request, reader, 5)).result, content)
  assert.equal(reader.elementCount, WIDE + 1)
  assert.ok(numbers.most <= WIDE / 4, `a turn had ${numbers.most} numbers`)
})

test('wide requests begin in steps, and no Produce overtakes one', async t => {
  await using kit = await startBroker()
  await kit.createTopic('tea')
  await kit.produce('tea')
  using client = await WireClient.connect(kit.broker.address)
  const lookups = new TurnCount()
  const { get } = Logs.prototype
  Logs.prototype.get = function (topicId, partition) {
    lookups.add()
    return get.call(this, topicId, partition)
  }
  t.after(() => Object.assign(Logs.prototype, { get }))

  const batch = batchBytes()
  const partitionData = Array.from({ length: WIDE }, () => ({ index: 0, records: [batch] }))
  const topicData = [{ name: 'tea', partitionData }]
  const [wide, next] = await Promise.all([
    client.call('Produce', 9, { transactionalId: null, acks: -1, timeoutMs: 0, topicData }),
    produceBatch(client, 'tea', 0, batch),
  ])
  const offsets = wide.responses[0].partitionResponses.map(({ baseOffset }) => baseOffset)
  assert.deepEqual([...offsets, next.baseOffset], [...new Array(WIDE + 2).keys()].slice(1))

  const partitions = new Array(WIDE).fill({ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 0 })
  const epochs = { replicaId: -1, topics: [{ topic: 'tea', partitions }] }
  const { topics } = await client.call('OffsetForLeaderEpoch', 3, epochs)
  assert.equal(topics[0].partitions.length, WIDE)

  const wanted = { partition: 0, currentLeaderEpoch: -1, fetchOffset: WIDE + 2 }
  const sketch = { topics: [{ topic: 'tea', partitions: new Array(WIDE).fill(wanted) }] }
  const fetch = complete<RequestOf<'Fetch'>>(APIS.Fetch.request.fields, sketch)
  const { responses } = await client.call('Fetch', 11, fetch)
  const served = responses[0].partitions.filter(({ errorCode }) => errorCode === ERROR.NONE)
  assert.equal(served.length, WIDE)
  // The count is reset within a turn, so it may span two.
  assert.ok(lookups.most <= 3 * STEP_ITEMS, `a turn had ${lookups.most} partitions`)
})

test('long texts and many tagged fields are decoded in steps', async t => {
  const pauses = new Pauses(t)
  const { request } = APIS.Metadata
  const topics = Array.from({ length: 40 }, (_, i) => ({ name: `${i}`.repeat(15_000) }))
  const content = complete<RequestOf<'Metadata'>>(request.fields, { topics })
  const { result: writer } = await encode(request, content, {
    version: 9,
    correlationId: 1,
    hasTags: false,
  })
  const message = Buffer.concat(writer.takeFrame()).subarray(8)
  assert.ok(pauses.count >= 10)
  pauses.count = 0
  assert.deepEqual((await decode(request, new WireReader(message), 9)).result, content)
  assert.ok(pauses.count >= 10)

  // A count of 2^14, and so many fields of the tag 0 without bytes.
  const tags = Buffer.concat([Buffer.of(0x80, 0x80, 1), Buffer.alloc(2 ** 15)])
  const [none, name, flags] = [Buffer.of(0), Buffer.of(2, 2, 97), Buffer.of(0, 0, 0)]
  for (const parts of [
    [tags, name, none, flags, none],
    [none, name, tags, flags, none],
    [none, name, none, flags, tags],
  ]) {
    pauses.count = 0
    const reader = new WireReader(Buffer.concat(parts))
    assert.equal((await decode(request, reader, 9, true)).result.topics?.[0].name, 'a')
    assert.equal(reader.remaining, 0)
    assert.ok(pauses.count >= 30)
  }
})

test('no Produce overtakes one whose rights are judged in steps', async t => {
  await using kit = await startBroker({ acls: { allowIfNoAcls: true } })
  await kit.createTopic('tea')
  await kit.produce('tea')
  using client = await WireClient.connect(kit.broker.address)
  new Pauses(t)
  const batch = batchBytes()
  const count = 4 * STEP_ITEMS
  const entry = { name: 'tea', partitionData: [{ index: 0, records: [batch] }] }
  const topicData = new Array(count).fill(entry)
  const [, next] = await Promise.all([
    client.call('Produce', 9, { transactionalId: null, acks: -1, timeoutMs: 0, topicData }),
    produceBatch(client, 'tea', 0, batch),
  ])
  assert.equal(next.baseOffset, 1 + count)
})

test('a wide reassignment is judged again if its topic has changed during a pause', async t => {
  await using kit = await startBroker()
  const { address } = kit.broker
  await createWith(address, 'tea', 1, 2)
  const count = STEP_ITEMS + 1
  const growth = { topics: [{ name: 'tea', count, assignments: null }] }
  new Pauses(t).during = index => index === 0 && call(address, 'CreatePartitions', 3, growth)
  const codes = await reassign(address, 'tea', new Array(count).fill([2, 1]))
  assert.deepEqual(codes, new Array(count).fill(ERROR.NONE))
  assert.deepEqual((await partitionsAt(address, 'tea'))[count - 1].replicaNodes, [2, 1])

  const entryOf = (length: number, replicas: number[]) => ({
    name: 'tea',
    partitions: Array.from({ length }, (_, partitionIndex) => ({ partitionIndex, replicas })),
  })
  const topics = [entryOf(count, [1, 2]), entryOf(1, [1])]
  const request = { allowReplicationFactorChange: true, topics }
  await call(address, 'AlterPartitionReassignments', 1, request)
  const [first, second] = await partitionsAt(address, 'tea')
  assert.deepEqual([first.replicaNodes, second.replicaNodes], [[1], [1, 2]])
})
