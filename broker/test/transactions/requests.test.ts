/**
 * Goal: each request of a transaction gets the answer that its state calls for.
 * Method: producers at the level of requests, with the old versions and with those of KIP-890.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { MetastoreError, PartitionRecords } from 'waymark'
import { groupRowsOf, offsetKeys } from '../../src/groups/rows.ts'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { unfenced } from '../../src/topics/writes.ts'
import { EPOCH_MAX } from '../../src/transactions/changes.ts'
import {
  ID_KEY,
  shardOfTransaction,
  transactionRow,
  transactionRowsOf,
} from '../../src/transactions/rows.ts'
import { call, commit } from '../cluster/calls.ts'
import { joinAlone } from '../groups/calls.ts'
import { startBroker } from '../support/kit.ts'
import { pauseAtRandom } from '../support/random-pauses.ts'
import { createTopic, deleteTopic, withClient } from '../support/wire-client.ts'
import { send, valuesOf } from '../testing/support.ts'
import { endsOf, NEW, OLD, offsetOf, WireProducer } from './calls.ts'

pauseAtRandom()

const { NONE, INVALID_TXN_STATE, PRODUCER_FENCED, INVALID_PRODUCER_EPOCH } = ERROR
const broker = await Broker.start()
const { address } = broker
after(() => broker.close())

/** A new topic. Its name also serves for a group. */
async function newTopic(partitions = 1): Promise<string> {
  const name = crypto.randomUUID()
  await createTopic(address, name, partitions)
  return name
}

for (const [protocol, versions] of Object.entries({ 'the old protocol': OLD, 'KIP-890': NEW })) {
  describe(protocol, () => {
    test('a commit shows its records and offsets at once, and an abort never', async () => {
      const topic = await newTopic(2)
      using producer = await WireProducer.start(address, undefined, versions)
      for (const [i, isCommit] of [true, false, true].entries()) {
        const before = await valuesOf(broker, topic)
        for (const partition of [0, 1]) await producer.write(topic, `${i}.${partition}`, partition)
        await producer.consume(topic, topic, i + 10)
        assert.deepEqual(await valuesOf(broker, topic), before)
        assert.equal(await offsetOf(address, topic, topic), 'held')
        assert.equal(await offsetOf(address, topic, topic, false), [-1, 10, 10][i])
        assert.equal(await producer.end(isCommit), NONE)
        assert.deepEqual(await endsOf(address, topic, 1), [2 * i + 2, 2 * i + 2])
        assert.equal(await offsetOf(address, topic, topic), [10, 10, 12][i])
      }
      assert.deepEqual(await valuesOf(broker, topic), ['0.0', '2.0', '0.1', '2.1'])
      assert.equal(producer.producerEpoch, versions === NEW ? 3 : 0)
    })

    test('EndTxn may be repeated, but not with the other outcome', async () => {
      const topic = await newTopic()
      using producer = await WireProducer.start(address, undefined, versions)
      assert.equal(await producer.end(true), INVALID_TXN_STATE, 'nothing is ongoing')
      for (const isCommit of [true, false]) {
        await producer.write(topic, 'a')
        const { identity } = producer
        assert.equal(await producer.end(isCommit), NONE)
        const next = producer.identity
        assert.equal(await producer.end(!isCommit, identity), INVALID_TXN_STATE)
        Object.assign(producer, identity)
        assert.equal(await producer.end(isCommit), NONE)
        assert.deepEqual(producer.identity, next)
      }
      assert.deepEqual(await endsOf(address, topic), [4, 4])
    })

    test('a successor aborts the transaction, and fences its producer', async () => {
      const topic = await newTopic()
      using old = await WireProducer.start(address, undefined, versions)
      await old.write(topic, 'old')
      await old.consume(topic, topic, 5)
      using next = await WireProducer.start(address, old.transactionalId, versions)
      assert.deepEqual(next.identity, { producerId: old.producerId, producerEpoch: 1 })
      assert.deepEqual(await endsOf(address, topic), [2, 2])
      assert.equal(await offsetOf(address, topic, topic), -1)
      const fenced = [() => old.add(topic), () => old.addGroup(topic), () => old.init(true)]
      for (const ask of [...fenced, () => old.end(true), () => old.end(false)]) {
        assert.equal(await ask(), PRODUCER_FENCED)
      }
      assert.equal(await old.send(topic, 'late'), INVALID_PRODUCER_EPOCH)
      assert.equal(await old.send(await newTopic(), 'late'), INVALID_PRODUCER_EPOCH)
      assert.equal(await old.offset(topic, topic, 6), INVALID_PRODUCER_EPOCH)
      await next.write(topic, 'next')
      assert.equal(await next.end(true), NONE)
      assert.deepEqual(await valuesOf(broker, topic), ['next'])
    })

    test('another producer id, or an unknown transactional id, is refused', async () => {
      const topic = await newTopic()
      using known = await WireProducer.start(address, undefined, versions)
      using unknown = Object.assign(new WireProducer(address, undefined, versions), known.identity)
      known.producerId += 1_000_000
      for (const one of [known, unknown]) {
        const codes = [
          ...[await one.add(topic), await one.addGroup(topic), await one.send(topic, 'a')],
          ...[await one.offset(topic, topic, 1), await one.end(false)],
        ]
        assert.deepEqual(codes, Array(5).fill(ERROR.INVALID_PRODUCER_ID_MAPPING))
      }
      assert.equal(await known.init(true), PRODUCER_FENCED)
    })

    test('after the last epoch a producer gets a new id', async () => {
      const topic = await newTopic()
      using producer = await WireProducer.start(address, undefined, versions)
      const { store } = broker
      const rows = transactionRowsOf(store, shardOfTransaction(store, producer.transactionalId))
      const key = ID_KEY + producer.transactionalId
      const row = transactionRow.decode((await rows.get(key)) as Uint8Array)
      const value = transactionRow.encode({ ...row, producerEpoch: EPOCH_MAX })
      await unfenced.writeOffline(rows, [{ type: 'put', key, value }])
      producer.producerEpoch = EPOCH_MAX
      await producer.write(topic, 'last')
      assert.equal(await producer.end(true), NONE)
      if (versions === OLD) assert.equal(await producer.init(true), NONE)
      assert.notEqual(producer.producerId, row.producerId)
      assert.equal(producer.producerEpoch, 0)
      await producer.write(topic, 'first')
      assert.equal(await producer.end(true), NONE)
      assert.deepEqual(await valuesOf(broker, topic), ['last', 'first'])
    })
  })
}

