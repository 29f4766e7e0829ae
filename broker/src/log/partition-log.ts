/**
 * A partition on the broker that leads it: assigns offsets, and knows what is committed.
 *
 *   start            committed               end
 *     |  consumers see |  batches under way   |  the next batch begins here
 *
 * Invariants
 *  1. Offsets are assigned without a gap, in the order in which append() was called.
 *  2. An offset is committed only when the metastore has accepted its extent. Consumers see no
 *     others.
 *  3. A state that has failed once is dropped as a whole, and never used again: the metastore would
 *     refuse all later offsets. The next call loads a new one (logs.ts).
 *  4. A batch that was refused comes again before later ones of its producer are taken. So does one
 *     that may still be with the leader before.
 */

import { MetastoreError, type Partition } from 'waymark'
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import {
  applyBatch,
  checkSequence,
  committedUpTo,
  decodeProducer,
  type KnownBatch,
  type Producer,
  type ProducerRow,
  producerKey,
  rowsAfter,
  uncommitted,
} from './producers.ts'
import { Tail, type TailCache } from './tail-cache.ts'

/** The kind of the rows of producers. */
export const PRODUCER_ROWS = 'producers'

/** From that many on, producers are forgotten whose batches are all committed: they have a row. */
const PRODUCERS_KEPT = 1000
/** Some refused producers never come again. */
const REFUSED_KEPT = 10_000

/** Takes batches whose offsets are assigned. */
export interface BatchWriter {
  readonly term: number
  /** Why it takes no further batches. */
  readonly dropped: KafkaError | undefined
  /** Resolves when the batch is committed. Not after the writer was dropped. @throws KafkaError */
  write(log: PartitionLog, batch: RecordBatch): Promise<void>
  /** Drops the writer with all its partitions. */
  fail(cause: unknown): void
}

/** An idempotent producer, twice. */
interface ProducerStates {
  /** With all batches that have their offsets. The next one is checked against this. */
  readonly assigned: Producer
  /** As its row is when the commit under way has succeeded. */
  readonly settled: Producer
}

export class PartitionLog {
  readonly handle: Partition
  readonly tail: Tail = new Tail()
  readonly #writer: BatchWriter
  readonly #cache: TailCache
  readonly #now: () => number
  start: number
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
  /** The row of a producer is being read. Later batches wait, so that they keep their order. */
  #reading: Promise<void> | undefined
  /** Called when offsets were committed, when the start has moved, and at the end of this state. */
  readonly watchers: Set<() => void> = new Set()

  /**
   * @param before the state that was dropped, if this broker had one
   * @param now the time by which producers expire
   */
  constructor(
    handle: Partition,
    offsets: { startOffset: number; nextOffset: number },
    writer: BatchWriter,
    cache: TailCache,
    before?: PartitionLog,
    now: () => number = () => clock.wallMs(),
  ) {
    this.handle = handle
    this.start = offsets.startOffset
    this.committed = offsets.nextOffset
    this.end = offsets.nextOffset
    this.#writer = writer
    this.#cache = cache
    this.#now = now
    this.#refused = before === undefined ? new Map() : before.#refused
  }

  /** Whether batches may be appended. */
  get isUsable(): boolean {
    return this.dropped === undefined && this.#writer.dropped === undefined
  }

  /** Whether no batch is under way and no fetch waits, so that the state may be dropped. */
  get isIdle(): boolean {
    if (this.#reading !== undefined || this.watchers.size > 0) return false
    return this.dropped !== undefined || this.end === this.committed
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
   * @throws KafkaError
   */
  async append(batch: RecordBatch, isLeaderNew = false): Promise<number> {
    const { producerId } = batch
    let producer: Producer | undefined
    for (;;) {
      const reading = this.#reading
      if (reading !== undefined) {
        await reading
        // Only the first that has waited ends the waiting: nobody overtakes the others.
        if (this.#reading === reading) this.#reading = undefined
        continue
      }
      if (this.#writer.dropped !== undefined) this.drop(this.#writer.dropped)
      if (this.dropped !== undefined) {
        if (producerId >= 0) this.#refuse(producerId, batch.producerEpoch, batch.baseSequence)
        throw this.dropped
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
    const committing = this.#writer.write(this, batch)
    if (producer !== undefined) applyBatch(producer, batch, this.#now(), committing)
    await committing
    return batch.baseOffset
  }

  /** The producer is in memory afterwards, or when #reading has ended. */
  #readProducer(id: number): void {
    const rows = this.handle.records(PRODUCER_ROWS)
    const key = producerKey(id)
    const keep = (row: Uint8Array | undefined): void => {
      if (this.#producers.size >= PRODUCERS_KEPT) this.forgetIdleProducers()
      const settled = decodeProducer(row)
      const refused = this.#refused.get(id)
      this.#refused.delete(id)
      // The last batch of a row tells which one is next.
      const assigned = (settled.batches.length === 0 && refused) || decodeProducer(row)
      this.#producers.set(id, { assigned, settled })
    }
    try {
      keep(rows.getSync(key))
    } catch (error) {
      if (!(error instanceof MetastoreError)) throw error
      // Only the bucket has the row.
      this.#reading = rows
        .get(key)
        .then(keep)
        .catch(error => this.#writer.fail(error))
    }
  }

  /** Their rows are read again when they come back, unless upkeep has removed them. */
  forgetIdleProducers(): void {
    for (const [id, { assigned }] of this.#producers) {
      if (uncommitted(assigned) === undefined) this.#producers.delete(id)
    }
  }

  /** A batch was refused before it came here: its producer's later ones must not overtake it. */
  expectAgain({ producerId, producerEpoch, baseSequence }: RecordBatch): void {
    if (producerId < 0 || this.#producers.has(producerId) || this.#reading !== undefined) return
    this.#refuse(producerId, producerEpoch, baseSequence)
  }

  /** The producer has to go on with this sequence, unless a refused one comes before it. */
  #refuse(id: number, epoch: number, next: number): void {
    if (this.#refused.has(id)) return
    if (this.#refused.size >= REFUSED_KEPT) this.#refused.clear()
    this.#refused.set(id, { epoch, batches: [], next })
  }

  /** The rows of producers that are to be committed with these batches, which are the next ones. */
  settle(batches: readonly RecordBatch[]): ProducerRow[] {
    // A producer stays in memory while it has batches under way.
    const stateOf = (id: number): Producer => (this.#producers.get(id) as ProducerStates).settled
    return rowsAfter(batches, stateOf, this.#now())
  }

  /** The metastore has accepted these batches, which are the next ones. */
  onCommitted(batches: readonly RecordBatch[]): void {
    this.committed = batches[batches.length - 1].lastOffset + 1
    for (const batch of batches) {
      this.#cache.add(this.tail, batch)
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
    this.tail.clear()
    for (const [id, { assigned }] of this.#producers) {
      const next = uncommitted(assigned)
      if (next !== undefined) this.#refuse(id, assigned.epoch, next)
    }
    this.#producers.clear()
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
