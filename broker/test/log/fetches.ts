/** Appends to logs, and calls the handler of Fetch on them. */
import type { Logs } from '../../src/log/logs.ts'
import type { RequestOf, ResponseOf } from '../../src/protocol/apis.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { fetch } from '../../src/requests/fetch.ts'
import { newBatch } from '../batches.ts'
import { newClient, TOPIC_ID } from './storage.ts'

export const SIZE = newBatch().bytes.length
export const MIB = 1024 * 1024

export interface Wanted {
  partition: number
  offset: number
  bytes?: number
  epoch?: number
}

export type Limits = Partial<
  Pick<RequestOf<'Fetch'>, 'maxWaitMs' | 'minBytes' | 'maxBytes' | 'sessionId'>
>
export type Answer = ResponseOf<'Fetch'>['responses'][number]['partitions'][number]

export function requestOf(wanted: readonly Wanted[], limits: Limits): RequestOf<'Fetch'> {
  const partitions = wanted.map(({ partition, offset, bytes = MIB, epoch = -1 }) => ({
    ...{ partition, fetchOffset: offset, partitionMaxBytes: bytes, currentLeaderEpoch: epoch },
    ...{ lastFetchedEpoch: -1, logStartOffset: -1 },
  }))
  return {
    ...{ replicaId: -1, maxWaitMs: 0, minBytes: 1, maxBytes: 50 * MIB, isolationLevel: 0 },
    ...{ sessionId: 0, sessionEpoch: -1, forgottenTopicsData: [], rackId: '' },
    ...limits,
    topics: [{ topic: 'topic', topicId: NO_UUID, partitions }],
  }
}

export async function fetchAll(
  broker: BrokerContext,
  wanted: readonly Wanted[],
  limits: Limits = {},
): Promise<Answer[]> {
  const answer = await fetch.handle(broker, requestOf(wanted, limits), newClient(11))
  return answer?.responses[0].partitions ?? []
}

/** The base offsets of the batches of an answer. */
export function offsetsOf({ records }: Answer): number[] {
  const bytes = Buffer.concat(records)
  const offsets: number[] = []
  for (let at = 0; at < bytes.length; at += 12 + bytes.readInt32BE(at + 8)) {
    offsets.push(Number(bytes.readBigInt64BE(at)))
  }
  return offsets
}

/** Appends one record after the other, each in an extent of its own. */
export async function append(
  logs: Logs,
  partition: number,
  count: number,
  valueBytes = 5,
): Promise<void> {
  const log = await logs.open(TOPIC_ID, partition)
  const value = Buffer.alloc(valueBytes)
  for (let i = 0; i < count; i++) await log.append(newBatch({ value }))
}
