/**
 * Lets a producer's batch into a transaction of a partition.
 *
 * Invariant: a batch opens a transaction only if the transaction's row has listed the partition,
 * and the marker of that transaction has not come since. So each open transaction gets its marker.
 */
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { isLater, NO_NUMBER } from '../producers/markers.ts'
import { outOfOrder, type Producer } from '../producers/producers.ts'

/** The row `open` has them all, and is written whole. */
const OPEN_TRANSACTIONS_MAX = 10_000

/** The transaction's row lists the partition. */
export interface Admitted {
  /** The number of the ongoing transaction. */
  readonly number: number
  /** Each transaction has a new epoch (KIP-890), so an unknown producer begins at sequence 0. */
  readonly hasOwnEpoch: boolean
}

/** The answer of the transaction's row; undefined: it was not asked. */
export type Admission = Admitted | Error | undefined

/** Whether the batch goes on with a transaction that is open in the partition. */
export function continues(producer: Producer | undefined, batch: RecordBatch): boolean {
  return isOpen(producer) && producer?.epoch === batch.producerEpoch
}

function isOpen(producer: Producer | undefined): boolean {
  return (producer?.transactions?.openedAt ?? -1) >= 0
}

/**
 * Checks a batch against its producer's transaction, right before it gets its offset.
 * @throws KafkaError INVALID_TXN_STATE, OUT_OF_ORDER_SEQUENCE_NUMBER; the error of the admission
 */
export function checkAdmission(producer: Producer, batch: RecordBatch, admission: Admission): void {
  // checkSequence() refuses an older epoch.
  if (batch.producerEpoch < producer.epoch) return
  if (!batch.isTransactional) {
    if (isOpen(producer)) throw wrongState('has an open transaction, and the batch is in none')
    return
  }
  if (continues(producer, batch)) return
  if (admission instanceof Error) {
    // The batch comes again, and the ones behind it must not overtake it.
    if (producer.epoch === -1 && isPassing(admission)) {
      producer.epoch = batch.producerEpoch
      producer.next = batch.baseSequence
    }
    throw admission
  }
  if (isOpen(producer)) throw wrongState('has an open transaction of an earlier epoch')
  const last = producer.transactions?.markerNumber ?? NO_NUMBER
  if (admission === undefined || !isLater(admission.number, last)) {
    throw wrongState('has ended the transaction of the batch')
  }
  if (admission.hasOwnEpoch && producer.epoch === -1 && batch.baseSequence !== 0) {
    throw outOfOrder(batch.baseSequence, 0)
  }
}

/** @param open the number of the partition's open transactions @throws KafkaError */
export function checkRoom(open: number, admitted: Admitted): Admitted {
  if (open < OPEN_TRANSACTIONS_MAX) return admitted
  const message = `the partition has ${OPEN_TRANSACTIONS_MAX} open transactions already`
  throw new KafkaError(ERROR.NOT_ENOUGH_REPLICAS, message)
}

function isPassing(error: Error): boolean {
  const code = error instanceof KafkaError ? error.code : undefined
  return code === ERROR.NOT_ENOUGH_REPLICAS || code === ERROR.CONCURRENT_TRANSACTIONS
}

function wrongState(reason: string): KafkaError {
  return new KafkaError(ERROR.INVALID_TXN_STATE, `the producer ${reason}`)
}

/** A queue for each producer of a partition whose batch waits for its admission. */
export class ProducerQueues {
  /** By producer id: resolves when its last batch has left the queue. */
  readonly #last = new Map<number, Promise<void>>()

  get isEmpty(): boolean {
    return this.#last.size === 0
  }

  /**
   * Calls `append` for the batches of a producer in the order in which they came here.
   * @param ask is called in the batch's turn; undefined: the batch needs no admission
   */
  enter<T>(
    producerId: number,
    ask: () => Promise<Admitted> | undefined,
    append: (admission: Admission) => Promise<T>,
  ): Promise<T> {
    const before = this.#last.get(producerId)
    const asking = before === undefined ? ask() : before.then(ask)
    if (asking === undefined) return append(undefined)
    const admitting = asking.catch((error: Error) => error)
    const appending = admitting.then(append)
    // Callbacks run in their order, so this one follows the call of `append`.
    const left: Promise<void> = admitting.then(() => {
      if (this.#last.get(producerId) === left) this.#last.delete(producerId)
    })
    this.#last.set(producerId, left)
    return appending
  }
}
