/**
 * The log-acknowledged part of a partition (docs/fast-topics.md): a batch is committed when the
 * shard's disks have it as rows, and goes to the bucket afterwards (settler.ts).
 *
 * Invariants
 *  1. The rows follow the last extent without a hole. Each write expects the `end` of the one
 *     before, so writes need not wait for each other: after one that fails, all later ones fail.
 *  2. The bucket has the row `end` before the first batch is written, so a restore leaves a gap.
 *  3. While `end` has an offset, the partition takes no batch that skips the rows.
 *  4. The gap of a restore is longer than all unsettled batches of a partition.
 */
import { MetastoreError, type Partition, type PartitionRecords } from 'waymark'
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { release } from '../../protocol/leased-memory.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { keptBatch } from '../read/tail-cache.ts'
import type { BatchWriter, ExtentOwner } from '../upload/extent-owner.ts'
import {
  batchRoomOf,
  batchRows,
  END_KEY,
  END_ROOM,
  ENTERING,
  encodeEnd,
  PENDING_ROWS,
} from './pending-rows.ts'
import { Settler } from './settler.ts'
import type { Unsettled } from './unsettled.ts'

/** The length of a restore's gap. No partition takes so many records between two restore points. */
export const GAP_OFFSETS: number = 2 ** 40
/** A larger batch is acknowledged by the bucket: its rows would hold up the whole shard. */
export const PENDING_BATCH_BYTES_MAX: number = 4 * 1024 * 1024
/** A write takes no further batches when it has so many bytes. */
const WRITE_BYTES = 1024 * 1024

/** A broker's parts that all its log-acknowledged partitions share. */
export interface PendingParts {
  readonly unsettled: Unsettled
  /** false while a member of the cluster could not read pending rows. */
  isOffered(): boolean
  /** Resolves when the bucket has the topics, and a format level that has pending rows. */
  prepare(): Promise<void>
  /** A partition of this shard was dropped, and its rows may have batches. */
  onAbandoned(shard: number): void
}

/** The surroundings of a partition's state, which lives within one term. */
export interface PendingContext {
  readonly parts: PendingParts
  /** Whether this broker still leads in that term, as far as it knows. */
  isLed(): boolean
  /** The shard's run, a new one if the last has failed. @throws KafkaError in another term */
  run(): BatchWriter
}

/** The state of the partition (partition-log.ts). */
interface Host extends Pick<ExtentOwner, 'handle' | 'rowsWith' | 'roomFor' | 'drop'> {
  readonly term: number
  readonly writeRoom: number
  /** The rows of these batches are on the disks. They keep their memory until they are settled. */
  onCommitted(batches: readonly RecordBatch[]): void
  onSettled(batches: readonly RecordBatch[]): void
}

/** Batches whose rows are written together. */
class Write {
  readonly batches: RecordBatch[] = []
  sizeBytes = 0
  room = END_ROOM
  commit: () => void = () => {}
  refuse: (error: KafkaError) => void = () => {}
  readonly committing: Promise<void> = new Promise((resolve, reject) => {
    this.commit = resolve
    this.refuse = reject
  })
}

/**
 * Makes a settled partition ready for pending rows.
 * @param isUsable false when the state or its run was dropped: it must write nothing then
 * @throws MetastoreError, KafkaError
 */
export async function enter(
  handle: Partition,
  run: BatchWriter,
  parts: PendingParts,
  isUsable: () => boolean,
): Promise<void> {
  await parts.prepare()
  if (!isUsable()) return
  const options = { leaderTerm: run.term, overload: 'wait' } as const
  await handle.records(PENDING_ROWS).put(END_KEY, encodeEnd(ENTERING), options)
  // An earlier run may have uploaded other batches with the offsets that come next.
  await run.ship()
}

export class PendingLog {
  readonly #host: Host
  readonly #parts: PendingParts
  readonly #rows: PartitionRecords
  readonly #settler: Settler
  /** The value of the row `end` when all writes under way have succeeded. */
  #end: number
  #open: Write | undefined
  /** How many writes are under way. */
  #writes = 0
  /** Resolves when all writes that have begun have their outcome. */
  #written: Promise<void> = Promise.resolve()
  #dropped: KafkaError | undefined