test('versions that do not know PRODUCER_FENCED get INVALID_PRODUCER_EPOCH', async () => {
  const topic = await newTopic()
  using old = await WireProducer.start(address, undefined, { ...OLD, Init: 3, Add: 1, EndTxn: 1 })
  using _ = await WireProducer.start(address, old.transactionalId)
  const codes = [await old.add(topic), await old.addGroup('g'), await old.end(true)]
  assert.deepEqual([...codes, await old.init(true)], Array(4).fill(INVALID_PRODUCER_EPOCH))
})

test('a partition or group that was not added is refused', async () => {
  const topic = await newTopic(2)
  using producer = await WireProducer.start(address)
  assert.equal(await producer.end(false), INVALID_TXN_STATE)
  assert.equal(await producer.send(topic, 'a'), INVALID_TXN_STATE)
  const codes = await producer.addEach(topic, [0, 2])
  assert.deepEqual(codes, [ERROR.OPERATION_NOT_ATTEMPTED, ERROR.UNKNOWN_TOPIC_OR_PARTITION])
  await producer.write(topic, 'a', 1)
  assert.equal(await producer.send(topic, 'a'), INVALID_TXN_STATE)
  assert.equal(await producer.offset(topic, topic, 1), INVALID_TXN_STATE)
  producer.versions = { ...OLD, Produce: 11, TxnOffsetCommit: 4 }
  assert.equal(await producer.send(topic, 'a'), ERROR.TRANSACTION_ABORTABLE)
  assert.equal(await producer.offset(topic, topic, 1), ERROR.TRANSACTION_ABORTABLE)
  assert.deepEqual(await endsOf(address, topic), [0, 0])
  assert.equal(await offsetOf(address, topic, topic), -1)
})

test('a producer with an open transaction cannot send a plain batch', async () => {
  const topic = await newTopic()
  using producer = await WireProducer.start(address)
  await producer.write(topic, 'a')
  const plain = { ...producer.identity, baseSequence: 1 }
  const { errorCode } = await withClient(address, client => send(client, topic, 'b', plain))
  assert.equal(errorCode, INVALID_TXN_STATE)
})

