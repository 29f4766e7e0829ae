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
 */

import { MetastoreError, type NewRecords, type Partition } from 'waymark'
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { hold } from '../protocol/leased-memory.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import type { BatchWriter, ExtentOwner } from './batch-writer.ts'
import type { KnownProducers } from './known-producers.ts'
import {
  enter,
  GAP_OFFSETS,
  notWritten,
  PENDING_BATCH_BYTES_MAX,
  type PendingContext,
  PendingLog,
} from './pending-log.ts'
import { ENTERING } from './pending-rows.ts'
import {
  applyBatch,
  checkSequence,
  committedUpTo,
  decodeProducer,
  isBefore,
  type KnownBatch,
  type Producer,
  producerKey,
  rowsAfter,
  uncommitted,
} from './producers.ts'
import { Tail, type TailCache } from './tail-cache.ts'

/** The kind of the rows of producers. */
export const PRODUCER_ROWS = 'producers'

/** Some refused producers never come again. */
const REFUSED_KEPT = 10_000

/** An idempotent producer, twice. */
interface ProducerStates {
  /** With all batches that have their offsets. The next one is checked against this. */
  readonly assigned: Producer
  /** As its row is when the commit under way has succeeded. */
  readonly settled: Producer
}

/** The rows of the idempotent producers of some batches, by producer id. */
type ProducerRows = ReadonlyMap<number, Uint8Array | undefined>

export async function readProducers(
  handle: Partition,
  batches: readonly RecordBatch[],
): Promise<ProducerRows> {
  const ids = [...new Set(batches.map(({ producerId }) => producerId))].filter(id => id >= 0)
  if (ids.length === 0) return new Map()
  const rows = await handle.records(PRODUCER_ROWS).getMany(ids.map(producerKey))
  return new Map(ids.map((id, i) => [id, rows[i]]))
}

