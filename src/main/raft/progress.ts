/**
 * Progress: what a leader knows of one follower, and when it sends the next entries (figure 2,
 * nextIndex and matchIndex).
 *
 *   probe      the leader does not know up to where the logs agree: it sends one append at a time
 *   replicate  it knows: it sends appends without waiting for the answers, within a window
 *   snapshot   the entries that the follower needs were cut off: it sends a snapshot, and waits
 *
 * Invariants:
 * 1. match < next.
 * 2. Only in replicate are appends in flight.
 * 3. Only in snapshot is pendingSnapshot not 0.
 */
import type { RaftLimits } from './options.ts'

export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** The appends on their way to one follower, oldest first: the window of the flow control. */
class Inflights {
  readonly #countMax: number
  readonly #bytesMax: number
  /** The last entry and the payload of each append. */
  #sent: { readonly index: number; readonly bytes: number }[] = []
  #sumBytes = 0

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax
    this.#bytesMax = bytesMax
  }

  get count(): number {
    return this.#sent.length
  }

  get isFull(): boolean {
    return this.#sent.length === this.#countMax || this.#sumBytes >= this.#bytesMax
  }

  add(index: number, bytes: number): void {
    if (this.isFull) throw new Error('an append was sent though the window is full')
    this.#sent.push({ index, bytes })
    this.#sumBytes += bytes
  }

  /** The follower has everything up to `index`. */
  freeUpTo(index: number): void {
    while (this.#sent.length > 0 && this.#sent[0].index <= index) {
      this.#sumBytes -= this.#sent[0].bytes
      this.#sent.shift()
    }
  }

  reset(): void {
    this.#sent = []
    this.#sumBytes = 0
  }
}

export class Progress {
  /** The newest entry known to be durable at the follower. */
  match = 0
  /** The entry to send next. */
  next: number
  state: ProgressState = 'probe'
  isLearner: boolean
  /** Whether the leader has heard from it since the last check of the quorum. */
  isActive: boolean
  /** Index of the snapshot that is on its way. */
  pendingSnapshot = 0
  /** Ticks since that snapshot was sent. */
  snapshotAge = 0
  /** Nothing is sent until the follower answers an append or a heartbeat. */
  flowPaused = false
  /** It needs no message for a new commit index alone (lazy-commit.ts). */
  isPatient = false
  readonly inflights: Inflights
  /** The newest commit index that was sent; see canLearnCommit(). */
  #sentCommit = 0

  constructor(next: number, isLearner: boolean, isActive: boolean, limits: RaftLimits) {
    this.next = next
    this.isLearner = isLearner
    this.isActive = isActive
    this.inflights = new Inflights(limits.inflightMessagesMax, limits.inflightBytesMax)
  }

  get isPaused(): boolean {
    return this.state === 'snapshot' || this.flowPaused
  }

  becomeProbe(): void {
    const afterSnapshot = this.pendingSnapshot + 1
    const wasSnapshot = this.state === 'snapshot'
    this.#enter('probe')
    // The snapshot has probably arrived: probe after it.
    this.next = wasSnapshot ? Math.max(this.match + 1, afterSnapshot) : this.match + 1
    this.#sentCommit = Math.min(this.#sentCommit, this.next - 1)
  }

  becomeReplicate(): void {
    this.#enter('replicate')
    this.next = this.match + 1
  }

  becomeSnapshot(index: number): void {
    this.#enter('snapshot')
    this.pendingSnapshot = index
    this.next = index + 1
    this.#sentCommit = index
  }

  /** An append with `count` entries was sent. */
  sentEntries(count: number, bytes: number): void {
    if (this.state === 'replicate') {
      if (count > 0) {
        this.next += count
        this.inflights.add(this.next - 1, bytes)
      }
      this.flowPaused = this.inflights.isFull
    } else if (this.state === 'probe') {
      if (count > 0) this.flowPaused = true
    } else {
      throw new Error('an append was sent while a snapshot is on its way')
    }
  }

  sentCommit(commit: number): void {
    this.#sentCommit = commit
  }

  wasSentCommit(commit: number): boolean {
    return this.#sentCommit >= commit
  }

  /** Whether this commit index is news to the follower. It commits at most up to next - 1. */
  canLearnCommit(commit: number): boolean {
    return commit > this.#sentCommit && this.#sentCommit < this.next - 1
  }

  /** The follower has everything up to `index`. @returns false if that was known */
  acknowledge(index: number): boolean {
    if (index <= this.match) return false
    this.match = index
    this.next = Math.max(this.next, index + 1)
    this.flowPaused = false
    return true
  }

  /**
   * The follower has refused the entries after `rejected`. The logs may agree at `hint` (paper, end
   * of 5.3). @returns false for a late answer, which changes nothing
   */
  stepBack(rejected: number, hint: number): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false
      this.next = this.match + 1
    } else {
      if (this.next - 1 !== rejected) return false
      this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1)
      this.flowPaused = false
    }
    this.#sentCommit = Math.min(this.#sentCommit, this.next - 1)
    return true
  }

  #enter(state: ProgressState): void {
    this.state = state
    this.flowPaused = false
    this.pendingSnapshot = 0
    this.snapshotAge = 0
    this.inflights.reset()
  }
}
