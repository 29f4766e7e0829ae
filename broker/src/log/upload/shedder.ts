/**
 * Decides which batches are refused in an overload (upload-backlog.ts). The queue is in the
 * clients, which retry. The broker keeps only their *places*: for each producer and partition,
 * since when its first refused batch has waited.
 *
 * A batch is taken when its producer's bytes, refused or under way, would have passed at an equal
 * share of the bucket's rate in the time since its place was made. The backlog's pressure scales
 * the share, and so holds the backlog between its marks.
 *
 * Invariants
 *  1. Busy producers get equal bytes, and a producer below its share is not refused.
 *  2. Nobody starves: a place grows older with each refusal, and the pressure is finite whenever
 *     the backlog can be committed in time. So a producer's partitions are served oldest first.
 *  3. No batch is taken behind a refused one until that has come again, or its producer has given
 *     it up. Without idempotence, the batches' timestamps tell their order.
 *  4. A refusal is answered after a pause, because clients send the whole batch again at once.
 *  5. At most PLACES_MAX places are kept. The one that was not asked for longest goes first.
 */
import { clock, type Timer } from 'waymark/internal'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { follows } from '../producers/producers.ts'
import { patienceOf, type UploadBacklog } from './upload-backlog.ts'

export const PLACES_MAX = 50_000
/** These count in clients' timeouts. librdkafka may take long to get round its partitions. */
const PAUSE = 1 / 15
const PLACE_KEPT = 4

/** One error serves all refusals, because a stack trace would be most of their cost. */
export const SHED: KafkaError = new KafkaError(
  ERROR.NOT_ENOUGH_REPLICAS,
  'the bucket takes fewer bytes than producers send, so the batch would not be committed in time',
)

/** A batch, and where it belongs. */
export interface Offer {
  /** The same for all batches of a producer. */
  readonly sender: string | object
  readonly partition: string
  readonly batch: RecordBatch
}

interface Producer {
  readonly sender: Offer['sender']
  readonly places: Map<string, Place>
  /** The bytes of its places, and of its batches under way. */
  sizeBytes: number
}

interface Place {
  readonly producer: Producer
  readonly partition: string
  readonly madeAt: number
  askedAt: number
  /** The first refused batch. Its position is its sequence, or without idempotence its time. */
  epoch: number
  position: number
  sizeBytes: number
  /** Its refusal is answered at the first time. By the second, its retry should have come. */
  answeredAt: number
  heldUntil: number
  /** The sequence of the last batch that was refused behind it. */
  lastHeld: number | undefined
}

export class Shedder {
  readonly #backlog: UploadBacklog
  readonly #producers = new Map<Offer['sender'], Producer>()
  /** By `askedAt`. */
  readonly #places = new Set<Place>()
  /** The sums of the producers' `sizeBytes`, and of their squares. */
  #sum = 0
  #squares = 0
  #pause: { readonly endsAt: number; readonly ended: Promise<void>; end(): void } | undefined
  #isClosed = false

  constructor(backlog: UploadBacklog) {
    this.#backlog = backlog
  }

