/**
 * The batches of idempotent producers that were refused, and will come again. A partition takes any
 * sequence from a producer that it does not know. So the batch behind a refused first one would
 * overtake it, and each retry of the first would be out of order.
 *
 * Invariants
 *  1. A refusal is noted when it is decided, not when it is answered: the answer may wait for the
 *     other partitions of its request.
 *  2. Of a producer's refused batches in a partition, the earliest counts.
 *  3. Notes are kept by principal, so a client without rights holds up nobody else's producer.
 *  4. When a first batch finds no room, all batches of its principal count as behind one.
 *  5. For a minute, a batch behind one that met an outage gets no OUT_OF_ORDER_SEQUENCE_NUMBER.
 *     librdkafka would begin a new epoch, and so duplicate its unacknowledged batches in all
 *     partitions. Each refusal renews that minute. Without room, it holds for all producers.
 *  6. No batch waits for one that its producer has given up (gap-waits.ts).
 */
import { clock } from 'waymark/internal'
import { ERROR, type KafkaError } from '../../protocol/errors.ts'
import { BATCH_HEADER_BYTES, RecordBatch } from '../../protocol/record-batch.ts'
import { isTopicName } from '../../topics/topic-checks.ts'
import { GapWaits } from './gap-waits.ts'
import { follows, HeldBackError } from './producers.ts'

/** A producer that has not sent a batch again in this time has given it up. */
const KEPT_MS = 60_000
export const NOTES_MAX = 10_000

/** After these refusals, clients send the same sequence again. Java splits a large batch. */
const SENT_AGAIN: ReadonlySet<number> = new Set([
  ERROR.CORRUPT_MESSAGE,
  ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  ERROR.NOT_LEADER_OR_FOLLOWER,
  ERROR.REQUEST_TIMED_OUT,
  ERROR.MESSAGE_TOO_LARGE,
  ERROR.NOT_ENOUGH_REPLICAS,
  ERROR.TOPIC_AUTHORIZATION_FAILED,
  ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  ERROR.KAFKA_STORAGE_ERROR,
])

/**
 * These refusals have their cause in the cluster or the bucket, and not in the batch. A partition
 * that has a producer's earlier batches is unknown only to a broker whose registry is stale.
 */
const OUTAGES: ReadonlySet<number> = new Set([
  ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  ERROR.NOT_LEADER_OR_FOLLOWER,
  ERROR.REQUEST_TIMED_OUT,
  ERROR.NOT_ENOUGH_REPLICAS,
  ERROR.KAFKA_STORAGE_ERROR,
])

/** A partition's entry in a Produce request. */
interface PartitionData {
  readonly index: number
  readonly records: readonly Uint8Array[]
}

interface Note {
  readonly sequence: number
  readonly isByOutage: boolean
  /** By clock.monotonicMs(). */
  readonly endsAt: number
}

export class RefusedBatches {
  /** By principal, producer, epoch and partition; the oldest first. */
  readonly #notes = new Map<string, Note>()
  /** By principal: its last first batch that has found no room; the oldest first. */
  readonly #unnoted = new Map<string, Note>()
  /** By clock.monotonicMs(). Until then, any batch may be behind an outage that has no note. */
  #unnotedOutageEndsAt = Number.NEGATIVE_INFINITY
  readonly #waits = new GapWaits()

  /** Notes a refusal if the batch will come again. @returns the error for its producer */
  refuse(principal: string, topic: string, data: PartitionData, error: KafkaError): KafkaError {
    const isHeld = error instanceof HeldBackError
    if (!isHeld && error.code !== ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER) {
      if (SENT_AGAIN.has(error.code)) this.note(principal, topic, data, OUTAGES.has(error.code))
      return error
    }
    const batch = new RecordBatch(data.records[0] as Buffer)
    const sequence = batch.baseSequence
    const key = keyOf(principal, topic, data.index, batch)
    this.#forgetOld()
    if (isHeld) {
      // A held batch renews no note: it could keep itself waiting forever.
      if (!this.#notes.has(key)) this.#add(key, { sequence, isByOutage: true })
    } else if (!this.#isBehindOutage(key, sequence) || this.#waits.isOver(key, sequence)) {
      return error
    }
    this.#waits.add(key, sequence)
    return isHeld ? error : new HeldBackError()
  }

  /** The batch was refused. It may be any bytes. */
  note(
    principal: string,
    topic: string,
    { index, records: [bytes] }: PartitionData,
    isByOutage: boolean = false,
  ): void {
    if (bytes === undefined || bytes.length < BATCH_HEADER_BYTES || !isTopicName(topic)) return
    const batch = new RecordBatch(bytes as Buffer)
    if (batch.producerId < 0 || batch.baseSequence < 0) return
    this.#forgetOld()
    const key = keyOf(principal, topic, index, batch)
    this.#waits.restart(key)
    // The earlier batch may have been retried at another broker. Its note must not hide this one.
    const earlier = this.#noteBefore(key, batch.baseSequence)
    const sequence = earlier?.sequence ?? batch.baseSequence
    if (this.#add(key, { sequence, isByOutage: isByOutage || earlier?.isByOutage === true })) return
    const endsAt = clock.monotonicMs() + KEPT_MS
    if (isByOutage) this.#unnotedOutageEndsAt = endsAt
    if (sequence !== 0) return
    this.#unnoted.delete(principal)
    this.#unnoted.set(principal, { sequence, isByOutage, endsAt })
  }

  /**
   * Whether an earlier batch of the producer has to come first. Call it when the batch goes to its
   * log: if it is the refused one, that is forgotten.
   */
  holdsBack(principal: string, topic: string, index: number, batch: RecordBatch): boolean {
    if (this.#notes.size + this.#unnoted.size === 0 || batch.producerId < 0) return false
    this.#forgetOld()
    const key = keyOf(principal, topic, index, batch)
    if (this.#noteBefore(key, batch.baseSequence) !== undefined) return true
    return !this.#notes.delete(key) && this.#unnoted.has(principal)
  }

  /** Whether the producer has given up the batches before this one, which then waits no longer. */
  hasGivenUp(principal: string, topic: string, index: number, batch: RecordBatch): boolean {
    if (this.#waits.isEmpty) return false
    return this.#waits.isOver(keyOf(principal, topic, index, batch), batch.baseSequence)
  }

  #isBehindOutage(key: string, sequence: number): boolean {
    if (clock.monotonicMs() < this.#unnotedOutageEndsAt) return true
    return this.#noteBefore(key, sequence)?.isByOutage === true
  }

  #noteBefore(key: string, sequence: number): Note | undefined {
    const note = this.#notes.get(key)
    return note !== undefined && follows(sequence, note.sequence) ? note : undefined
  }

  /** Replaces the key's note, for a minute. @returns false: there is no room */
  #add(key: string, { sequence, isByOutage }: Omit<Note, 'endsAt'>): boolean {
    this.#notes.delete(key)
    if (this.#notes.size >= NOTES_MAX) return false
    this.#notes.set(key, { sequence, isByOutage, endsAt: clock.monotonicMs() + KEPT_MS })
    return true
  }

  #forgetOld(): void {
    const now = clock.monotonicMs()
    for (const notes of [this.#notes, this.#unnoted]) {
      for (const [key, { endsAt }] of notes) {
        if (endsAt > now) break
        notes.delete(key)
      }
    }
  }
}

function keyOf(principal: string, topic: string, index: number, batch: RecordBatch): string {
  return `${batch.producerId} ${batch.producerEpoch} ${index} ${topic} ${principal}`
}
