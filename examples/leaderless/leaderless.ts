/**
 * Three brokers without partition leaders, on the public API alone: `npm run dev -- leaderless`.
 * All write one partition, one of them crashes, and a consumer sees each record once. The broker is
 * in broker.ts and kafka-batch.ts.
 */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Metastore, MetastoreError } from '../../src/index.ts'
import { consume, produce } from './broker.ts'
import { decodeBatches, encodeBatch } from './client.ts'

const host = '127.0.0.1'
const topicPartition = { topicId: randomUUID(), partition: 0 }
const directory = await mkdtemp(join(tmpdir(), 'leaderless-'))
const brokers: Metastore[] = []
let sequence = 0

async function startBrokers(): Promise<void> {
  // The system chooses three free ports.
  const probes = [1, 2, 3].map(() => createServer().listen(0, host))
  await Promise.all(probes.map(probe => once(probe, 'listening')))
  const members = probes.map((probe, i) => {
    return { nodeId: i + 1, host, port: (probe.address() as AddressInfo).port }
  })
  await Promise.all(probes.map(probe => once(probe.close(), 'close')))
  const common = { objectStore: `file:${join(directory, 'bucket')}`, shards: 1 }
  for (const { nodeId, port } of members) {
    const dataDir = join(directory, `broker-${nodeId}`)
    const cluster = { nodeId, listen: { host, port }, members }
    brokers.push(await Metastore.open({ ...common, dataDir, cluster }))
  }
}

/** The next batch of an idempotent producer. */
function nextBatch(...words: string[]): Buffer {
  const batch = encodeBatch(words, { id: 7, epoch: 0, sequence })
  sequence += words.length
  return batch
}

async function send(broker: Metastore, ...batches: Buffer[]): Promise<void> {
  const request = batches.map(bytes => ({ topicPartition, bytes }))
  for (const { status, baseOffset } of await produce(broker, request)) {
    console.log(`broker ${brokers.indexOf(broker) + 1}: ${status} at offset ${baseOffset}`)
  }
}

/** Follows the log until it has `count` records. Each fetch waits for appends by any broker. */
async function follow(broker: Metastore, count: number): Promise<string> {
  const seen: string[] = []
  while (seen.length < count) {
    const request = { topicPartition, offset: seen.length }
    const [fetched] = await consume(broker, [request], { waitMs: 500 })
    if (fetched instanceof MetastoreError) throw fetched
    seen.push(...decodeBatches(fetched.records).map(({ offset, word }) => `${offset} ${word}`))
  }
  return seen.join(', ')
}

async function produceThroughCrash(doomed: Metastore, survivor: Metastore): Promise<void> {
  await send(brokers[0], nextBatch('tea', 'coffee'), nextBatch('milk'))
  await send(brokers[1], nextBatch('juice'))
  await send(brokers[2], nextBatch('water'))

  const unanswered = nextBatch('cocoa')
  await produce(doomed, [{ topicPartition, bytes: unanswered }])
  await doomed.close({ abrupt: true })
  console.log(`broker ${brokers.indexOf(doomed) + 1} has crashed between a commit and its response`)
  await send(survivor, unanswered)
  await send(survivor, nextBatch('cider'))
}

try {
  await startBrokers()
  // The worst broker to lose is the one whose store leads the partition's shard.
  const doomed = brokers[brokers[0].preferredLeaderOf(brokers[0].shardOf(topicPartition)) - 1]
  const [second, third] = brokers.filter(broker => broker !== doomed)
  const [seen] = await Promise.all([follow(third, 7), produceThroughCrash(doomed, second)])
  console.log(`the consumer has read: ${seen}`)
} finally {
  await Promise.all(brokers.map(broker => broker.close()))
  await rm(directory, { recursive: true })
}