export class PartitionLog implements ExtentOwner {
  readonly handle: Partition
  readonly tail: Tail = new Tail()
  #writer: BatchWriter
  readonly #context: PendingContext | undefined
  /** Set while the partition is log-acknowledged. It outlives the runs of its term. */
  #pending: PendingLog | undefined
  readonly #cache: TailCache
  readonly #known: KnownProducers
  readonly #now: () => number
  start: number
  settled: number
  committed: number
  end: number
  /** Why this state is not used any more. */
  dropped: KafkaError | undefined
  readonly #producers = new Map<number, ProducerStates>()
  /**
   * Producers that have no row and have to send refused batches again, by their ids. All states of
   * the partition share it.
   */
  readonly #refused: Map<number, Producer>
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
    offsets: { startOffset: number; nextOffset: number },
    writer: BatchWriter,
    shared: { cache: TailCache; producers: KnownProducers },
    before?: PartitionLog,
    now: () => number = () => clock.wallMs(),
    context?: PendingContext,
  ) {
    this.handle = handle
    this.start = offsets.startOffset
    this.settled = offsets.nextOffset
    this.committed = offsets.nextOffset
    this.end = offsets.nextOffset
    this.#writer = writer
    this.#context = context
    this.#cache = shared.cache
    this.#known = shared.producers
    this.#now = now
    this.#refused = before === undefined ? new Map() : before.#refused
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
    return this.dropped !== undefined || this.end === this.settled
  }

  /** Whether producers have to send refused batches again, which no row tells. */
  get hasRefused(): boolean {
    return this.#refused.size > 0
  }

  /** The leader epoch that new batches get. */
  get term(): number {
    return this.#writer.term
  }

  /**
   * Appends a batch, or recognises one that its producer has sent before. Resolves with its base
   * offset when it is committed.
   * @param isLeaderNew earlier batches of its producer may still be with the leader before
   * @param isLogAcknowledged as its topic's config has it
   * @throws KafkaError
   */
  async append(
    batch: RecordBatch,
    isLeaderNew = false,
    isLogAcknowledged = false,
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
        if (producerId >= 0) this.#refuse(producerId, batch.producerEpoch, batch.baseSequence)
        throw this.dropped
      }
      if (isLogAcknowledged || this.#pending !== undefined) {
        this.#waiting = this.#prepareFor(batch, isLogAcknowledged)
        if (this.#waiting !== undefined) continue
      }
      if (producerId < 0) break
      producer = this.#producers.get(producerId)?.assigned
      if (producer !== undefined) break
      this.#readProducer(producerId)
    }
    if (isLeaderNew && producer?.batches.length === 0 && batch.baseSequence !== 0) {
      const message = 'the leader is new, and has not seen the earlier batches of this producer'
      throw new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, message)
    }
    const known = producer && checkSequence(producer, batch)
    if (known !== undefined) return await answerOf(known)
    batch.assign(this.end, this.term)
    this.end += batch.offsetCount
    const committing = this.#pending?.write(batch) ?? this.#writer.write(this, batch)
    this.#committing = committing
    if (producer !== undefined) applyBatch(producer, batch, this.#now(), committing)
    await committing
    return batch.baseOffset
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
        this.settled = batches[batches.length - 1].lastOffset + 1
        for (const batch of batches) this.#cache.count(this.tail, batch)
      },
    }
    this.#pending = new PendingLog(host, context, end)
    return this.#pending
  }

  /** Takes up the pending batches of a log-acknowledged partition, right after the constructor. */
  resume(batches: readonly RecordBatch[], rows: ProducerRows): void {
    if (this.#context === undefined) throw new Error('the partition is log-acknowledged')
    for (const [id, row] of rows) {
      this.#refused.delete(id)
      this.#producers.set(id, { assigned: decodeProducer(row), settled: decodeProducer(row) })
    }
    this.#known.note(this, this.#producers.size)
    rowsAfter(batches, id => (this.#producers.get(id) as ProducerStates).assigned, this.#now())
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

  /** The producer is in memory afterwards, or when #waiting has ended. */
  #readProducer(id: number): void {
    const rows = this.handle.records(PRODUCER_ROWS)
    const key = producerKey(id)
    const keep = (row: Uint8Array | undefined): void => {
      if (this.dropped !== undefined) return
      this.#known.makeRoom()
      const settled = decodeProducer(row)
      const refused = this.#refused.get(id)
      this.#refused.delete(id)
      // The last batch of a row tells which one is next.
      const assigned = (settled.batches.length === 0 && refused) || decodeProducer(row)
      this.#producers.set(id, { assigned, settled })
      this.#known.note(this, this.#producers.size)
    }
    try {
      keep(rows.getSync(key))
    } catch (error) {
      if (!(error instanceof MetastoreError)) throw error
      // Only the bucket has the row.
      this.#waiting = rows
        .get(key)
        .then(keep)
        .catch(error => (this.#pending ? this.drop(notWritten(error)) : this.#writer.fail(error)))
    }
  }

  /** Their rows are read again when they come back, unless upkeep has removed them. */
  forgetIdleProducers(): void {
    for (const [id, { assigned }] of this.#producers) {
      const isSettled = uncommitted(assigned) === undefined && isBefore(assigned, this.settled)
      if (isSettled) this.#producers.delete(id)
    }
    this.#known.note(this, this.#producers.size)
  }

  /** A batch was refused before it came here: its producer's later ones must not overtake it. */
  expectAgain({ producerId, producerEpoch, baseSequence }: RecordBatch): void {
    if (producerId < 0 || this.#producers.has(producerId) || this.#waiting !== undefined) return
    this.#refuse(producerId, producerEpoch, baseSequence)
  }

  /** The producer has to go on with this sequence, unless a refused one comes before it. */
  #refuse(id: number, epoch: number, next: number): void {
    if (this.#refused.has(id)) return
    if (this.#refused.size >= REFUSED_KEPT) this.#refused.clear()
    this.#refused.set(id, { epoch, batches: [], next })
  }

  /** The rows of these batches' producers. */
  rowsWith(batches: readonly RecordBatch[]): NewRecords[] {
    // A producer stays in memory while it has unsettled batches.
    const stateOf = (id: number): Producer => (this.#producers.get(id) as ProducerStates).settled
    const operations = rowsAfter(batches, stateOf, this.#now())
    if (operations.length === 0) return []
    return [{ topicPartition: this.handle, kind: PRODUCER_ROWS, operations }]
  }

  onCommitted(batches: readonly RecordBatch[]): void {
    this.settled = batches[batches.length - 1].lastOffset + 1
    for (const batch of batches) this.#cache.add(this.tail, batch)
    this.#commit(batches)
  }

  #commit(batches: readonly RecordBatch[]): void {
    this.committed = batches[batches.length - 1].lastOffset + 1
    for (const batch of batches) {
      const producer = this.#producers.get(batch.producerId)
      if (producer !== undefined) committedUpTo(producer.assigned, this.committed)
    }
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
    for (const [id, { assigned }] of this.#producers) {
      const next = uncommitted(assigned)
      if (next !== undefined) this.#refuse(id, assigned.epoch, next)
    }
    this.#producers.clear()
    this.#known.note(this, 0)
    this.#tell()
  }

  #tell(): void {
    for (const watcher of this.watchers) watcher()
  }
}

async function answerOf({ committing, baseOffset }: KnownBatch): Promise<number> {
  await committing
  return baseOffset
}
