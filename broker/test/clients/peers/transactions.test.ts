/**
 * Goal: Java's client uses the protocol of KIP-890 with the broker, also when an answer gets lost.
 * Method: faults count the requests that only the older protocol has, and drop an answer to EndTxn.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../../src/index.ts'
import { connect, valuesOf } from '../../testing/support.ts'
import { stepsOf } from '../checks/transactions.ts'
import { skipOf } from '../clients.ts'
import { JAVA } from './peer-clients.ts'

const OPTIONS = { skip: skipOf(JAVA), timeout: 180_000 }

test('Java adds nothing to a transaction itself, and gets an epoch for each', OPTIONS, async t => {
  await using broker = await Broker.start({
    topics: { from: { records: [{ value: 'copied' }] }, to: {} },
  })
  const passing = { until: Promise.resolve(), times: Number.POSITIVE_INFINITY }
  using partitions = broker.fault({ api: 'AddPartitionsToTxn', ...passing })
  using offsets = broker.fault({ api: 'AddOffsetsToTxn', ...passing })
  using lost = broker.fault({ api: 'EndTxn', drop: 'answer' })
  const steps = stepsOf(`a init id, a begin, a send 1, a commit, a begin, a send 2, a abort,
    a begin, a send 3, a commit`)
  assert.equal(await JAVA.transactions?.transact(broker.address, 'to', steps), '')
  await JAVA.transactions?.copy(broker.address, 'from', 'to', true)

  assert.deepEqual(await valuesOf(broker, 'to'), ['1', '3', 'copied'])
  await broker.consumed('from', 'from')
  assert.deepEqual([partitions.count, offsets.count, lost.count], [0, 0, 1])
  const client = await connect(t, broker)
  const described = await client.call('DescribeTransactions', 0, { transactionalIds: ['id'] })
  assert.equal(described.transactionStates[0].producerEpoch, 3)
})
