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
 *  5. A batch behind one that met an outage gets no OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka would
 *     begin a new epoch, and so duplicate its unacknowledged batches in all partitions.
 */
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { BATCH_HEADER_BYTES, RecordBatch } from '../../protocol/record-batch.ts'
import { isTopicName } from '../../topics/topic-checks.ts'

/** A producer that has not sent a batch again in this time has given it up. */
const KEPT_MS = 60_000
const NOTES_MAX = 10_000
const SEQUENCES = 2 ** 31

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

/** These refusals have their cause in the cluster or the bucket, and not in the batch. */
const OUTAGES: ReadonlySet<number> = new Set([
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

  /** Notes a refusal if the batch will come again. @returns the error for its producer */
  refuse(principal: string, topic: string, data: PartitionData, error: KafkaError): KafkaError {
    if (SENT_AGAIN.has(error.code)) this.note(principal, topic, data, OUTAGES.has(error.code))
    if (error.code !== ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER) return error
    const batch = new RecordBatch(data.records[0] as Buffer)
    const note = this.#notes.get(keyOf(principal, topic, data.index, batch))
    if (!note?.isByOutage || !follows(batch, note)) return error
    const message = `the producer has yet to retry its batch with sequence ${note.sequence}`
    return new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, message)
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
    const earlier = this.#notes.get(key)
    if (earlier !== undefined && follows(batch, earlier)) return
    const endsAt = clock.monotonicMs() + KEPT_MS
    const note = { sequence: batch.baseSequence, isByOutage, endsAt }
    this.#notes.delete(key)
    if (this.#notes.size < NOTES_MAX) this.#notes.set(key, note)
    else if (note.sequence === 0) {
      this.#unnoted.delete(principal)
      this.#unnoted.set(principal, note)
    }
  }

  /**
   * Whether an earlier batch of the producer has to come first. Call it when the batch goes to its
   * log: if it is the refused one, that is forgotten.
   */
  holdsBack(principal: string, topic: string, index: number, batch: RecordBatch): boolean {
    if (this.#notes.size + this.#unnoted.size === 0 || batch.producerId < 0) return false
    this.#forgetOld()
    const key = keyOf(principal, topic, index, batch)
    const note = this.#notes.get(key)
    if (note === undefined) return this.#unnoted.has(principal)
    if (follows(batch, note)) return true
    this.#notes.delete(key)
    return false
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

/** 2^31 - 1 is followed by 0. */
function follows({ baseSequence }: RecordBatch, { sequence }: Note): boolean {
  const distance = (baseSequence - sequence + SEQUENCES) % SEQUENCES
  return distance > 0 && distance < SEQUENCES / 2
}
