/**
 * Goal: a consumer with a session knows what one without a session is told, after any events.
 * Method: random writes, transactions, deletions, rights, seeks and pauses. After each, the same
 * fetch is sent in both ways.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Kafka, logLevel, Partitioners, type Transaction } from 'kafkajs'
import { Dice } from '../../../test/support/dice.ts'
import { seeds } from '../../../test/support/seeds.ts'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { call } from '../support/kit.ts'
import { createTopic, deleteTopic, END } from '../support/wire-client.ts'
import { Consumer, type Outcome, outcomesOf } from './consumer.ts'

const TOPICS = ['a', 'b', 'c']
const PARTITIONS = 4

function plain(outcomes: Map<string, Outcome>): object {
  const entries = Array.from(outcomes, ([name, outcome]) => [
    name,
    {
      ...outcome,
      abortedTransactions: [],
      records: Buffer.concat(outcome.records).toString('hex'),
    },
  ])
  return Object.fromEntries(entries)
}

async function play(seed: number): Promise<void> {
  const dice = new Dice(seed)
  const topics = Object.fromEntries(TOPICS.map(name => [name, { partitions: PARTITIONS }]))
  await using broker = await Broker.start({ topics, acls: { allowIfNoAcls: true } })
  const { address } = broker
  using consumer = await Consumer.connect(address)
  using witness = await Consumer.connect(address)
  for (const topic of TOPICS) consumer.assign(topic, PARTITIONS)
  const producer = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).producer({
    transactionalId: 'writer',
    createPartitioner: Partitioners.DefaultPartitioner,
  })
  await producer.connect()
  await using _ = { [Symbol.asyncDispose]: () => producer.disconnect() }
  let transaction: Transaction | undefined
  let isolationLevel = dice.below(2)
  const acl = {
    resourceType: 2,
    principal: 'User:other',
    host: '*',
    operation: 3,
    permissionType: 3,
  }

  const events: ((topic: string, partition: number) => unknown)[] = [
    ...new Array(5).fill((topic: string, partition: number) =>
      broker.produce(topic, [{ value: 'tea', partition }]),
    ),
    async (_, partition) => {
      transaction ??= await producer.transaction()
      await transaction.send({ topic: 'a', messages: [{ value: 'open', partition }] })
    },
    async () => {
      await (dice.chance(50) ? transaction?.commit() : transaction?.abort())
      transaction = undefined
    },
    (name, partitionIndex) => {
      const partitions = [{ partitionIndex, offset: -1 }]
      return call(address, 'DeleteRecords', 2, { topics: [{ name, partitions }], timeoutMs: 9999 })
    },
    (topic, partition) => consumer.positions.get(topic)?.set(partition, dice.below(4)),
    (topic, partition) => consumer.positions.get(topic)?.delete(partition),
    async () => {
      await deleteTopic(address, 'b')
      await createTopic(address, 'b', PARTITIONS)
    },
    () => {
      const creations = [{ ...acl, resourceName: 'c', resourcePatternType: 3 }]
      if (dice.chance(30)) return call(address, 'CreateAcls', 3, { creations })
      const filter = {
        resourceTypeFilter: 1,
        patternTypeFilter: 1,
        operation: 1,
        permissionType: 1,
      }
      const any = { resourceNameFilter: null, principalFilter: null, hostFilter: null }
      return call(address, 'DeleteAcls', 3, { filters: [{ ...filter, ...any }] })
    },
    () => {
      if (dice.chance(20)) isolationLevel = 1 - isolationLevel
    },
  ]
  let omitted = 0
  for (let step = 0; step < 200; step++) {
    for (let i = dice.below(3); i > 0; i--) {
      await dice.pick(events)(dice.pick(TOPICS), dice.below(PARTITIONS))
    }
    const request = consumer.requestOf({ isolationLevel })
    const ask = async () => outcomesOf(await witness.client.call('Fetch', 12, request))
    const expected = await ask()
    const found = await consumer.poll({ isolationLevel })
    omitted += found.size - consumer.named.length
    // The markers of a transaction may come between the two fetches.
    if (JSON.stringify(plain(await ask())) === JSON.stringify(plain(expected))) {
      assert.deepEqual(plain(found), plain(expected), `seed ${seed}, step ${step}`)
    }
    for (const [place, { errorCode, partitionIndex }] of found) {
      if (errorCode !== ERROR.OFFSET_OUT_OF_RANGE) continue
      const [name] = place.split('-')
      const topics = [{ name, partitions: [{ partitionIndex, ...END }] }]
      const ends = await call(address, 'ListOffsets', 5, { replicaId: -1, topics })
      consumer.positions.get(name)?.set(partitionIndex, ends.topics[0].partitions[0].offset)
    }
  }
  assert.ok(omitted > 500, `the session has left out only ${omitted} partitions`)
}

for (const seed of seeds(2))
  test(`a session tells what full fetches do, seed ${seed}`, () => play(seed))
