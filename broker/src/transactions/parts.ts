/** The parts of a broker that transactions work with, and the calls of the metastore they share. */
import {
  type Logger,
  type Metastore,
  MetastoreError,
  type PartitionRecords,
  type RecordBatchOperation,
} from 'waymark'
import type { Leadership } from '../cluster/leadership.ts'
import type { GroupCoordinator } from '../groups/coordinator.ts'
import type { Logs } from '../log/logs.ts'
import type { Counts } from '../metrics/counts.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { ProducerIds } from '../topics/producer-ids.ts'
import type { TopicRegistry } from '../topics/registry.ts'

/** A call of the metastore is given up after this time, and made again by its caller. */
export const CALL_MS = 10_000
const DEFECTS: readonly string[] = ['INVALID_REQUEST', 'CORRUPTION', 'NEWER_FORMAT']

export interface TransactionParts {
  readonly store: Metastore
  readonly nodeId: number
  readonly leadership: Leadership
  readonly topics: TopicRegistry
  readonly producerIds: ProducerIds
  readonly logs: Logs
  readonly groups: GroupCoordinator
  readonly counts: Counts
  readonly logger: Logger
  readonly timeoutMsMax: number
  /** The room of one write (base/write-room.ts). */
  readonly writeRoom: number
  /** false: the bucket ends with the broker, so nothing is shipped. */
  readonly isRestorable: boolean
  /** Set on a read replica: why it has no transactions. */
  readonly readOnlyReason: string | undefined
  /** The broker's time in milliseconds since 1970, which a test may have moved. */
  now(): number
  /** How far it was moved. */
  movedMs(): number
}

/** The term in which this broker leads a shard, as far as it knows; undefined: it does not. */
export function termOf({ store, nodeId }: TransactionParts, shard: number): number | undefined {
  const leader = store.leaderOf(shard)
  return leader?.nodeId === nodeId ? leader.term : undefined
}

/** Resolves when the bucket has all writes that the shard has committed so far. */
export async function ship(parts: TransactionParts, shard: number): Promise<void> {
  if (parts.isRestorable) await parts.store.shipTail({ shard, timeoutMs: CALL_MS })
}

/** A row as it was read. undefined: it did not exist. */
export interface ReadRow {
  readonly key: Uint8Array | string
  readonly value: Uint8Array | undefined
}

/**
 * Writes if the rows are still as they were read.
 * @returns false: one has changed, and nothing was written @throws the errors of the metastore
 */
export async function compareAndWrite(
  rows: PartitionRecords,
  read: readonly ReadRow[],
  operations: RecordBatchOperation[],
  leaderTerm?: number,
): Promise<boolean> {
  const expect = read.map(({ key, value }) => ({ key, value: value ?? null }))
  const fence = leaderTerm === undefined ? {} : { leaderTerm }
  try {
    await rows.batch(operations, { expect, overload: 'wait', timeoutMs: CALL_MS, ...fence })
    return true
  } catch (error) {
    // A conflict without a key is one of terms.
    const isConflict = error instanceof MetastoreError && error.code === 'CONFLICT'
    if (isConflict && 'key' in Object(error.details)) return false
    throw error
  }
}

/** Clients ask again after a failure of the metastore, also if the fate of a write is unknown. */
export function refuse(error: unknown): never {
  const isTimeout = error instanceof KafkaError && error.code === ERROR.REQUEST_TIMED_OUT
  const isPassing = error instanceof MetastoreError && !DEFECTS.includes(error.code)
  if (!(isTimeout || isPassing)) throw error
  throw new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, (error as Error).message)
}