  /** @param end the value of the row `end` */
  constructor(host: Host, context: PendingContext, end: number) {
    this.#host = host
    this.#parts = context.parts
    this.#rows = host.handle.records(PENDING_ROWS)
    this.#end = end
    this.#settler = new Settler({
      handle: host.handle,
      rowsWith: host.rowsWith,
      roomFor: host.roomFor,
      run: context.run,
      pause: () => context.parts.unsettled.pause(),
      onSettled: batches => this.#onSettled(batches),
      onFailure: cause => this.#host.drop(notWritten(cause)),
    })
  }

  /** Goes on with the batches that a former state has left in the rows. */
  resume(batches: readonly RecordBatch[]): void {
    if (batches.length === 0) return
    for (const batch of batches) this.#parts.unsettled.take(batch)
    this.#onCommitted(batches)
  }

  /** Resolves when the batch is committed. Not after drop(). @throws KafkaError */
  write(batch: RecordBatch): Promise<void> {
    const [open, room] = [this.#open, batchRoomOf('put', batch)]
    if (open && (open.sizeBytes >= WRITE_BYTES || open.room + room > this.#host.writeRoom)) {
      this.#writeOpen()
    }
    if (this.#open === undefined) {
      this.#open = new Write()
      // Batches that come in the same turn share a write.
      clock.setImmediate(this.#writeOpen)
    }
    const kept = keptBatch(batch)
    this.#parts.unsettled.take(kept)
    this.#parts.unsettled.addWriting(kept.bytes.length)
    this.#open.batches.push(kept)
    this.#open.sizeBytes += kept.bytes.length
    this.#open.room += room
    return this.#open.committing
  }

  readonly #writeOpen = (): void => {
    const write = this.#open
    if (write === undefined) return
    this.#open = undefined
    const { batches } = write
    const expect = [{ key: END_KEY, value: encodeEnd(this.#end) }]
    this.#end = batches[batches.length - 1].lastOffset + 1
    const operations = batchRows('put', batches)
    operations.push({ type: 'put', key: END_KEY, value: encodeEnd(this.#end) })
    const options = { expect, leaderTerm: this.#host.term, overload: 'wait' } as const
    const failure = this.#rows.batch(operations, options).then(() => undefined, refusalOf)
    this.#writes++
    this.#written = this.#written.then(async () => this.#onWritten(write, await failure))
  }

  #onWritten(write: Write, failure: KafkaError | undefined): void {
    const { unsettled } = this.#parts
    unsettled.addWriting(-write.sizeBytes)
    if (failure !== undefined) {
      this.#host.drop(failure.code === ERROR.REQUEST_TIMED_OUT ? notWritten(failure) : failure)
      write.refuse(failure)
    } else write.commit()
    this.#writes--
    if (this.#dropped === undefined) this.#onCommitted(write.batches)
    else unsettled.giveBack(write.batches)
  }

  #onCommitted(batches: readonly RecordBatch[]): void {
    this.#host.onCommitted(batches)
    for (const batch of batches) this.#settler.add(batch)
    if (this.#dropped !== undefined) this.#parts.unsettled.giveBack(batches)
  }

  #onSettled(batches: readonly RecordBatch[]): void {
    this.#host.onSettled(batches)
    this.#parts.unsettled.giveBack(batches)
    for (const { bytes } of batches) release(bytes)
  }

  /** Resolves when each batch so far is committed and given to a run, or refused. */
  written(): Promise<void> {
    this.#writeOpen()
    return this.#written
  }

  /** Ends the log-acknowledged time of a settled partition. @throws MetastoreError */
  leave(): Promise<void> {
    return this.#rows.delete(END_KEY, { leaderTerm: this.#host.term, overload: 'wait' })
  }

  /** Refuses the batches that are in no write yet. The others get the outcome of their write. */
  drop(error: KafkaError): void {
    this.#dropped = error
    const { unsettled } = this.#parts
    const isSettled = this.#settler.batches.length === 0 && this.#writes === 0
    if (!isSettled) this.#parts.onAbandoned(this.#host.handle.shard)
    unsettled.giveBack(this.#settler.batches)
    this.#settler.end(error)
    const open = this.#open
    this.#open = undefined
    if (open === undefined) return
    unsettled.addWriting(-open.sizeBytes)
    unsettled.giveBack(open.batches)
    open.refuse(error)
  }
}

export function notWritten(cause: unknown): KafkaError {
  return new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, (cause as Error).message)
}

/** The error for the producers of a write that has failed. Only a conflict has written nothing. */
function refusalOf(error: Error): KafkaError {
  if (!(error instanceof MetastoreError) || error.code !== 'CONFLICT') {
    return new KafkaError(ERROR.REQUEST_TIMED_OUT, error.message)
  }
  // The conflicts of terms and of expected rows have details.
  if (error.details !== undefined) return notWritten(error)
  return new KafkaError(ERROR.UNKNOWN_TOPIC_OR_PARTITION, 'the topic was deleted')
}
