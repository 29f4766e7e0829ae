/**
 * The pieces that a fetch has left behind for its consumer's next fetch. They are pinned when they
 * arrive, or a consumer whose GETs are all slow could lose each one to an eviction.
 *
 * Invariants
 *  1. A reservation expires unless fetches renew it.
 *  2. Pinned pieces have a limit. Half of it is only for the first extents of partitions, because a
 *     later extent is useless without those before it.
 *  3. A consumer that pauses looks like one that has left, so its reservations expire too. But they
 *     are remembered: when it asks again, a GET that was not sent keeps its position in the queue,
 *     and the new reservations outlast such a pause. So one that has left costs no GET, and one
 *     that pauses is served by its third fetch, or when its turn has come.
 *  4. Long pauses pin at most half of the limit, because such a consumer may have left after all.
 */
import { clock, type Timer } from 'waymark/internal'
import type { ObjectRange, Piece } from './piece.ts'
import { isBefore, type Rank } from './read-rank.ts'

/** A GET that was not sent is cheap to ask for again, so it expires sooner. */
const QUEUED_MS = 3000
const SENT_MS = 30_000
const SWEEP_MS = 1000
/** Twice Kafka's default of `max.poll.interval.ms`. Who asks later is another consumer. */
const PAUSE_MS_MAX = 600_000
const LOST_MAX = 20_000

interface Reservation {
  atMs: number
  isFirst: boolean
  isPinned: boolean
}

/** A reservation that has ended before its piece was served. */
interface Lost extends Omit<ObjectRange, 'objectId'> {
  readonly atMs: number
  /** See Piece. It is infinite if the GET has had its turn. */
  readonly sinceMs: number
  readonly rank: Rank
}

export class Reservations {
  pinnedBytes = 0
  readonly #all = new Map<Piece, Reservation>()
  /** By object, the oldest first. */
  readonly #lost = new Map<string, Lost[]>()
  #lostCount = 0
  readonly #bytesMax: number
  readonly #onExpired: (piece: Piece) => void
  #timer: Timer | undefined

  /** @param onExpired must end the reservation */
  constructor(bytesMax: number, onExpired: (piece: Piece) => void) {
    this.#bytesMax = bytesMax
    this.#onExpired = onExpired
  }

  renew(piece: Piece, isFirst: boolean): void {
    const reservation = this.#all.get(piece) ?? { atMs: 0, isFirst, isPinned: false }
    reservation.atMs = clock.monotonicMs()
    reservation.isFirst ||= isFirst
    this.#all.set(piece, reservation)
    this.#timer ??= this.#nextSweep()
  }

  /** Gives a new piece the position and the pause of a lost one that had some of its bytes. */
  resume(piece: Piece): void {
    const { objectId, position, sizeBytes, askedAtMs } = piece
    const all = this.#lost.get(objectId) ?? []
    const index = all.findIndex(
      lost => lost.position < position + sizeBytes && position < lost.position + lost.sizeBytes,
    )
    if (index < 0) return
    const [{ atMs, sinceMs, rank }] = all.splice(index, 1)
    this.#lostCount--
    if (all.length === 0) this.#lost.delete(objectId)
    if (askedAtMs - atMs > PAUSE_MS_MAX) return
    piece.pauseMs = askedAtMs - atMs
    // A position does not count in a more urgent rank.
    if (!isBefore(piece.rank, rank)) piece.sinceMs = Math.min(sinceMs, askedAtMs)
  }

  /** Pins an arrived piece, if it is reserved and has room. @returns whether it is pinned */
  pin(piece: Piece): boolean {
    const reservation = this.#all.get(piece)
    if (reservation === undefined) return false
    if (
      !reservation.isPinned &&
      this.pinnedBytes < this.#bytesMax / (reservation.isFirst ? 1 : 2)
    ) {
      reservation.isPinned = true
      this.pinnedBytes += piece.memoryBytes
    }
    return reservation.isPinned
  }

  /** @returns whether the piece was pinned */
  end(piece: Piece, isServed = false): boolean {
    const reservation = this.#all.get(piece)
    if (reservation === undefined) return false
    this.#all.delete(piece)
    if (reservation.isPinned) this.pinnedBytes -= piece.memoryBytes
    if (!isServed) this.#remember(piece, reservation.atMs)
    if (this.#all.size === 0) {
      clock.clear(this.#timer)
      this.#timer = undefined
    }
    return reservation.isPinned
  }

  /** Forgets the oldest lost reservations, until at most so many are left. */
  forgetLost(count: number): void {
    for (const [objectId, { length }] of this.#lost) {
      if (this.#lostCount <= count) return
      this.#lost.delete(objectId)
      this.#lostCount -= length
    }
  }

  #remember(piece: Piece, atMs: number): void {
    const { objectId, position, sizeBytes, state, rank } = piece
    const sinceMs = state === 'queued' || state === 'cancelled' ? piece.sinceMs : Infinity
    const all = this.#lost.get(objectId) ?? []
    this.#lost.set(objectId, all)
    all.push({ position, sizeBytes, atMs, sinceMs, rank })
    if (++this.#lostCount > LOST_MAX) this.forgetLost(LOST_MAX / 2)
  }

  #nextSweep(): Timer {
    return clock.setTimeout(() => this.#sweep(), SWEEP_MS).unref()
  }

  #sweep(): void {
    this.#timer = this.#nextSweep()
    const nowMs = clock.monotonicMs()
    let pausedBytes = 0
    for (const [piece, { atMs, isPinned }] of this.#all) {
      const overMs = nowMs - atMs - (piece.state === 'queued' ? QUEUED_MS : SENT_MS)
      if (overMs < 0) continue
      const isInTheWay = isPinned && pausedBytes >= this.#bytesMax / 2
      if (overMs >= 2 * piece.pauseMs || isInTheWay) this.#onExpired(piece)
      else if (isPinned) pausedBytes += piece.memoryBytes
    }
  }
}