test('an InitProducerId that names its producer may be repeated, until a successor', async () => {
  using producer = await WireProducer.start(address)
  const first = producer.identity
  for (let i = 0; i < 2; i++) {
    assert.equal(await Object.assign(producer, first).init(true), NONE)
    assert.equal(producer.producerEpoch, 1)
  }
  using _ = await WireProducer.start(address, producer.transactionalId)
  assert.equal(await producer.init(true), PRODUCER_FENCED)
  assert.equal(await Object.assign(producer, first).init(true), PRODUCER_FENCED)
})

test('EndTxn 5 aborts with nothing ongoing, and never tells the epoch of a successor', async () => {
  using producer = await WireProducer.start(address, undefined, NEW)
  const first = producer.identity
  assert.equal(await producer.end(false), NONE)
  assert.equal(producer.producerEpoch, 1)
  using _ = await WireProducer.start(address, producer.transactionalId, NEW)
  assert.equal(await producer.end(false, first), PRODUCER_FENCED)
})

test('one Produce adds a thousand partitions with a few writes', async t => {
  const topic = await newTopic(1000)
  using producer = await WireProducer.start(address, undefined, NEW)
  const all = Array.from({ length: 1000 }, (_, i) => i)
  // The first batches also load the partitions, one after the other.
  assert.equal(await producer.send(topic, 'a', ...all), NONE)
  assert.equal(await producer.end(false), NONE)
  const encode = t.mock.method(transactionRow, 'encode')
  assert.equal(await producer.send(topic, 'b', ...all), NONE)
  assert.ok(encode.mock.callCount() <= 10, `${encode.mock.callCount()} writes`)
  assert.equal(await producer.end(true), NONE)
  assert.deepEqual(await valuesOf(broker, topic), Array(1000).fill('b'))
})

test('timeouts, ids and offsets beyond their limits are refused', async () => {
  using producer = await WireProducer.start(address, 'i'.repeat(1024))
  for (const timeoutMs of [0, 3_600_001]) {
    const code = await Object.assign(producer, { timeoutMs }).init()
    assert.equal(code, ERROR.INVALID_TRANSACTION_TIMEOUT)
  }
  using long = new WireProducer(address, 'i'.repeat(1025))
  assert.equal(await long.init(), ERROR.INVALID_REQUEST)
  assert.equal(await producer.addGroup('g'.repeat(1025)), ERROR.INVALID_GROUP_ID)
  const topic = await newTopic(300)
  const offsets = (count: number, length: number) =>
    Array.from({ length: count }, (_, partitionIndex) => {
      return { partitionIndex, committedOffset: 7, committedMetadata: 'm'.repeat(length) }
    })
  assert.equal(await producer.addGroup(topic), NONE)
  const offset = (count: number, length: number) =>
    producer.offset(topic, topic, offsets(count, length))
  assert.equal(await offset(1, 4097), ERROR.OFFSET_METADATA_TOO_LARGE)
  assert.equal(await offset(300, 4096), ERROR.INVALID_COMMIT_OFFSET_SIZE)
  assert.equal(await offsetOf(address, topic, topic), -1)
  assert.equal(await offset(253, 4096), NONE)
  assert.equal(await producer.end(true), NONE)
  assert.equal(await offsetOf(address, topic, topic), 7)
})

test('a write whose fate is unknown gets an error that clients retry', async t => {
  const topic = await newTopic()
  using producer = await WireProducer.start(address, undefined, { ...OLD, Produce: 12 })
  const { prototype } = PartitionRecords
  const { batch } = prototype
  async function value(this: PartitionRecords, ...given: Parameters<typeof batch>): Promise<void> {
    await batch.apply(this, given)
    throw new MetastoreError('INDETERMINATE', 'no answer')
  }
  // The inherited method is frozen, so a mock of node:test could not be taken back.
  Object.defineProperty(prototype, 'batch', { value, configurable: true })
  const restore = (): unknown => Reflect.deleteProperty(prototype, 'batch')
  t.after(restore)
  assert.equal(await producer.send(topic, 'a'), ERROR.NOT_ENOUGH_REPLICAS)
  assert.equal(await producer.addGroup(topic), ERROR.COORDINATOR_NOT_AVAILABLE)
  assert.equal(await producer.end(true), ERROR.COORDINATOR_NOT_AVAILABLE)
  restore()
  await producer.reaches('CompleteCommit')
  assert.equal(await producer.end(true), NONE)
})

