/**
 * Goal: clients commit and abort transactions, with offsets too, a producer fences its predecessor,
 * and no client reads an aborted record, wherever it begins.
 * Method: each client with transactions writes, and the broker's own reader checks. All clients with
 * read_committed read one log in which aborted transactions overlap.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Broker } from '../../../src/index.ts'
import { valuesOf } from '../../testing/support.ts'
import type { Client, Step, Transactions } from '../client.ts'
import { skipOf } from '../clients.ts'
import { kafkajsClient, withAdmin } from '../kafkajs-client.ts'
import { KAFKAJS } from '../node-transactions.ts'

const OPTIONS = { timeout: 180_000, concurrency: true }
/** Two batches with such a value exceed the megabyte that clients fetch from a partition. */
const LARGE = 'x'.repeat(600_000)
const { createTopic } = kafkajsClient.admin

/** @param script steps with commas between them, such as `a init id, a begin, a send value` */
export function stepsOf(script: string): Step[] {
  return script.split(/,\s*/).map(step => step.split(' ') as unknown as Step)
}

export function testTransactions(clients: readonly Client[]): void {
  const forEach = (t: TestContext, some: readonly Client[], check: (of: Client) => Promise<void>) =>
    Promise.all(some.map(one => t.test(one.name, { skip: skipOf(one) }, () => check(one))))

  test('clients write in transactions', OPTIONS, async t => {
    await using broker = await Broker.start()
    const writers = clients.filter(({ transactions }) => transactions !== undefined)
    await forEach(t, writers, async client => {
      for (const check of [checkOutcomes, checkFencing, checkOffsets]) {
        const topic = `${check.name}-${clients.indexOf(client)}`
        await createTopic(broker.address, topic, 1)
        await check(broker, topic, client.transactions as Transactions)
      }
    })
  })

  test('clients read overlapping aborted transactions from every offset', OPTIONS, async t => {
    await using broker = await Broker.start()
    const committed = await writeOverlapping(broker)
    // kafka-python has no read_committed.
    const readers = clients.filter(({ name }) => name !== 'kafka-python')
    await forEach(t, readers, async client => {
      for (let from = 0; from <= committed[committed.length - 1][0]; from++) {
        const rest = committed.filter(([offset]) => offset >= from)
        const read = await client.consume(broker.address, 'mixed', rest.length, { offset: from })
        const found = read.map(({ offset, value }) => [offset, value?.slice(0, 20)])
        assert.deepEqual(found, rest, `from offset ${from}`)
      }
    })
  })
}

async function checkOutcomes(broker: Broker, topic: string, client: Transactions): Promise<void> {
  const steps = stepsOf(`a init ${topic}, a begin, a send 1, a send 2, a commit,
    a begin, a send aborted, a abort, a begin, a send 3, a commit`)
  assert.equal(await client.transact(broker.address, topic, steps), '')
  assert.deepEqual(await valuesOf(broker, topic), ['1', '2', '3'])
  const all = await broker.records(topic, { encoding: 'utf8', uncommitted: true })
  assert.deepEqual(
    all.map(({ offset, value }) => `${offset}:${value}`),
    ['0:1', '1:2', '3:aborted', '5:3'],
  )
}

async function checkFencing(broker: Broker, topic: string, client: Transactions): Promise<void> {
  const steps = stepsOf(`old init ${topic}, old begin, old send fenced,
    new init ${topic}, new begin, new send kept, new commit, old commit`)
  assert.match(await client.transact(broker.address, topic, steps), /fence|epoch/i)
  assert.deepEqual(await valuesOf(broker, topic), ['kept'])
}

async function checkOffsets(broker: Broker, from: string, client: Transactions): Promise<void> {
  const to = `${from}-copy`
  await createTopic(broker.address, to, 1)
  await broker.produce(from, [{ value: 'once' }])
  const outcome = async (commits: boolean): Promise<unknown[]> => {
    await client.copy(broker.address, from, to, commits)
    const [{ partitions }] = await withAdmin(broker.address, kafka =>
      kafka.fetchOffsets({ groupId: from, topics: [from] }),
    )
    return [partitions[0].offset, await valuesOf(broker, to)]
  }
  assert.deepEqual(await outcome(false), ['-1', []])
  assert.deepEqual(await outcome(true), ['1', ['once']])
}

/** @returns the offsets and values of the committed records */
async function writeOverlapping({ address }: Broker): Promise<[number, string][]> {
  await createTopic(address, 'mixed', 1)
  // Each send, commit and abort takes one offset. The comments name the first one of a line.
  const steps = stepsOf(
    [
      'a init a, b init b, c init c, a begin, b begin, c begin',
      /* 0 */ `a send ${LARGE}, b send ${LARGE}, c send first, a send ${LARGE}, a abort`,
      /* 5 */ `a begin, a send second, b send ${LARGE}, c commit, b abort, a commit`,
      /* 10 */ 'b begin, b send aborted, b abort, b begin, b send third, b commit',
    ].join(', '),
  )
  assert.equal(await KAFKAJS.transactions.transact(address, 'mixed', steps), '')
  return [
    [2, 'first'],
    [5, 'second'],
    [12, 'third'],
  ]
}
