/**
 * Reads: linearizable reads without entries in the log (dissertation 6.4), and leases (6.4.1).
 *
 *   1. A read arrives at the leader, which notes its commit index.
 *   2. The leader sends its next round of heartbeats, number r. All reads of a turn share it.
 *   3. A quorum answers round r or a later one. So there was no newer leader when the read arrived,
 *      and the read is released: it sees the state of the noted index.
 *
 * Invariants:
 * 1. A lease begins when its round is sent, not when the answers arrive.
 * 2. After a leader has told the target of a transfer to campaign, it has no lease in that term:
 *    the target may campaign at any time, and others vote for it in spite of leases.
 */
import { NOBODY } from './entry.ts'

export interface Read {
  /** The number that the caller gave to it. */
  readonly context: number
  /** Answer the read when everything up to this index is applied. */
  readonly index: number
}

export interface ReadCounts {
  /** This member's reads that needed messages: all but those that its own lease released. */
  confirmations: number
  /** Rounds of heartbeats that it sent for reads, its own and those of followers. */
  rounds: number
}

interface WaitingRead extends Read {
  /** The member that asked; NOBODY is this one. */
  readonly from: number
  readonly round: number
}

interface SentRound {
  readonly round: number
  readonly sentMs: number
}

export class Reads {
  readonly #leaseMs: number
  #round = 0
  /** The newest round that each member has answered. */
  readonly #answered = new Map<number, number>()
  /** Reads that wait for a round, in order of arrival. */
  #waiting: WaitingRead[] = []
  /** Reads that came before this leader's first commit: only then does it know the commit index. */
  #early: { context: number; from: number }[] = []
  #sent: SentRound[] = []
  #leaseUntilMs = Number.NEGATIVE_INFINITY
  #isLeaseForfeited = false
  /** The caller's monotonic clock at its last call. */
  nowMs = 0
  /** Output for the next ready. */
  released: Read[] = []
  dropped: number[] = []
  readonly counts: ReadCounts = { confirmations: 0, rounds: 0 }

  constructor(leaseMs: number) {
    this.#leaseMs = leaseMs
  }

  /** Whether a read waits for a round that was not sent yet. */
  get needsRound(): boolean {
    const last = this.#waiting.at(-1)
    return last !== undefined && last.round > this.#round
  }

  get hasOutput(): boolean {
    return this.released.length > 0 || this.dropped.length > 0
  }

  hasLease(nowMs: number): boolean {
    return !this.#isLeaseForfeited && nowMs < this.#leaseUntilMs
  }

  /** 0 without a lease. */
  get leaseEndMs(): number {
    return this.#isLeaseForfeited ? 0 : Math.max(0, this.#leaseUntilMs)
  }

  forfeitLease(): void {
    this.#isLeaseForfeited = true
  }

  waitForCommit(context: number, from: number): void {
    this.#early.push({ context, from })
  }

  takeEarly(): { context: number; from: number }[] {
    const early = this.#early
    this.#early = []
    return early
  }

  waitForRound(context: number, from: number, commit: number): void {
    this.#waiting.push({ context, from, index: commit, round: this.#round + 1 })
  }

  /** @returns the number of the new round, for the heartbeats */
  startRound(self: number): number {
    if (this.needsRound) this.counts.rounds++
    this.#round++
    this.#answered.set(self, this.#round)
    if (this.#leaseMs > 0) this.#sent.push({ round: this.#round, sentMs: this.nowMs })
    return this.#round
  }

  answer(member: number, round: number): void {
    this.#answered.set(member, Math.max(round, this.answeredBy(member)))
  }

  answeredBy(member: number): number {
    return this.#answered.get(member) ?? 0
  }

  /** A quorum has answered `round`. @returns the reads that waited for it */
  confirm(round: number): WaitingRead[] {
    while (this.#sent.length > 0 && this.#sent[0].round <= round) {
      const { sentMs } = this.#sent[0]
      this.#sent.shift()
      this.#leaseUntilMs = Math.max(this.#leaseUntilMs, sentMs + this.#leaseMs)
    }
    const first = this.#waiting.findIndex(read => read.round > round)
    const count = first < 0 ? this.#waiting.length : first
    return count === 0 ? [] : this.#waiting.splice(0, count)
  }

  release(context: number, index: number): void {
    this.released.push({ context, index })
  }

  /** The role or term has changed: drops everything. The caller must ask again for its reads. */
  reset(): void {
    for (const { context, from } of [...this.#waiting, ...this.#early]) {
      if (from === NOBODY) this.dropped.push(context)
    }
    this.#waiting = []
    this.#early = []
    this.#sent = []
    this.#answered.clear()
    this.#leaseUntilMs = Number.NEGATIVE_INFINITY
    this.#isLeaseForfeited = false
  }
}