  /** Call it for each batch. @returns false: the batch is taken, and needs no admit() */
  isShedding(timeoutMs: number | undefined): boolean {
    this.#backlog.onRequest(patienceOf(timeoutMs))
    if (this.#backlog.isOverloaded) return !this.#isClosed
    if (this.#places.size > 0) for (const place of this.#places) this.#forget(place)
    return false
  }

  /**
   * @param needsRoom false: the batch does not wait for the bucket, so only its order counts
   * @returns the function to call when the batch has its result; undefined: it is refused
   */
  admit(offer: Offer, needsRoom = true): (() => void) | undefined {
    const now = clock.monotonicMs()
    this.#forgetOld(now)
    const sizeBytes = offer.batch.bytes.length
    const producer = this.#producerOf(offer)
    const place = producer.places.get(offer.partition)
    if (place !== undefined && holdsBack(offer.batch, place, now)) return undefined
    const demandBytes = producer.sizeBytes - (place?.sizeBytes ?? 0) + sizeBytes
    if (needsRoom && !this.#isDue(demandBytes, now - (place?.madeAt ?? now))) {
      this.refuse(offer)
      return undefined
    }
    this.#add(producer, sizeBytes)
    if (place !== undefined) this.#forget(place)
    return () => this.#add(producer, -sizeBytes)
  }

  /** The batch is refused because the bucket is behind. Its producer keeps a place for it. */
  refuse(offer: Offer): void {
    const { partition, batch } = offer
    const now = clock.monotonicMs()
    const backlog = this.#backlog
    backlog.onRefused()
    const producer = this.#producerOf(offer)
    const before = producer.places.get(partition)
    if (before !== undefined && holdsBack(batch, before, now)) return
    const answeredAt = this.#pause?.endsAt ?? now + PAUSE * backlog.timeoutMs
    // The response follows those of the connection's batches that were taken.
    const lateMs = 2 * backlog.waitMs + PAUSE * backlog.timeoutMs
    // Without sequences, a retry may look like a later batch, so the hold must not be too long.
    const heldMs =
      batch.producerId < 0 ? Math.min(lateMs, backlog.timeoutMs / 2) : backlog.timeoutMs
    const place: Place = {
      ...{ producer, partition, madeAt: before?.madeAt ?? now, askedAt: now },
      ...{ epoch: batch.producerEpoch, position: positionOf(batch), sizeBytes: batch.bytes.length },
      ...{ answeredAt, heldUntil: answeredAt + heldMs, lastHeld: undefined },
    }
    this.#add(producer, place.sizeBytes)
    if (before !== undefined) this.#forget(before)
    producer.places.set(partition, place)
    this.#places.add(place)
    this.#forgetOld(now)
  }

  /** Resolves when a refusal of now may be answered. Those of one pause are answered together. */
  pause(): Promise<void> {
    if (this.#isClosed) return Promise.resolve()
    if (this.#pause !== undefined) return this.#pause.ended
    const pauseMs = PAUSE * this.#backlog.timeoutMs
    let onEnded = (): void => {}
    const end = (): void => {
      clock.clear(timer)
      this.#pause = undefined
      onEnded()
    }
    const timer: Timer = clock.setTimeout(end, pauseMs)
    const ended = new Promise<void>(resolve => {
      onEnded = resolve
    })
    this.#pause = { endsAt: clock.monotonicMs() + pauseMs, ended, end }
    return ended
  }

  /** Ends the pause. Later refusals have none. */
  close(): void {
    this.#isClosed = true
    this.#pause?.end()
  }

  #isDue(demandBytes: number, waitedMs: number): boolean {
    const { pressure, rate, waitMs } = this.#backlog
    if (pressure === 0) return true
    // This counts the busy producers: those with few bytes leave their share to the others.
    const busy = Math.max(1, Math.min(this.#producers.size, this.#sum ** 2 / (this.#squares || 1)))
    return demandBytes * pressure <= ((waitedMs + waitMs) * rate) / busy
  }

  /** A new producer is kept only when it gets bytes. */
  #producerOf({ sender }: Offer): Producer {
    return this.#producers.get(sender) ?? { sender, places: new Map(), sizeBytes: 0 }
  }

  #add(producer: Producer, sizeBytes: number): void {
    this.#squares += sizeBytes * (2 * producer.sizeBytes + sizeBytes)
    this.#sum += sizeBytes
    producer.sizeBytes += sizeBytes
    if (producer.sizeBytes > 0) this.#producers.set(producer.sender, producer)
    else this.#producers.delete(producer.sender)
    if (this.#sum === 0) this.#squares = 0
  }

  #forget(place: Place): void {
    this.#places.delete(place)
    place.producer.places.delete(place.partition)
    this.#add(place.producer, -place.sizeBytes)
  }

  #forgetOld(now: number): void {
    const keptFrom = now - PLACE_KEPT * this.#backlog.timeoutMs
    for (const place of this.#places) {
      if (place.askedAt >= keptFrom && this.#places.size <= PLACES_MAX) break
      this.#forget(place)
    }
  }
}

function positionOf(batch: RecordBatch): number {
  return batch.producerId < 0 ? batch.firstTimestamp : batch.baseSequence
}

/** Whether the batch must wait for the place's own. It notes a batch that does. */
function holdsBack(batch: RecordBatch, place: Place, now: number): boolean {
  if (now >= place.heldUntil || batch.producerEpoch !== place.epoch) return false
  // Batches may share a timestamp, but none is a retry before the refusal was answered.
  if (batch.producerId < 0) return now < place.answeredAt || batch.firstTimestamp > place.position
  const { baseSequence } = batch
  if (!follows(baseSequence, place.position)) return false
  // Producers retry in order, so a retry that skips the first batch shows that it was given up.
  if (place.lastHeld !== undefined && !follows(baseSequence, place.lastHeld)) return false
  place.lastHeld = baseSequence
  return true
}
