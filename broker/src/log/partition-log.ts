/**
 * A partition on the broker that leads it: assigns offsets, and knows what is committed.
 *
 *   start        settled         committed               end
 *     |  extents   |  pending rows  |  batches under way   |  the next batch begins here
 *
 * Only a log-acknowledged partition has pending rows (pending-log.ts).
 *
 * Invariants
 *  1. Offsets are assigned without a gap, in the order in which append() was called.
 *  2. An offset is committed only when the metastore has accepted its extent or its pending rows.
 *     Consumers see no others.
 *  3. A state that has failed once is dropped as a whole, and never used again: the metastore would
 *     refuse all later offsets. The next call loads a new one (logs.ts).
 *  4. A batch that was refused comes again before later ones of its producer are taken. So does one
 *     that may still be with the leader before.
 *  5. The partition becomes log-acknowledged, or ends being so, only while all of it is settled.
 *  6. A transaction's batches and markers are answered when they are settled: a restore has them.
 */

import type { NewRecords, Partition } from 'waymark'
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { hold } from '../protocol/leased-memory.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import {
  enter,
  GAP_OFFSETS,
  notWritten,
  PENDING_BATCH_BYTES_MAX,
  type PendingContext,
  PendingLog,
} from './pending/pending-log.ts'
import { ENTERING } from './pending/pending-rows.ts'
import type { Aborts } from './producers/aborts.ts'
import type { KnownProducers } from './producers/known-producers.ts'
import { type Marker, markerBatch } from './producers/markers.ts'
import { applyBatch, checkMarker, checkSequence, type Producer } from './producers/producers.ts'
import { Tail, type TailCache } from './read/tail-cache.ts'
import {
  type Admission,
  type Admitted,
  checkAdmission,
  checkRoom,
  continues,
} from './state/admission.ts'
import { PartitionProducers, type ProducerRows } from './state/partition-producers.ts'
import { PartitionTransactions } from './state/partition-transactions.ts'
import { OPEN_ROOM, producerRoomOf } from './upload/commit-room.ts'
import type { BatchWriter, ExtentOwner } from './upload/extent-owner.ts'

/** A partition as the metastore has it. */
interface Stored {
  readonly startOffset: number
  readonly nextOffset: number
  /** The row of its open transactions, if it has had any. */
  readonly openRow?: Uint8Array | undefined
}

export class PartitionLog implements ExtentOwner {
  readonly handle: Partition
  readonly tail: Tail = new Tail()
  #writer: BatchWriter
  readonly #context: PendingContext | undefined
  /** Set while the partition is log-acknowledged. It outlives the runs of its term. */
  #pending: PendingLog | undefined
  readonly #cache: TailCache
  readonly #now: () => number
  start: number
  settled: number
  committed: number
  end: number
  /** Why this state is not used any more. */
  dropped: KafkaError | undefined
  readonly #producers: PartitionProducers
  readonly #transactions: PartitionTransactions
  /**
   * A batch waits for its producer's row, for room, or for the change of how it is acknowledged.
   * Later batches wait too, so that they keep their order. It never rejects.
   */
  #waiting: Promise<void> | undefined
  /** Settles when the last batch that was appended is committed or refused. */
  #committing: Promise<void> | undefined
  /** Called when offsets were committed, when the start has moved, and at the end of this state. */
  readonly watchers: Set<() => void> = new Set()

  /**
   * @param before the state that was dropped, if this broker had one
   * @param now the time by which producers expire
   * @param context without it, the bucket acknowledges all batches
   */
  constructor(
    handle: Partition,
    stored: Stored,
    writer: BatchWriter,
    shared: { cache: TailCache; producers: KnownProducers },
    before?: PartitionLog,
    now: () => number = () => clock.wallMs(),
    context?: PendingContext,
  ) {
    this.handle = handle
    this.start = stored.startOffset
    this.settled = stored.nextOffset
    this.committed = stored.nextOffset
    this.end = stored.nextOffset
    this.#writer = writer
    this.#context = context
    this.#cache = shared.cache
    this.#now = now
    const former = before === undefined ? undefined : before.#producers
    this.#producers = new PartitionProducers(this, shared.producers, former)
    this.#transactions = new PartitionTransactions(handle, stored.openRow)
  }

