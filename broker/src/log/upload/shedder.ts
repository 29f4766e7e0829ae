/**
 * Decides which batches are refused in an overload (upload-backlog.ts). The queue is in the
 * clients, which retry. The broker keeps only their *places*: for each producer and partition,
 * since when its first refused batch has waited.
 *
 * A batch is taken when it and its producer's earlier bytes, refused or under way, would have
 * passed at an equal share of the bucket's rate since its place was made. The backlog's pressure
 * scales the share, and so holds the backlog between its marks.
 *
 * Invariants
 *  1. Busy producers get equal bytes, and a producer far below its share is not refused.
 *  2. Nobody starves: a place grows older with each refusal, and the pressure is finite whenever
 *     the backlog can be committed in time. So a producer's partitions are served oldest first.
 *  3. No batch is taken behind a refused one of its place (refused-line.ts).
 *  4. A refusal is answered after a pause, because clients send the whole batch again at once.
 *  5. At most PLACES_MAX places are kept. The one that was not asked for longest goes first.
 */
import { clock, type Timer } from 'waymark/internal'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { RefusedLine } from './refused-line.ts'
import { patienceOf, type UploadBacklog } from './upload-backlog.ts'

export const PLACES_MAX = 50_000
/** These count in clients' timeouts. librdkafka may take long to get round its partitions. */
const PAUSE = 1 / 15
const PLACE_KEPT = 4
const SLOWEST_AT_FIRST = 3 / 4
/** A batch may queue for so long. Its upload needs the rest, and more before an overload. */
const QUEUE_TIME = { calm: 1 / 3, overloaded: 1 / 2 }
/** Overtaken places catch up only below this pressure, because a wide producer has many. */
const CATCH_UP_PRESSURE = 4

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
  /** A batch that has waited since this time was taken, so older places have nothing ahead. */
  servedUpTo: number
}

interface Place {
  readonly producer: Producer
  readonly partition: string
  readonly madeAt: number
  readonly askedAt: number
  /** The size of its first batch. */
  readonly sizeBytes: number
  /** Its producer's other bytes when it was made. Later ones do not delay it. */
  readonly aheadBytes: number
  readonly line: RefusedLine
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
  /** The batch that has waited longest for its result in this overload, and when it got that. */
  #slowest: { readonly tookMs: number; readonly at: number } | undefined
  #isClosed = false

  constructor(backlog: UploadBacklog) {
    this.#backlog = backlog
  }

  /** Call it for each batch. @returns false: the batch is taken, and needs no admit() */
  isShedding(timeoutMs: number | undefined): boolean {
    this.#backlog.onRequest(patienceOf(timeoutMs))
    if (this.#backlog.isOverloaded) return !this.#isClosed
    this.#slowest = undefined
    if (this.#places.size > 0) for (const place of this.#places) this.#forget(place)
    return false
  }

  /** After so long in a queue, a batch that is taken now must be refused. */
  queueMs(timeoutMs: number | undefined): number {
    return QUEUE_TIME[this.#backlog.isOverloaded ? 'overloaded' : 'calm'] * patienceOf(timeoutMs)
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
    if (this.#holdsBack(place, offer.batch, now)) return undefined
    const otherBytes = producer.sizeBytes - (place?.sizeBytes ?? 0)
    const { madeAt = now, aheadBytes = otherBytes } = place ?? {}
    const isOvertaken = madeAt < producer.servedUpTo && this.#backlog.pressure < CATCH_UP_PRESSURE
    const demandBytes = sizeBytes + (isOvertaken ? 0 : Math.min(otherBytes, aheadBytes))
    if (needsRoom && !this.#isDue(demandBytes, now - madeAt)) {
      this.refuse(offer)
      return undefined
    }
    producer.servedUpTo = Math.max(producer.servedUpTo, madeAt)
    this.#add(producer, sizeBytes)
    if (place !== undefined) this.#forget(place)
    if (place?.line.pass(offer.batch, now)) {
      this.#keep({ ...place, madeAt: now, askedAt: now, aheadBytes: producer.sizeBytes })
    }
    return () => {
      this.#add(producer, -sizeBytes)
      const at = clock.monotonicMs()
      if (at - now > this.#slowestMs(at)) this.#slowest = { tookMs: at - now, at }
    }
  }

  /** The batch is refused because the bucket is behind. Its producer keeps a place for it. */
  refuse(offer: Offer): void {
    const { partition, batch } = offer
    const now = clock.monotonicMs()
    this.#backlog.onRefused()
    this.#slowest ??= { tookMs: SLOWEST_AT_FIRST * this.#backlog.timeoutMs, at: now }
    const producer = this.#producerOf(offer)
    const before = producer.places.get(partition)
    if (this.#holdsBack(before, batch, now)) return
    if (before !== undefined) this.#forget(before)
    const { madeAt = now, aheadBytes = producer.sizeBytes, line = new RefusedLine() } = before ?? {}
    const sizeBytes = batch.bytes.length
    line.begin(batch, this.#pause?.endsAt ?? now + PAUSE * this.#backlog.timeoutMs)
    this.#keep({ producer, partition, madeAt, askedAt: now, sizeBytes, aheadBytes, line })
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

  /**
   * A refusal is sent after the results of its connection's earlier batches. Without sequences, a
   * retry may look like a later batch, so a line must not hold for much longer than that.
   */
  #holdsBack(place: Place | undefined, batch: RecordBatch, now: number): boolean {
    if (place === undefined) return false
    const { timeoutMs } = this.#backlog
    const lateMs = batch.producerId < 0 ? this.#slowestMs(now) + PAUSE * timeoutMs : timeoutMs
    return place.line.holdsBack(batch, now, Math.min(lateMs, timeoutMs))
  }

  /** It fades slowly, because the next slow batch shows only when its result comes. */
  #slowestMs(now: number): number {
    const { tookMs = 0, at = now } = this.#slowest ?? {}
    return tookMs * Math.exp((at - now) / (2 * this.#backlog.timeoutMs))
  }

  #isDue(demandBytes: number, waitedMs: number): boolean {
    // This counts the busy producers: those with few bytes leave their share to the others.
    const busy = Math.max(1, Math.min(this.#producers.size, this.#sum ** 2 / (this.#squares || 1)))
    return demandBytes <= this.#backlog.allowanceBytes(waitedMs) / busy
  }

  /** A new producer is kept only when it gets bytes. */
  #producerOf({ sender }: Offer): Producer {
    return this.#producers.get(sender) ?? { sender, places: new Map(), sizeBytes: 0, servedUpTo: 0 }
  }

  #add(producer: Producer, sizeBytes: number): void {
    this.#squares += sizeBytes * (2 * producer.sizeBytes + sizeBytes)
    this.#sum += sizeBytes
    producer.sizeBytes += sizeBytes
    if (producer.sizeBytes > 0) this.#producers.set(producer.sender, producer)
    else this.#producers.delete(producer.sender)
    if (this.#sum === 0) this.#squares = 0
  }

  #keep(place: Place): void {
    this.#places.add(place)
    place.producer.places.set(place.partition, place)
    this.#add(place.producer, place.sizeBytes)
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
