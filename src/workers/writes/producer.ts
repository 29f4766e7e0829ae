/**
 * An idempotent producer in one partition, during one append. The rules are those of Kafka's
 * ProducerAppendInfo, except that an unknown producer must begin with sequence 0: its second batch
 * may arrive first through another broker, and the first would then be lost.
 */
import { PRODUCER_BATCHES_MAX, type ProducerRow } from '../../codec/append-rows.ts'
import { SEQUENCES, STATUS } from '../../shared/writes/append-format.ts'

export class Producer {
  /** Undefined while the producer is unknown. */
  row: ProducerRow | undefined
  /** Whether `row` has batches that are not in the write yet. */
  isChanged = false

  /** @param stored its row, which may have expired */
  constructor(stored: ProducerRow | undefined, now: number) {
    this.row = stored !== undefined && stored.expiresAt > now ? stored : undefined
  }

  /** The base offset that a batch has got, if it is one of the newest ones. */
  offsetOf(epoch: number, sequence: number, recordCount: number): number | undefined {
    const { row } = this
    if (row?.epoch !== epoch) return undefined
    let first = row.nextSequence
    for (let i = row.batches.length - 1; i >= 0; i--) {
      const batch = row.batches[i]
      first -= batch.recordCount
      if (first < 0) first += SEQUENCES
      if (first === sequence && batch.recordCount === recordCount) return batch.baseOffset
    }
    return undefined
  }

  /** The STATUS of a batch that is no duplicate. */
  statusOf(epoch: number, sequence: number): number {
    const { row } = this
    if (row === undefined) return sequence === 0 ? STATUS.appended : STATUS['unknown-producer']
    if (epoch < row.epoch) return STATUS.fenced
    const expected = epoch === row.epoch ? row.nextSequence : 0
    return sequence === expected ? STATUS.appended : STATUS['out-of-order']
  }

  /** Remembers a batch that is appended. */
  add(epoch: number, recordCount: number, baseOffset: number): void {
    if (this.row?.epoch !== epoch) this.row = { expiresAt: 0, epoch, nextSequence: 0, batches: [] }
    const { row } = this
    if (row.batches.length === PRODUCER_BATCHES_MAX) row.batches.shift()
    row.batches.push({ recordCount, baseOffset })
    row.nextSequence += recordCount
    if (row.nextSequence >= SEQUENCES) row.nextSequence -= SEQUENCES
    this.isChanged = true
  }
}