test('offsets need the present generation, if the request names a member', async () => {
  const topic = await newTopic()
  using producer = await WireProducer.start(address, undefined, NEW)
  await withClient(address, client => joinAlone(client, Buffer.alloc(1)))
  const { groups } = await call(address, 'DescribeGroups', 4, { groups: ['g'] })
  const [{ memberId }] = groups[0].members
  const offset = (memberId: string, generationId: number): Promise<number> =>
    producer.offset('g', topic, 3, { memberId, generationId })
  assert.equal(await offset('stranger', 1), ERROR.UNKNOWN_MEMBER_ID)
  assert.equal(await offset(memberId, 0), ERROR.ILLEGAL_GENERATION)
  assert.equal(await offsetOf(address, 'g', topic), -1)
  assert.deepEqual([await offset(memberId, 1), await offset('', -1)], [NONE, NONE])
  assert.equal(await producer.end(true), NONE)
  assert.equal(await offsetOf(address, 'g', topic), 3)
})

test("a commit is answered only when the bucket has the transaction's offsets", async t => {
  await using kit = await startBroker()
  await kit.createTopic('topic')
  const { store, address } = kit.broker
  using producer = await WireProducer.start(address)
  await producer.consume('group', 'topic', 7)
  const rows = groupRowsOf(store, 'group')
  let isShipped = false
  t.mock.method(store, 'shipTail', async () => {
    for await (const _ of rows.scan(offsetKeys('group'))) isShipped = true
  })
  assert.equal(await producer.end(true), NONE)
  assert.ok(isShipped)
})

test('the later offset wins, whichever transaction ends first', async () => {
  const topic = await newTopic()
  using first = await WireProducer.start(address)
  using second = await WireProducer.start(address)
  await first.consume(topic, topic, 1)
  await second.consume(topic, topic, 2)
  assert.equal(await second.end(true), NONE)
  assert.equal(await offsetOf(address, topic, topic), 'held')
  assert.equal(await first.end(true), NONE)
  assert.equal(await offsetOf(address, topic, topic), 2)
  await first.consume(topic, topic, 3)
  assert.equal(await commit(address, topic, topic, 4), NONE)
  assert.equal(await first.end(true), NONE)
  assert.equal(await offsetOf(address, topic, topic), 4)
})

test('a deleted topic or group does not keep a transaction from ending', async () => {
  const [kept, deleted] = [await newTopic(), await newTopic()]
  using producer = await WireProducer.start(address)
  for (const topic of [kept, deleted]) await producer.write(topic, 'a')
  await producer.consume(kept, kept, 1)
  await deleteTopic(address, deleted)
  const { results } = await call(address, 'DeleteGroups', 2, { groupsNames: [kept] })
  assert.equal(results[0].errorCode, NONE)
  assert.equal(await producer.end(true), NONE)
  assert.equal((await producer.describe()).transactionState, 'CompleteCommit')
  assert.deepEqual(await valuesOf(broker, kept), ['a'])
  assert.equal(await offsetOf(address, kept, kept), -1)
})

test('transactions are described, and listed by state, producer and age', async () => {
  const topic = await newTopic(2)
  using idle = new WireProducer(address)
  assert.equal((await idle.describe()).errorCode, ERROR.TRANSACTIONAL_ID_NOT_FOUND)
  await idle.init()
  using busy = await WireProducer.start(address)
  await busy.add(topic, 1, 0)
  const { transactionStartTimeMs, ...described } = await busy.describe()
  assert.ok(transactionStartTimeMs > 0)
  assert.deepEqual(described, {
    ...{ errorCode: NONE, transactionalId: busy.transactionalId, transactionState: 'Ongoing' },
    ...{ transactionTimeoutMs: busy.timeoutMs, ...busy.identity },
    topics: [{ topic, partitions: [1, 0] }],
  })
  const producerIdFilters = [idle.producerId, busy.producerId]
  const list = async (stateFilters: string[], durationFilter = -1): Promise<string[]> => {
    const filters = { stateFilters, producerIdFilters, durationFilter }
    const answer = await call(address, 'ListTransactions', 1, filters)
    const states = answer.transactionStates.map(({ transactionState }) => transactionState)
    return [...states.sort(), ...answer.unknownStateFilters.map(name => `${name}?`)]
  }
  assert.deepEqual(await list([]), ['Empty', 'Ongoing'])
  assert.deepEqual(await list(['Empty', 'Dead', 'Other']), ['Empty', 'Other?'])
  assert.deepEqual(await list(['Ongoing'], 200_000), [])
  await broker.advanceTime(200_001)
  assert.deepEqual(await list(['Ongoing'], 200_000), ['Ongoing'])
})
