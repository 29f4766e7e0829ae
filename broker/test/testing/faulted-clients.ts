/**
 * Goal: each client gets over each action of a fault, and loses and repeats nothing.
 * Method: the faults wait in a row for the client's producers and then for its consumer, so each
 * repetition of a request meets the next.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker, type Fault, type FaultOptions } from '../../src/index.ts'
import type { Client } from '../clients/client.ts'
import { skipOf } from '../clients/clients.ts'
import { valuesOf } from './support.ts'

const TIMEOUT_MS = 90_000
const ERRORS: readonly FaultOptions[] = [
  { error: 'NOT_LEADER_OR_FOLLOWER' },
  { error: 'NOT_LEADER_OR_FOLLOWER', after: true },
]
const DROPS: readonly FaultOptions[] = [{ drop: 'request' }, { drop: 'answer' }]
const VALUES = [...'abc']

export function testFaults(clients: readonly Client[]): void {
  test('clients under faults', { timeout: TIMEOUT_MS, concurrency: 3 }, async t => {
    await using broker = await Broker.start()
    await Promise.all(
      clients.map((client, i) =>
        t.test(client.name, { skip: skipOf(client) }, () => check(broker, client, `topic-${i}`)),
      ),
    )
  })
}

async function check(broker: Broker, client: Client, topic: string): Promise<void> {
  const add = (api: 'Produce' | 'Fetch', actions: readonly FaultOptions[]): Fault[] =>
    actions.map(action => broker.fault({ api, topic, timeoutMs: TIMEOUT_MS, ...action }))
  await broker.produce(topic, [{ value: 'own' }])

  // Other producers may give up, or repeat records. Their consumers meet the drops instead.
  const isIdempotent = client.canBeIdempotent
  let release = (): void => {}
  const until = new Promise<void>(resolve => {
    release = resolve
  })
  const messages = VALUES.map(value => ({ key: null, value, headers: {} }))
  const produce = (): Promise<void> =>
    client.produce(broker.address, topic, messages, { isIdempotent })
  const ofProducer = add('Produce', [...(isIdempotent ? ERRORS : []), { until }])
  await Promise.all([produce(), ofProducer.at(-1)?.reached.then(release)])
  // A second producer: Sarama gives up after three repetitions.
  ofProducer.push(...add('Produce', isIdempotent ? DROPS : []))
  await produce()
  const values = ['own', ...VALUES, ...VALUES]
  assert.deepEqual(await valuesOf(broker, topic), values)

  const ofConsumer = add('Fetch', [...ERRORS, ...(isIdempotent ? [] : DROPS), { delayMs: 20 }])
  const received = await client.consume(broker.address, topic, values.length)
  assert.deepEqual(
    received.map(({ value }) => value),
    values,
  )
  await Promise.all([...ofProducer, ...ofConsumer].map(({ done }) => done))
}
