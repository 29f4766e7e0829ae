/**
 * Goal: a fault meets the requests that it should, does what it says, and keeps their order.
 * Method: the wire client, which sends nothing by itself; records() shows what was carried out.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { protocolErrors } from '@platformatic/kafka'
import { clock, sleep } from 'waymark/internal'
import { Broker } from '../../src/index.ts'
import { KAFKA_ERRORS } from '../../src/protocol/error-names.ts'
import { CallRunner } from '../../src/testing/call-runner.ts'
import { checkFault } from '../../src/testing/fault-arguments.ts'
import { Faults } from '../../src/testing/faults.ts'
import { batchBytes } from '../batches.ts'
import { kafkajsClient } from '../clients/kafkajs-client.ts'
import { commitOffset, fetchOffset } from '../groups/calls.ts'
import { createTopic, fetch, newProducerId } from '../model/calls.ts'
import { CLOSED_CONNECTION, connect, groupsOf, send, valuesOf } from './support.ts'

const NEVER = new Promise(() => {})
const start = (): Promise<Broker> => Broker.start({ topics: { a: {}, b: {} } })

test('an error does nothing, or with `after` the work, for so many requests', async t => {
  await using broker = await start()
  const client = await connect(t, broker)
  const refused = broker.fault({ api: 'Produce', error: 'NOT_ENOUGH_REPLICAS', times: 2 })
  const late = broker.fault({ api: 'Produce', error: 7, after: true })
  await broker.produce('a', [{ value: 'own' }])
  assert.equal(refused.count, 0)
  const answers = await Promise.all([...'1234'].map(value => send(client, 'a', value)))
  assert.deepEqual(
    answers.map(({ errorCode, baseOffset }) => `${errorCode} ${baseOffset}`),
    ['19 -1', '19 -1', '7 -1', '0 2'],
  )
  await Promise.all([refused.done, late.done])
  assert.deepEqual([refused.count, late.count], [2, 1])
  assert.deepEqual(await valuesOf(broker, 'a'), ['own', '3', '4'])
})

test('the batch behind the refused first one of a producer does not overtake it', async t => {
  await using broker = await start()
  const client = await connect(t, broker)
  const producer = { producerId: await newProducerId(client), producerEpoch: 0 }
  const sendBoth = async (): Promise<number[]> => {
    const sent = [0, 1].map(i => send(client, 'a', `${i}`, { ...producer, baseSequence: i }))
    return (await Promise.all(sent)).map(({ errorCode }) => errorCode)
  }
  broker.fault({ error: 'NOT_LEADER_OR_FOLLOWER' })
  assert.deepEqual(await sendBoth(), [6, 6])
  assert.deepEqual(await sendBoth(), [0, 0])
  assert.deepEqual(await valuesOf(broker, 'a'), ['0', '1'])
})

test('a producer that wants no answer loses its connection by an error', async t => {
  await using broker = await start()
  const client = await connect(t, broker)
  broker.fault({ error: 'NOT_LEADER_OR_FOLLOWER' })
  const topicData = [{ name: 'a', partitionData: [{ index: 0, records: [batchBytes()] }] }]
  const request = { transactionalId: null, acks: 0, timeoutMs: 0, topicData }
  await assert.rejects(client.call('Produce', 9, request), CLOSED_CONNECTION)
  assert.deepEqual(await valuesOf(broker, 'a'), [])
})

test('a request whose answer cannot have the error passes', async t => {
  await using broker = await start()
  const client = await connect(t, broker)
  const fault = broker.fault({ api: 'Metadata', error: 'LEADER_NOT_AVAILABLE' })
  const codesOf = async (topics: [] | null): Promise<string[]> => {
    const answer = await client.call('Metadata', 5, {
      topics,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    assert.equal(answer.brokers.length, 1)
    return answer.topics.map(({ name, errorCode }) => `${name} ${errorCode}`)
  }
  assert.deepEqual([await codesOf([]), fault.count], [[], 0])
  assert.deepEqual([await codesOf(null), fault.count], [['a 5', 'b 5'], 1])
})

test('a dropped request is not carried out, nor are those behind it', async t => {
  await using broker = await start()
  const client = await connect(t, broker)
  const held = broker.fault({ topic: 'b', until: NEVER })
  const dropped = broker.fault({ topic: 'a', drop: 'request', times: 2 })
  const sent = Promise.allSettled([...'baab'].map((topic, i) => send(client, topic, `${i}`)))
  await held.reached
  await groupsOf(await connect(t, broker))
  held.end()
  assert.deepEqual(new Set((await sent).map(({ status }) => status)), new Set(['rejected']))
  await held.done
  assert.equal(dropped.count, 1)
  assert.deepEqual([await valuesOf(broker, 'a'), await valuesOf(broker, 'b')], [[], ['0']])
})

test('a request whose answer is dropped is carried out', async t => {
  await using broker = await start()
  const lost = broker.fault({ drop: 'answer' })
  await assert.rejects(send(await connect(t, broker), 'a', 'lost'), CLOSED_CONNECTION)
  await lost.done
  assert.deepEqual(await valuesOf(broker, 'a'), ['lost'])
})

test('a held request holds those behind it, and is carried out without its client', async t => {
  await using broker = await start()
  const [client, other] = [await connect(t, broker), await connect(t, broker)]
  let release = (): void => {}
  const until = new Promise<void>(resolve => {
    release = resolve
  })
  const held = broker.fault({ api: 'Produce', until })
  const sent = Promise.allSettled([
    send(client, 'a', 'held'),
    send(client, 'a', 'behind'),
    commitOffset(client, 'g', 'a', 7),
  ])
  await held.reached
  await send(other, 'a', 'other')
  assert.equal((await fetchOffset(other, 'g', 'a')).offset, -1)
  client.close()
  await sent
  await groupsOf(other)
  assert.deepEqual(await valuesOf(broker, 'a'), ['other'])
  release()
  await held.done
  assert.equal((await valuesOf(broker, 'a'))[1], 'held')
  await broker.records('a', { count: 3 })
  await broker.consumed('g', 'a')
  assert.deepEqual(await valuesOf(broker, 'a'), ['other', 'held', 'behind'])
})

test('a delay lasts until its timer, and a promise that rejects holds no longer', async t => {
  await using broker = await start()
  const client = await connect(t, broker)
  const timers = t.mock.method(clock, 'setTimeout')
  const delayed = broker.fault({ delayMs: 1_234_567 })
  const sending = send(client, 'a', 'delayed')
  await delayed.reached
  assert.deepEqual(await valuesOf(broker, 'a'), [])
  timers.mock.calls.find(call => call.arguments[1] === 1_234_567)?.arguments[0]()
  assert.equal((await sending).baseOffset, 0)
  broker.fault({ until: Promise.reject(new Error('no')) })
  assert.equal((await send(client, 'a', 'next')).baseOffset, 1)
})

test('a fault chooses by topic, also by its id, by group and by client', async t => {
  await using broker = await start()
  const client = await connect(t, broker)
  const topic = await createTopic(client, 'c', 1)
  const always = { error: 'NOT_COORDINATOR', times: Infinity } as const
  using ofTopic = broker.fault({ topic: 'c', ...always })
  using ofGroup = broker.fault({ group: 'g', ...always })
  using ofClient = broker.fault({ clientId: 'kafkajs', api: 'ListGroups', delayMs: 0 })
  assert.equal((await send(client, 'a', '')).errorCode, 0)
  assert.equal((await fetch(client, 13, [{ topic, partition: 0, offset: 0 }]))[0].errorCode, 16)
  await commitOffset(client, 'other', 'a', 1)
  await assert.rejects(commitOffset(client, 'g', 'a', 1))
  await groupsOf(client)
  assert.deepEqual([ofTopic.count, ofGroup.count, ofClient.count], [1, 1, 0])
  await kafkajsClient.admin.listGroups(broker.address)
  assert.equal(ofClient.count, 1)
  ofTopic[Symbol.dispose]()
  await ofTopic.done
  assert.equal((await send(client, 'c', '')).errorCode, 0)
})

test('the waits of a fault say what it has met', async t => {
  await using broker = await start()
  const client = await connect(t, broker)
  const idle = broker.fault({ api: 'Produce', topic: 'b', drop: 'answer', timeoutMs: 10 })
  const held = broker.fault({ until: NEVER, timeoutMs: 10 })
  const sending = send(client, 'a', '')
  while (held.count === 0) await sleep(1)
  await assert.rejects(held.done, /waited 10 ms: 1 of the fault's requests are still held$/)
  held.end()
  await sending
  const met = '0 of 1 requests; it has let pass Produce of the client "" for a'
  for (const name of ['reached', 'done'] as const) {
    const message = `waited 10 ms: the fault has met ${met}`
    await assert.rejects(idle[name], { code: 'UNAVAILABLE', message })
  }
  idle.end()
  await assert.rejects(idle.done, { message: `the fault was ended after ${met}` })
})

test('close() gives held requests up, and leaves no timer', async t => {
  const broker = await start()
  const client = await connect(t, broker)
  const finished = broker.fault({ delayMs: 0 })
  await send(client, 'a', '')
  const held = broker.fault({ delayMs: 2 ** 31 - 1 })
  const sent = ['held', 'behind'].map(value => assert.rejects(send(client, 'a', value)))
  await held.reached
  const { done } = held
  await broker.close()
  await Promise.all([...sent, finished.done])
  await assert.rejects(done, { code: 'CLOSED', message: /1 held requests were not carried out/ })
  assert.ok(!process.getActiveResourcesInfo().includes('Timeout'))
})

test('without faults nothing stands between a request and its handler', async () => {
  const faults = new Faults(new CallRunner())
  const step = (): Faults['step'] => faults.step
  assert.equal(step(), undefined)
  faults.add(checkFault({ delayMs: 0 })).end()
  assert.equal(step(), undefined)
  faults.add(checkFault({ delayMs: 0 }))
  const request = { name: 'ListGroups', content: {}, client: {}, connection: {} } as never
  assert.equal(await step()?.(request, async () => 7 as never), 7)
  assert.equal(step(), undefined)
})

test('errors have the codes that a client has for their names', () => {
  // The client's list ends before this error.
  const { INVALID_REGULAR_EXPRESSION: _, ...known } = KAFKA_ERRORS
  for (const [name, code] of Object.entries(known)) {
    assert.equal(code, protocolErrors[name]?.code, name)
  }
})
