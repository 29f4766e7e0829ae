/**
 * Lets a producer's batch into a transaction of a partition.
 *
 * Invariant: a batch opens a transaction only if the transaction's row has listed the partition,
 * and the marker of that transaction has not come since. So each open transaction gets its marker.
 */
import type { TopicPartition } from 'waymark'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { isLater, NO_NUMBER } from '../producers/markers.ts'
import { outOfOrder, type Producer } from '../producers/producers.ts'
import type { PartitionState } from './partition-state.ts'

/** A partition's row `open` has all its open transactions, and is written whole. */
const OPEN_TRANSACTIONS_MAX = 10_000
/** From this version of Produce on, each transaction has an epoch of its own (KIP-890). */
const OWN_EPOCHS_FROM = 12

/** The transactional id that a Produce request names. */
export interface Claim {
  readonly transactionalId: string
  /** The version of the request. */
  readonly version: number
  /** Reads the transaction's row, and gives its number (transactions/coordinator.ts). */
  readonly coordinator: { admit(entrant: Entrant): Promise<number> }
}

type Entrant = Omit<Claim, 'coordinator'> &
  Pick<RecordBatch, 'producerId' | 'producerEpoch'> &
  TopicPartition

/** The transaction's row lists the partition. */
interface Admitted {
  /** The number of the ongoing transaction. */
  readonly number: number
  /** Each transaction has a new epoch (KIP-890), so an unknown producer begins at sequence 0. */
  readonly hasOwnEpoch: boolean
}

/** The answer of the transaction's row; undefined: it was not asked. */
export type Admission = Admitted | Error | undefined

/** The batches of a partition that wait for their admission, in a queue for each producer. */
export class Admissions {
  /** By producer id: resolves when its last batch has left the queue. */
  readonly #last = new Map<number, Promise<void>>()

  get isEmpty(): boolean {
    return this.#last.size === 0
  }

  /**
   * Await the result at once: the producer's next batch has its turn right after that.
   * @returns undefined: the batch need not wait. The promise never rejects
   */
  admit(state: PartitionState, batch: RecordBatch, claim: Claim): Promise<Admission> | undefined {
    if (!batch.isTransactional) return undefined
    const { producerId } = batch
    const before = this.#last.get(producerId)
    if (before === undefined && continues(state.producers.get(producerId), batch)) return undefined
    const admitting = ask(state, batch, claim, before).catch((error: Error) => error)
    const left: Promise<void> = admitting.then(() => {
      if (this.#last.get(producerId) === left) this.#last.delete(producerId)
    })
    this.#last.set(producerId, left)
    return admitting
  }
}

/** Asks the transaction's row, unless the batch `before` has opened it here. @throws KafkaError */
async function ask(
  { handle: { topicId, partition }, producers, transactions }: PartitionState,
  batch: RecordBatch,
  { transactionalId, version, coordinator }: Claim,
  before: Promise<void> | undefined,
): Promise<Admitted | undefined> {
  const { producerId, producerEpoch } = batch
  if (before !== undefined) await before
  if (continues(producers.get(producerId), batch)) return undefined
  const entrant = { transactionalId, producerId, producerEpoch, topicId, partition, version }
  const number = await coordinator.admit(entrant)
  if (transactions.committed.firstOffsets.size >= OPEN_TRANSACTIONS_MAX) {
    const message = `the partition has ${OPEN_TRANSACTIONS_MAX} open transactions already`
    throw new KafkaError(ERROR.NOT_ENOUGH_REPLICAS, message)
  }
  return { number, hasOwnEpoch: version >= OWN_EPOCHS_FROM }
}

/** Whether the batch goes on with a transaction that is open in the partition. */
function continues(producer: Producer | undefined, batch: RecordBatch): boolean {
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

function isPassing(error: Error): boolean {
  const code = error instanceof KafkaError ? error.code : undefined
  return code === ERROR.NOT_ENOUGH_REPLICAS || code === ERROR.CONCURRENT_TRANSACTIONS
}

function wrongState(reason: string): KafkaError {
  return new KafkaError(ERROR.INVALID_TXN_STATE, `the producer ${reason}`)
}