  get stable(): number {
    return Math.max(this.start, this.#transactions.committed.stableBelow(this.committed))
  }

  get aborts(): Aborts {
    return this.#transactions.aborts
  }

  get hasHadTransactions(): boolean {
    return this.#transactions.committed.isUsed
  }

  /** Whether batches may be appended. */
  get isUsable(): boolean {
    if (this.dropped !== undefined) return false
    if (this.#pending === undefined) return this.#writer.dropped === undefined
    return this.#context?.isLed() === true
  }

  /** Whether no batch is under way and no fetch waits, so that the state may be dropped. */
  get isIdle(): boolean {
    if (this.#waiting !== undefined || this.watchers.size > 0) return false
    if (!this.#producers.queues.isEmpty) return false
    return this.dropped !== undefined || this.end === this.settled
  }

  /** Whether producers have to send refused batches again, which no row tells. */
  get hasRefused(): boolean {
    return this.#producers.hasRefused
  }

  /** The leader epoch that new batches get. */
  get term(): number {
    return this.#writer.term
  }

  /**
   * Appends a batch, or recognises one that its producer has sent before. Resolves with its base
   * offset when it is committed.
   * @param mustBeginAtZero earlier batches of its producer were refused, or are with another leader
   * @param isLogAcknowledged as its topic's config has it
   * @param admission of a transactional batch, see appendToTransaction()
   * @throws KafkaError
   */
  async append(
    batch: RecordBatch,
    mustBeginAtZero = false,
    isLogAcknowledged = false,
    admission?: Admission,
  ): Promise<number> {
    const { producerId } = batch
    let producer: Producer | undefined
    for (;;) {
      const waiting = this.#waiting
      if (waiting !== undefined) {
        await waiting
        // Only the first that has waited ends the waiting: nobody overtakes the others.
        if (this.#waiting === waiting) this.#waiting = undefined
        continue
      }
      if (!this.isUsable) this.drop(this.#writer.dropped ?? notWritten(new Error('another term')))
      if (this.dropped !== undefined) {
        this.#producers.refuse(batch)
        throw this.dropped
      }
      if (isLogAcknowledged || this.#pending !== undefined) {
        this.#waiting = this.#prepareFor(batch, isLogAcknowledged)
        if (this.#waiting !== undefined) continue
      }
      if (producerId < 0) break
      producer = this.#producers.get(producerId)
      if (producer !== undefined) break
      this.#waiting = this.#producers.read(producerId)?.catch(error => this.#onUnreadable(error))
    }
    const known = producer && this.#check(producer, batch, mustBeginAtZero, admission)
    if (known === undefined) {
      batch.assign(this.end, this.term)
      this.end += batch.offsetCount
      this.#transactions.onAssigned(batch)
      const committing = this.#pending?.write(batch) ?? this.#writer.write(this, batch)
      this.#committing = committing
      if (producer !== undefined) applyBatch(producer, batch, this.#now(), committing)
      await committing
    } else await known.committing
    const { baseOffset } = known ?? batch
    if (baseOffset >= this.settled && batch.isTransactional) await this.#settling(baseOffset)
    return baseOffset
  }

  /** @returns the batch or marker that this one repeats @throws KafkaError */
  #check(
    producer: Producer,
    batch: RecordBatch,
    mustBeginAtZero: boolean,
    admission: Admission,
  ): ReturnType<typeof checkMarker> {
    if (batch.isControl) return checkMarker(producer, batch)
    const isUnknown = producer.batches.length === 0 && producer.transactions === undefined
    if (mustBeginAtZero && isUnknown && batch.baseSequence !== 0) {
      const message = 'the partition has not seen the earlier batches of this producer'
      throw new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, message)
    }
    checkAdmission(producer, batch, admission)
    return checkSequence(producer, batch)
  }

  async #settling(offset: number): Promise<void> {
    await this.whenSettled(Math.min(offset + 1, this.end)).catch(({ message }: Error) => {
      // The batch may be committed, so a definite error would be wrong.
      if (offset >= this.settled) throw new KafkaError(ERROR.REQUEST_TIMED_OUT, message)
    })
  }

  /**
   * As append(), for a transactional batch. Only its own producer's later batches wait for `ask`.
   * @param ask reads the transaction's row. It is called unless the transaction is open here
   */
  appendToTransaction(
    batch: RecordBatch,
    mustBeginAtZero: boolean,
    isLogAcknowledged: boolean,
    ask: () => Promise<Admitted>,
  ): Promise<number> {
    const { producerId } = batch
    const { firstOffsets } = this.#transactions.committed
    return this.#producers.queues.enter(
      producerId,
      () => {
        if (continues(this.#producers.get(producerId), batch)) return undefined
        return ask().then(admitted => checkRoom(firstOffsets.size, admitted))
      },
      admission => this.append(batch, mustBeginAtZero, isLogAcknowledged, admission),
    )
  }

  /**
   * Resolves when this marker is settled, or one of its producer with the same or a later number.
   * @throws KafkaError
   */
  async appendMarker(marker: Marker, isLogAcknowledged = false): Promise<void> {
    await this.append(markerBatch(marker, clock.wallMs()), false, isLogAcknowledged)
  }

  /** @returns undefined: the batch may be written now */
  #prepareFor(batch: RecordBatch, isLogAcknowledged: boolean): Promise<void> | undefined {
    const [context, pending] = [this.#context, this.#pending]
    if (context === undefined) return undefined
    const { parts } = context
    const fail = (cause: unknown): void => this.drop(notWritten(cause))
    if (!isLogAcknowledged || batch.bytes.length > PENDING_BATCH_BYTES_MAX) {
      return pending && this.#leave(pending, context).catch(fail)
    }
    if (pending === undefined)
      return parts.isOffered() ? this.#enter(context).catch(fail) : undefined
    const isCovered = this.end + batch.offsetCount - this.settled < GAP_OFFSETS
    return isCovered && parts.unsettled.hasRoom ? undefined : parts.unsettled.nextChange()
  }

  async #enter(context: PendingContext): Promise<void> {
    await this.#committing
    await enter(this.handle, this.#writer, context.parts, () => this.isUsable)
    if (this.isUsable) this.#beginPending(context, ENTERING)
  }

  async #leave(pending: PendingLog, context: PendingContext): Promise<void> {
    await this.whenSettled(this.end)
    await pending.leave()
    this.#writer = context.run()
    this.#pending = undefined
  }

  #beginPending(context: PendingContext, end: number): PendingLog {
    const host = {
      handle: this.handle,
      term: this.term,
      writeRoom: this.#writer.writeRoom,
      roomFor: (batch: RecordBatch, beginsExtent: boolean) => this.roomFor(batch, beginsExtent),
      rowsWith: (batches: readonly RecordBatch[]) => this.rowsWith(batches),
      drop: (error: KafkaError) => this.drop(error),
      onCommitted: (batches: readonly RecordBatch[]) => {
        for (const batch of batches) {
          hold(batch.bytes)
          this.tail.add(batch)
        }
        this.#commit(batches)
      },
      onSettled: (batches: readonly RecordBatch[]) => {
        this.#settle(batches)
        for (const batch of batches) this.#cache.count(this.tail, batch)
      },
    }
    this.#pending = new PendingLog(host, context, end)
    return this.#pending
  }

  /** Takes up the pending batches of a log-acknowledged partition, right after the constructor. */
  resume(batches: readonly RecordBatch[], rows: ProducerRows): void {
    if (this.#context === undefined) throw new Error('the partition is log-acknowledged')
    this.#producers.resume(batches, rows, this.#now())
    for (const batch of batches) this.#transactions.onAssigned(batch)
    this.end = (batches.at(-1)?.lastOffset ?? this.end - 1) + 1
    this.#beginPending(this.#context, this.end).resume(batches)
  }

  /**
   * Resolves when extents have all offsets below this one, which is at most `end`.
   * @throws KafkaError when the state is dropped
   */
  async whenSettled(offset: number): Promise<void> {
    while (this.dropped === undefined && this.settled < offset) {
      await (this.#pending ? this.#context?.parts.unsettled.nextChange() : this.#committing)
    }
    if (this.dropped !== undefined) throw this.dropped
  }

  /** Resolves when all batches so far have left the pending rows' writes, for their run. */
  written(): Promise<void> | undefined {
    return this.#pending?.written()
  }

  /** The bucket has not given a producer's row. */
  #onUnreadable(error: unknown): void {
    if (this.#pending === undefined) this.#writer.fail(error)
    else this.drop(notWritten(error))
  }

  forgetIdleProducers(): void {
    this.#producers.forgetIdleProducers()
  }

  /** The rows of these batches' producers and transactions. */
  rowsWith(batches: readonly RecordBatch[]): NewRecords[] {
    const rows = this.#producers.rowsWith(batches, this.#now())
    return rows.length === 0 ? rows : [...rows, ...this.#transactions.rowsWith(batches)]
  }

  roomFor(batch: RecordBatch, beginsExtent: boolean): number {
    return producerRoomOf(batch) + (beginsExtent ? OPEN_ROOM * this.#transactions.openMax : 0)
  }

  onCommitted(batches: readonly RecordBatch[]): void {
    this.#settle(batches)
    for (const batch of batches) this.#cache.add(this.tail, batch)
    this.#commit(batches)
  }

  #settle(batches: readonly RecordBatch[]): void {
    this.settled = batches[batches.length - 1].lastOffset + 1
    this.#transactions.onSettled(batches)
  }

  #commit(batches: readonly RecordBatch[]): void {
    this.committed = batches[batches.length - 1].lastOffset + 1
    this.#producers.onCommitted(batches, this.committed)
    this.#transactions.onCommitted(batches)
    this.#tell()
  }

  /** Records below `offset` were deleted. */
  onTruncated(offset: number): void {
    this.start = Math.max(this.start, offset)
    this.tail.removeBefore(offset)
    this.#tell()
  }

  drop(error: KafkaError): void {
    if (this.dropped !== undefined) return
    this.dropped = error
    this.#pending?.drop(error)
    this.tail.clear()
    this.#producers.drop()
    this.#tell()
  }

  #tell(): void {
    for (const watcher of this.watchers) watcher()
  }
}
