/**
 * Runs on each runtime (run.ts), in a project that has the package: a broker in memory with TLS,
 * logins, a transaction and a compaction; a slow reader; a cluster with a killed leader; a store
 * that a thread shares.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { rename } from 'node:fs/promises'
import { connect } from 'node:tls'
import { isMainThread, Worker, workerData } from 'node:worker_threads'
import kafkajs, { type Kafka, type SASLOptions } from 'kafkajs'
import { Metastore, serveAdmin } from 'waymark'
import { Broker } from 'waymark/broker'
import type * as Disk from '../../../src/shared/system/disk.ts'
import { slowReader } from './slow-reader.ts'

const ORDERS = { topicId: '0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11', partition: 0 }
/** The name of a runtime that must refuse some calls. */
const LACKING = ['Bun', 'Deno'].find(name => name in globalThis)

async function valuesOf(source: Pick<Broker, 'records'>, topic: string): Promise<unknown[]> {
  return (await source.records(topic, { encoding: 'utf8' })).map(({ value }) => value?.trim())
}

function clientOf(broker: Broker, sasl: SASLOptions): Kafka {
  return new kafkajs.Kafka({
    brokers: [broker.address],
    // Its own sockets ask for keep-alive before they connect, which fails under wine 8.
    socketFactory: ({ host, port, onConnect }) =>
      connect({ host, port, ca: readFileSync('broker.pem') }, onConnect),
    sasl,
    logLevel: kafkajs.logLevel.NOTHING,
    connectionTimeout: 30_000,
  })
}

async function loginByToken(broker: Broker, value: string): Promise<void> {
  const oauthBearerProvider = async (): Promise<{ value: string }> => ({ value })
  const admin = clientOf(broker, { mechanism: 'oauthbearer', oauthBearerProvider }).admin({
    retry: { retries: 0 },
  })
  try {
    await admin.connect()
    assert.ok((await admin.listTopics()).includes('orders'))
  } finally {
    await admin.disconnect()
  }
}

async function transactions(broker: Broker): Promise<void> {
  const login = { mechanism: 'scram-sha-256', username: 'cook', password: 'the password' } as const
  const options = { transactionalId: 'till', idempotent: true, maxInFlightRequests: 1 }
  const producer = clientOf(broker, login).producer(options)
  await producer.connect()
  for (const end of ['abort', 'commit'] as const) {
    const transaction = await producer.transaction()
    const messages = [{ value: end.padEnd(200_000) }]
    await transaction.send({ topic: 'orders', messages })
    await transaction.send({
      topic: 'orders',
      messages,
      compression: kafkajs.CompressionTypes.GZIP,
    })
    await transaction[end]()
  }
  await producer.disconnect()
  await broker.records('orders', { count: 2, timeoutMs: 60_000 })
  assert.deepEqual(await valuesOf(broker, 'orders'), ['commit', 'commit'])
}

async function brokerInMemory(): Promise<void> {
  // So large that the cleaner's thread gets them.
  const records = ['old', 'new'].map(value => ({ key: 'tea', value: value.padEnd(100_000) }))
  const { oauth, tokens, forged } = JSON.parse(readFileSync('issuer.json', 'utf8'))
  const tls = { keyFile: 'broker.key', certFile: 'broker.pem' }
  const broker = await Broker.start({
    listeners: [{ tls, sasl: ['SCRAM-SHA-256', 'OAUTHBEARER'] }],
    oauth,
    users: { cook: 'the password' },
    topics: { orders: {}, prices: { configs: { 'cleanup.policy': 'compact' }, records } },
  })
  for (const token of tokens) await loginByToken(broker, token)
  // kafkajs takes the refusal of a token for a success, and fails at its next request.
  await assert.rejects(loginByToken(broker, forged), { name: 'KafkaJSConnectionClosedError' })
  await transactions(broker)
  await broker.advanceTime(0)
  assert.deepEqual(await valuesOf(broker, 'prices'), ['new'])
  assert.match(await broker.metrics(), /^waymark_broker_/m)
  await broker.close()
}

async function killedLeader(): Promise<void> {
  const cluster = await Broker.startCluster({ topics: { orders: {} } })
  await cluster.produce('orders', [{ value: 'tea' }])
  const leader = await cluster.leaderOf('orders', 0)
  await cluster.kill(leader)
  await cluster.produce('orders', [{ value: 'coffee' }])
  await cluster.restart(leader)
  assert.deepEqual(await valuesOf(cluster, 'orders'), ['tea', 'coffee'])
  await cluster.close()
}

/** Windows renames nothing over an open file. */
async function replacedFiles(): Promise<void> {
  const url = new URL('shared/system/disk.js', import.meta.resolve('waymark'))
  const { renameOver, renameOverOpen }: typeof Disk = await import(url.href)
  for (const name of ['a', 'b', 'c']) writeFileSync(name, name)
  const readers = [openSync('a', 'r')]
  await renameOverOpen('b', 'a')
  assert.deepEqual([readFileSync(readers[0], 'utf8'), readFileSync('a', 'utf8')], ['a', 'b'])
  readers.push(openSync('a', 'r'))
  const closeReaders = (): void => {
    for (const file of readers.splice(0)) closeSync(file)
  }
  await renameOver('c', 'a', (from, to) => rename(from, to).finally(closeReaders))
  assert.equal(readFileSync('a', 'utf8'), 'c')
}

async function sharedStore(): Promise<void> {
  const store = await Metastore.open({ dataDir: 'shared', objectStore: 'file:tables', shards: 1 })
  const notes = store.records('notes')
  const attached = await Metastore.attach(store.share())
  await once(new Worker(new URL(import.meta.url), { workerData: store.share() }), 'exit')
  // Enough flushes start a compaction.
  for (let day = 0; day < 10; day++) {
    await notes.put(ORDERS, `day ${day}`, Buffer.from('tea'))
    await store.flush()
    assert.ok(await attached.records('notes').get(ORDERS, `day ${day}`))
  }
  assert.equal(String(Buffer.from((await notes.get(ORDERS, 'from')) ?? [])), 'a thread')
  assert.match(await store.metrics(), /^waymark_/m)
  const watch = async (): Promise<unknown> => attached.records('notes').watch(ORDERS).return()
  const admin = async (): Promise<unknown> => serveAdmin(store, { port: 0, token: 't'.repeat(16) })
  for (const call of [watch, admin]) {
    if (LACKING === undefined) await call()
    else await assert.rejects(call, { code: 'INVALID_REQUEST', message: new RegExp(LACKING) })
  }
  await store.close()
  // An attached store keeps no process running.
  const awake = setInterval(() => {}, 1000)
  assert.equal(await attached.closed, undefined)
  clearInterval(awake)
}

if (isMainThread) {
  for (const scene of [brokerInMemory, slowReader, killedLeader, replacedFiles, sharedStore])
    await scene()
  console.log('all features work')
} else {
  const store = await Metastore.attach(workerData)
  await store.records('notes').put(ORDERS, 'from', Buffer.from('a thread'))
  await store.close()
}
