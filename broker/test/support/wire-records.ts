/** Produces and fetches batches with a WireClient. */
import { crc32c } from '@node-rs/crc32'
import type { ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import {
  BATCH_HEADER_BYTES,
  batchBytesAt,
  checkBatch,
  type RecordBatch,
} from '../../src/protocol/record-batch.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import { until, type WireClient, withClient } from './wire-client.ts'

const MIB = 1024 * 1024

/** Apache Kafka refuses the first request, while it fetches a block of ids. */
export async function newProducerId(address: string): Promise<number> {
  const none = { transactionalId: null, producerId: -1, producerEpoch: -1 }
  let producerId = -1
  await until(`${address} gives a producer id`, async () => {
    const answer = await withClient(address, client =>
      client.call('InitProducerId', 4, { ...none, transactionTimeoutMs: 0 }),
    )
    producerId = answer.producerId
    return answer.errorCode === ERROR.NONE
  })
  return producerId
}

/** A copy of the batch, as an idempotent producer sends it. Its first epoch is 0. */
export function withSequence(batch: Buffer, producerId: number, sequence: number): Buffer {
  const copy = Buffer.from(batch)
  copy.writeBigInt64BE(BigInt(producerId), 43)
  copy.writeInt16BE(0, 51)
  copy.writeInt32BE(sequence, 53)
  copy.writeUInt32BE(crc32c(copy.subarray(21)), 17)
  return copy
}

export async function produceBatch(
  client: WireClient,
  topic: string,
  partition: number,
  batch: Buffer,
): Promise<{ errorCode: number; errorMessage: string | null; baseOffset: number }> {
  const { responses } = await client.call('Produce', 9, {
    ...{ transactionalId: null, acks: -1, timeoutMs: 30_000 },
    topicData: [{ name: topic, partitionData: [{ index: partition, records: [batch] }] }],
  })
  return responses[0].partitionResponses[0]
}

/** One fetch of all partitions. @param isolationLevel 1: read_committed */
export async function fetchFrom(
  client: WireClient,
  topic: string,
  offsets: readonly number[],
  isolationLevel: number,
  maxWaitMs = 500,
): Promise<ResponseOf<'Fetch'>['responses'][number]['partitions']> {
  const partitions = offsets.map((fetchOffset, partition) => ({
    ...{ partition, fetchOffset, partitionMaxBytes: MIB },
    ...{ currentLeaderEpoch: -1, lastFetchedEpoch: -1, logStartOffset: -1 },
  }))
  const { responses } = await client.call('Fetch', 11, {
    ...{ replicaId: -1, maxWaitMs, minBytes: 1, maxBytes: 50 * MIB, isolationLevel },
    ...{ sessionId: 0, sessionEpoch: -1, forgottenTopicsData: [], rackId: '' },
    topics: [{ topic, topicId: NO_UUID, partitions }],
  })
  return responses[0].partitions
}

/**
 * One fetch of all partitions. Checks the checksum and the offset of each batch.
 * @param offsets of the partitions; they are moved behind the batches
 * @returns the batches of each partition that the answer names
 */
export async function fetchBatches(
  client: WireClient,
  topic: string,
  offsets: number[],
  maxWaitMs?: number,
): Promise<RecordBatch[][]> {
  const answers = await fetchFrom(client, topic, offsets, 0, maxWaitMs)
  return answers.map(({ partitionIndex, errorCode, records }) => {
    check(errorCode)
    const batches = batchesOf(records[0] as Buffer | undefined)
    for (const { baseOffset, recordCount } of batches) {
      const next = offsets[partitionIndex]
      if (baseOffset !== next) throw new Error(`a batch begins at ${baseOffset} and not at ${next}`)
      offsets[partitionIndex] += recordCount
    }
    return batches
  })
}

function batchesOf(bytes: Buffer = Buffer.alloc(0)): RecordBatch[] {
  const batches: RecordBatch[] = []
  for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; ) {
    const end = at + batchBytesAt(bytes, at)
    // Kafka ends an answer in the middle of a batch.
    if (end > bytes.length) break
    batches.push(checkBatch(bytes.subarray(at, end), bytes.length))
    at = end
  }
  return batches
}

export function check(errorCode: number, errorMessage?: string | null): void {
  if (errorCode === ERROR.NONE) return
  const reason = errorMessage ? `: ${errorMessage}` : ''
  throw new Error(`the broker has answered error ${errorCode}${reason}`)
}
