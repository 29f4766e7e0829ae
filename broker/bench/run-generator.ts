/** Produces or consumes in a process of its own: own-generator.ts starts it. */
import { crc32c } from '@node-rs/crc32'
import { callAtRate, callInFlight } from '../../bench/in-flight.ts'
import { Latencies } from '../../bench/latencies.ts'
import { ERROR } from '../src/protocol/errors.ts'
import { BATCH_HEADER_BYTES, batchBytesAt, checkBatch } from '../src/protocol/record-batch.ts'
import { NO_UUID } from '../src/protocol/schema.ts'
import { batchBytes } from '../test/batches.ts'
import type { ConsumeLoad, LoadResult, ProduceLoad } from './load.ts'
import { WireClient } from './wire-client.ts'

const MIB = 1024 * 1024

async function produce(client: WireClient, load: ProduceLoad): Promise<LoadResult> {
  const { topic, partitions, messageBytes, batchMessages, inFlight, perSecond } = load
  const timestamps = new Array<number>(Math.min(batchMessages, load.messages)).fill(Date.now())
  const batch = batchBytes({ timestamps, value: Buffer.alloc(messageBytes, 'waymark ') })
  const requests = Math.ceil(load.messages / timestamps.length)
  const producerId = load.isIdempotent ? await newProducerId(client) : -1
  const clients = [client]
  while (clients.length < (load.connections ?? 1))
    clients.push(await WireClient.connect(load.address))
  const call = async (i: number): Promise<void> => {
    const sequence = i * timestamps.length
    const records = [producerId < 0 ? batch : withSequence(batch, producerId, sequence)]
    const partitionData = [{ index: i % partitions, records }]
    const { responses } = await clients[(i % partitions) % clients.length].call('Produce', 9, {
      ...{ transactionalId: null, acks: -1, timeoutMs: 30_000 },
      topicData: [{ name: topic, partitionData }],
    })
    check(responses[0].partitionResponses[0].errorCode)
  }
  const latencies = new Latencies()
  const elapsedMs =
    perSecond === undefined
      ? await callInFlight(requests, inFlight, latencies, call)
      : await callAtRate(requests, perSecond / timestamps.length, inFlight, latencies, call)
  for (const other of clients.slice(1)) other.close()
  const latenciesMs = perSecond === undefined ? [] : latencies.elapsedMs
  return { messages: requests * timestamps.length, elapsedMs, latenciesMs }
}

async function newProducerId(client: WireClient): Promise<number> {
  const none = { transactionalId: null, producerId: -1, producerEpoch: -1 }
  const answer = await client.call('InitProducerId', 4, { ...none, transactionTimeoutMs: 0 })
  check(answer.errorCode)
  return answer.producerId
}

/** A copy of the batch, as an idempotent producer sends it. Its first epoch is 0. */
function withSequence(batch: Buffer, producerId: number, sequence: number): Buffer {
  const copy = Buffer.from(batch)
  copy.writeBigInt64BE(BigInt(producerId), 43)
  copy.writeInt16BE(0, 51)
  copy.writeInt32BE(sequence, 53)
  copy.writeUInt32BE(crc32c(copy.subarray(21)), 17)
  return copy
}

async function consume(client: WireClient, load: ConsumeLoad): Promise<LoadResult> {
  const offsets = new Array<number>(load.partitions).fill(0)
  let messages = 0
  const startedAt = performance.now()
  while (messages < load.messages) {
    const partitions = offsets.map((fetchOffset, partition) => ({
      ...{ partition, fetchOffset, partitionMaxBytes: MIB },
      ...{ currentLeaderEpoch: -1, lastFetchedEpoch: -1, logStartOffset: -1 },
    }))
    const { responses } = await client.call('Fetch', 11, {
      ...{ replicaId: -1, maxWaitMs: 500, minBytes: 1, maxBytes: 50 * MIB, isolationLevel: 0 },
      ...{ sessionId: 0, sessionEpoch: -1, forgottenTopicsData: [], rackId: '' },
      topics: [{ topic: load.topic, topicId: NO_UUID, partitions }],
    })
    for (const { partitionIndex, errorCode, records } of responses[0].partitions) {
      check(errorCode)
      const read = readBatches(records[0] as Buffer | undefined, offsets[partitionIndex])
      offsets[partitionIndex] += read
      messages += read
    }
  }
  return { messages, elapsedMs: performance.now() - startedAt, latenciesMs: [] }
}

/** Checks batches that begin at `offset`. @returns the number of their records */
function readBatches(bytes: Buffer = Buffer.alloc(0), offset: number): number {
  let next = offset
  for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; ) {
    const end = at + batchBytesAt(bytes, at)
    // Kafka ends an answer in the middle of a batch.
    if (end > bytes.length) break
    const batch = checkBatch(bytes.subarray(at, end), bytes.length)
    if (batch.baseOffset !== next) {
      throw new Error(`a batch begins at ${batch.baseOffset} and not at ${next}`)
    }
    next += batch.recordCount
    at = end
  }
  return next - offset
}

function check(errorCode: number): void {
  if (errorCode !== ERROR.NONE) throw new Error(`the broker has answered error ${errorCode}`)
}

const load = JSON.parse(process.argv[2]) as ProduceLoad | ConsumeLoad
const client = await WireClient.connect(load.address)
process.send?.(await ('messageBytes' in load ? produce(client, load) : consume(client, load)))
client.close()
