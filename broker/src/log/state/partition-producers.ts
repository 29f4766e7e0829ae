/** The idempotent producers that one state of a partition (partition-state.ts) has in memory. */
import type { NewRecords, Partition } from 'waymark'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import type { KnownProducers, ProducerKeeper } from '../producers/known-producers.ts'
import { localRow } from '../producers/local-rows.ts'
import {
  committedUpTo,
  decodeProducer,
  isBefore,
  PRODUCER_ROWS,
  type Producer,
  producerKey,
  rowsAfter,
  uncommitted,
} from '../producers/producers.ts'

/** Some refused producers never come again. */
const REFUSED_KEPT = 10_000

/** An idempotent producer at two places of the log. */
interface ProducerStates {
  /** The producer with all batches that have offsets. The next one is checked against this. */
  readonly assigned: Producer
  /** The producer as its row is when the commit under way has succeeded. */
  readonly settled: Producer
}

/** The rows of the idempotent producers of some batches, by producer id. */
export type ProducerRows = ReadonlyMap<number, Uint8Array | undefined>

export async function readProducers(
  handle: Partition,
  batches: readonly RecordBatch[],
): Promise<ProducerRows> {
  const ids = [...new Set(batches.map(({ producerId }) => producerId))].filter(id => id >= 0)
  if (ids.length === 0) return new Map()
  // An append waits for these rows.
  const rows = await handle
    .records(PRODUCER_ROWS)
    .getMany(ids.map(producerKey), { priority: 'write' })
  return new Map(ids.map((id, i) => [id, rows[i]]))
}

interface Host {
  readonly handle: Partition
  readonly settled: number
  readonly dropped: Error | undefined
}

export class PartitionProducers implements ProducerKeeper {
  readonly #host: Host
  readonly #known: KnownProducers
  readonly #states = new Map<number, ProducerStates>()
  /**
   * Producers that have no row and have to send refused batches again, by their ids. All states of
   * the partition share it.
   */
  readonly #refused: Map<number, Producer>

  /** @param before the producers of the state that was dropped, if this broker had one */
  constructor(host: Host, known: KnownProducers, before?: PartitionProducers) {
    this.#host = host
    this.#known = known
    this.#refused = before === undefined ? new Map() : before.#refused
  }

  /** Whether producers have to send refused batches again, which no row tells. */
  get hasRefused(): boolean {
    return this.#refused.size > 0
  }

  /** The producer with all batches that have their offsets; undefined: it is not in memory. */
  get(id: number): Producer | undefined {
    return this.#states.get(id)?.assigned
  }

  /** Brings a producer into memory. @returns a promise only if it has to wait for the row */
  read(id: number): Promise<void> | undefined {
    const keep = (row: Uint8Array | undefined): undefined => {
      if (this.#host.dropped !== undefined) return
      this.#known.makeRoom()
      // The last batch or marker of a row tells which batch is next.
      const assigned = (row === undefined && this.#refused.get(id)) || decodeProducer(row)
      this.#keep(id, assigned, row)
    }
    const row = localRow(this.#host.handle.records(PRODUCER_ROWS), producerKey(id))
    return row instanceof Promise ? row.then(keep) : keep(row)
  }

  #keep(id: number, assigned: Producer, row: Uint8Array | undefined): void {
    this.#refused.delete(id)
    this.#states.set(id, { assigned, settled: decodeProducer(row) })
    this.#known.note(this, this.#states.size)
  }

  /** Takes up the producers of a log-acknowledged partition's pending batches. */
  resume(batches: readonly RecordBatch[], rows: ProducerRows, now: number): void {
    for (const [id, row] of rows) this.#keep(id, decodeProducer(row), row)
    rowsAfter(batches, id => this.get(id) as Producer, now)
  }

  /** Their rows are read again when they come back, unless upkeep has removed them. */
  forgetIdleProducers(): void {
    const { settled } = this.#host
    for (const [id, { assigned }] of this.#states) {
      const isSettled = uncommitted(assigned) === undefined && isBefore(assigned, settled)
      if (isSettled) this.#states.delete(id)
    }
    this.#known.note(this, this.#states.size)
  }

  /** The batch's producer has to send it again, unless a refused one comes before it. */
  refuse({ producerId, producerEpoch, baseSequence, isControl }: RecordBatch): void {
    if (producerId >= 0 && !isControl) this.#expect(producerId, producerEpoch, baseSequence)
  }

  #expect(id: number, epoch: number, next: number): void {
    if (this.#refused.has(id)) return
    if (this.#refused.size >= REFUSED_KEPT) this.#refused.clear()
    this.#refused.set(id, { epoch, batches: [], next })
  }

  /** The rows of these batches' producers. */
  rowsWith(batches: readonly RecordBatch[], now: number): NewRecords[] {
    // A producer stays in memory while it has unsettled batches.
    const stateOf = (id: number): Producer => (this.#states.get(id) as ProducerStates).settled
    const operations = rowsAfter(batches, stateOf, now)
    if (operations.length === 0) return []
    return [{ topicPartition: this.#host.handle, kind: PRODUCER_ROWS, operations }]
  }

  /** @param committed the offset after these batches */
  onCommitted(batches: readonly RecordBatch[], committed: number): void {
    for (const batch of batches) {
      const producer = this.get(batch.producerId)
      if (producer !== undefined) committedUpTo(producer, committed)
    }
  }

  drop(): void {
    for (const [id, { assigned }] of this.#states) {
      const next = uncommitted(assigned)
      if (next !== undefined) this.#expect(id, assigned.epoch, next)
    }
    this.#states.clear()
    this.#known.note(this, 0)
  }
}
