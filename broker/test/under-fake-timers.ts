/**
 * A program that uses a broker under the fake timers of node:test, and never moves them. It enables
 * them before or after it loads the broker, as its argument says, and prints each step that is done.
 */
import assert from 'node:assert/strict'
import { mock } from 'node:test'

const when = process.argv[2]
if (when === 'before') mock.timers.enable()
const { Broker } = await import('../src/node/broker.ts')
const { WireClient } = await import('./support/wire-client.ts')
const { batchBytes } = await import('./batches.ts')
const { joinAlone } = await import('./groups/calls.ts')
const { createTopic, fetch, produce } = await import('./model/calls.ts')
if (when === 'after') mock.timers.enable()

// Each of these delays needs a timer.
const [dataDir, objectStore] = [process.argv[3], 'memory:fake-timers']
const metastore = { dataDir, objectStore, shards: 1, durability: 'os' } as const
const broker = await Broker.start({ metastore, uploadIntervalMs: 50, groupInitialDelayMs: 10 })
const client = await WireClient.connect(broker.address)
const topic = await createTopic(client, 'topic', 1)
console.log('started')

const send = (): Promise<unknown> =>
  produce(client, 9, [{ topic, partition: 0, bytes: batchBytes() }])
await send()
await send()
console.log('produced')

const atEnd = [{ topic, partition: 0, offset: 2 }]
assert.deepEqual((await fetch(client, 11, atEnd, { maxWaitMs: 10 }))[0].records, [])
// A Produce behind the fetch on its connection would wait for it.
const consumer = await WireClient.connect(broker.address)
const [[woken]] = await Promise.all([fetch(consumer, 11, atEnd, { maxWaitMs: 1_000_000 }), send()])
assert.equal(woken.highWatermark, 3)
console.log('fetched')

assert.equal(String((await joinAlone(client, Buffer.from('share'))).assignment), 'share')
console.log('joined')

const held = broker.fault({ api: 'Produce', delayMs: 10 })
await Promise.all([
  send(),
  held.done,
  broker.records('topic', { count: 5 }),
  broker.produce('topic', [{}]),
])
await assert.rejects(broker.consumed('g', 'topic', { timeoutMs: 10 }), { code: 'UNAVAILABLE' })
await broker.advanceTime(1)
console.log('tested')

await broker.close()
await (await Broker.start()).close()
console.log('closed')
