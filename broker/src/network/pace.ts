/**
 * Finds the clients that are too slow for the memory that they hold. One timer looks at all
 * connections, so a request costs none. Time is counted in its rounds: while the broker's own
 * thread is busy, no client falls behind.
 */
import { clock, type Timer } from 'waymark/internal'

const IDLE_MS = 10 * 60_000
const STALLED_MS = 60_000
/** A client that stays below this rate from one look to the next loses credit. */
const FAST_BYTES_A_MS = 1000
const CREDIT_A_LOOK = 4
/** A fast client outlasts a second's hiccup. */
const CREDIT_MAX = 16
/** After a wait, a slow client's socket has several requests ready, which come quickly. */
const CREDIT_MIN = -8

export interface PaceOptions {
  /** A connection without a request is closed after so many milliseconds. Default: 10 minutes. */
  readonly idleMs?: number
  /**
   * So is one whose client stops within a request or an answer. Default: 1 minute. The times of a
   * Round are parts of it.
   */
  readonly stalledMs?: number
}

/** The rules of one look at all connections. */
export interface Round extends Required<PaceOptions> {
  /** The time since the last look. */
  readonly elapsedMs: number
  /** The least rate moves all that a client holds in this time. Kafka's clients wait no longer. */
  readonly transferMs: number
  /** A client can be so far ahead of the least rate, or behind it. */
  readonly leewayMs: number
  /** A client that is so far behind has to make room for others. */
  readonly patienceMs: number
}

/** How a client keeps up in one direction. */
export class Pace {
  /** Rises by one with each transfer, and falls while one is slow. */
  credit = 0
  #hasTransferred = false
  /** At the last look; undefined: the broker did not wait for the client then. */
  #movedBytes: number | undefined
  #behindMs = 0
  #silentMs = 0

  /** A slow client passes no queue. */
  get isSlow(): boolean {
    return this.credit < 0
  }

  /** A request has come in parts, or the answer to a fetch was read. */
  onTransfer(): void {
    this.credit = Math.min(this.credit + 1, CREDIT_MAX)
    this.#hasTransferred = true
  }

  /**
   * @param heldBytes the memory that waits for the client; 0: none
   * @param movedBytes all that the client has sent, or read
   */
  note(round: Round, heldBytes: number, movedBytes: number): void {
    const before = this.#movedBytes
    const isSameTransfer = !this.#hasTransferred
    this.#hasTransferred = false
    this.#movedBytes = heldBytes === 0 ? undefined : movedBytes
    if (heldBytes === 0 || before === undefined) {
      this.#behindMs = 0
      this.#silentMs = 0
      return
    }
    const { elapsedMs, transferMs, leewayMs } = round
    if (isSameTransfer && movedBytes - before < elapsedMs * FAST_BYTES_A_MS) {
      this.credit = Math.max(this.credit - CREDIT_A_LOOK, CREDIT_MIN)
    }
    const behindMs = this.#behindMs + elapsedMs - ((movedBytes - before) / heldBytes) * transferMs
    this.#behindMs = Math.max(-leewayMs, Math.min(behindMs, leewayMs))
    this.#silentMs = movedBytes === before ? this.#silentMs + elapsedMs : 0
  }

  isBehind({ patienceMs }: Round): boolean {
    return this.#behindMs >= patienceMs
  }

  isStalled({ stalledMs }: Round): boolean {
    return this.#silentMs >= stalledMs
  }
}

export interface Paced {
  /** Closes the connection if its client is too slow. @returns whether that made room for others */
  checkPace(round: Round): boolean
}

export class PaceWatch {
  readonly #connections: () => Iterable<Paced>
  readonly #usual: Round
  /** After one slow client, more may stand in line, and each would get the whole patience. */
  readonly #hurried: Round
  #hurriedMs = 0
  #timer: Timer | undefined

  constructor(options: PaceOptions, connections: () => Iterable<Paced>) {
    const { idleMs = IDLE_MS, stalledMs = STALLED_MS } = options
    const leewayMs = stalledMs / 12
    this.#connections = connections
    this.#usual = {
      idleMs,
      stalledMs,
      elapsedMs: Math.max(1, Math.min(stalledMs / 240, idleMs / 4)),
      transferMs: stalledMs / 2,
      leewayMs,
      patienceMs: leewayMs,
    }
    this.#hurried = { ...this.#usual, patienceMs: leewayMs / 5 }
  }

  /** Does nothing if it runs. */
  start(): void {
    this.#timer ??= clock.setInterval(() => this.#look(), this.#usual.elapsedMs).unref()
  }

  stop(): void {
    clock.clear(this.#timer)
    this.#timer = undefined
    this.#hurriedMs = 0
  }

  #look(): void {
    const round = this.#hurriedMs > 0 ? this.#hurried : this.#usual
    this.#hurriedMs -= round.elapsedMs
    for (const connection of this.#connections()) {
      if (connection.checkPace(round)) this.#hurriedMs = round.leewayMs
    }
  }
}
