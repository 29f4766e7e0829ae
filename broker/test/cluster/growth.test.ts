/**
 * Goal: a single broker becomes three with one restart. It keeps its id, its log-acknowledged
 * records and its open transactions, and producers get no error while the others join.
 * Method: real brokers, and requests that are not repeated.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../../test/support/until.ts'
import { Broker } from '../../src/index.ts'
import { batchBytes } from '../batches.ts'
import { createTopic, withClient } from '../support/wire-client.ts'
import { produceBatch } from '../support/wire-records.ts'
import { endsOf, WireProducer } from '../transactions/calls.ts'
import { TIMEOUT, whenListed } from './calls.ts'
import { Members } from './members.ts'

test('one broker becomes three under load, and then may fail', TIMEOUT, async () => {
  await using members = await Members.open()
  const { cluster: _, ...metastore } = members.metastoreOf(1)
  const single = await members.start(1, { metastore })
  const { clusterId } = single.store
  await createTopic(single.address, 'fast', 1, { 'waymark.acknowledge': 'log' })
  await createTopic(single.address, 'plain', 1)
  await createTopic(single.address, 'paid', 1)
  let sent = 0
  const sendBoth = async ({ address }: Broker): Promise<void> => {
    const bytes = batchBytes({ values: [String(sent)], timestamps: [Date.now()] })
    for (const topic of ['fast', 'plain']) {
      const answer = await withClient(address, client => produceBatch(client, topic, 0, bytes))
      assert.deepEqual([answer.errorCode, answer.baseOffset], [0, sent])
    }
    sent++
  }
  using payer = await WireProducer.start(single.address)
  assert.deepEqual([await payer.add('paid'), await payer.send('paid', 'before')], [0, 0])
  await sendBoth(single)
  await using replica = await Broker.start({ source: { objectStore: members.bucket, clusterId } })
  await single.close()

  const first = await members.start(1)
  await sendBoth(first)
  const joining = Promise.all([members.start(2), members.start(3)])
  const others: Broker[] = []
  void joining.then(started => others.push(...started))
  await until('the others vote', async () => {
    await sendBoth(first)
    const reports = await Promise.all(others.map(({ store }) => store.status()))
    return reports.length > 0 && reports.every(({ shards }) => shards[0].role === 'follower')
  })
  const [second] = await joining
  await whenListed(first.address, [1, 2, 3])
  await sendBoth(first)
  assert.equal(second.store.clusterId, clusterId)

  await first.close()
  payer.address = second.address
  await payer.surely(() => payer.send('paid', 'after'))
  assert.deepEqual(await endsOf(second.address, 'paid'), [0, 2])
  await payer.surely(() => payer.end(true))
  const values = Array.from({ length: sent }, (_, i) => String(i))
  const expected = { fast: values, plain: values, paid: ['before', 'after'] }
  const leader = others[(second.store.leaderOf(0)?.nodeId ?? 2) - 2]
  for (const [topic, wanted] of Object.entries(expected)) {
    for (const reader of [leader, replica]) {
      await until(`${topic} is whole`, async () => {
        await leader.store.shipTail()
        const records = await reader.records(topic, { encoding: 'utf8' })
        return String(records.map(({ value }) => value)) === String(wanted)
      })
    }
  }
})
