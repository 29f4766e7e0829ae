/**
 * The pieces that a fetch has left behind for its consumer's next fetch. They are pinned when they
 * arrive, or a consumer whose GETs are all slow could lose each one to an eviction.
 *
 * Invariants
 *  1. A reservation expires unless fetches renew it.
 *  2. Pinned pieces have a limit. Half of it is only for the first extents of partitions, because a
 *     later extent is useless without those before it.
 */
import { clock, type Timer } from 'waymark/internal'
import { PIECE_BYTES, type Piece } from './piece.ts'

/** A GET that was not sent is cheap to ask for again, so it expires sooner. */
const QUEUED_MS = 3000
const SENT_MS = 30_000
const SWEEP_MS = 1000

interface Reservation {
  atMs: number
  isFirst: boolean
  isPinned: boolean
}

export class Reservations {
  pinnedBytes = 0
  readonly #all = new Map<Piece, Reservation>()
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
    this.#timer ??= clock.setInterval(() => this.#sweep(), SWEEP_MS).unref()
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
      this.pinnedBytes += piece.sizeBytes + PIECE_BYTES
    }
    return reservation.isPinned
  }

  /** @returns whether the piece was pinned */
  end(piece: Piece): boolean {
    const reservation = this.#all.get(piece)
    if (reservation === undefined) return false
    this.#all.delete(piece)
    if (reservation.isPinned) this.pinnedBytes -= piece.sizeBytes + PIECE_BYTES
    if (this.#all.size === 0) {
      clock.clear(this.#timer)
      this.#timer = undefined
    }
    return reservation.isPinned
  }

  #sweep(): void {
    const nowMs = clock.monotonicMs()
    for (const [piece, { atMs }] of this.#all) {
      const keptMs = piece.state === 'queued' ? QUEUED_MS : SENT_MS
      if (nowMs - atMs >= keptMs) this.#onExpired(piece)
    }
  }
}
