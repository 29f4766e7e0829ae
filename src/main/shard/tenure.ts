/**
 * A tenure is one leadership of a shard by this node: from the moment when it takes writes until it
 * leads no more. Work holds the tenure in which it began, and asks that object whether it may go
 * on. A node that leads again has a new tenure, so old work never continues in it.
 *
 * Answers that wait for a commit are no part of a tenure: the next leader may still commit them.
 */
import type { MetastoreError } from '../../codec/errors.ts'
import { clock } from '../../shared/clock.ts'
import type { Call } from '../threads/calls.ts'
import type { FrozenMemtable } from './memtables.ts'
import { notLeading } from './not-leading.ts'
import { Progress } from './progress.ts'
import { WaitingWrites } from './waiting-writes.ts'

/** Brings the shard's data to the bucket (storage/shard-storage.ts). */
export interface TenureStorage {
  flush(frozen: FrozenMemtable): void
  /** Nothing new begins. */
  end(): void
}

/** The shard (local-shard.ts) when the tenure begins: reads see all that is committed. */
export interface LedShard {
  readonly number: number
  readonly visibleSequence: number
  readonly progress: Pick<Progress, 'index'>
  readonly commit: { send(tenure: Tenure, call: Call, write: Uint8Array): void }
  readonly acknowledgements: { release(call: Call, error: MetastoreError): void }
}

export class Tenure {
  readonly shard: number
  /** The Raft term. */
  readonly term: number
  /** The newest sequence of the leaders before. */
  readonly sequenceBefore: number
  /** The newest sequence that the worker has given to a write. */
  sequence: number
  readonly waiting: WaitingWrites
  /** The entries that have taken effect. Its waiters are rejected when the tenure ends. */
  readonly progress: Progress = new Progress()
  /** Set by Storage while the tenure takes writes. */
  storage: TenureStorage | undefined
  hasEnded = false
  /** By the monotonic clock. */
  endedAt: number | undefined
  readonly #led: LedShard
  #sequenceAtEnd: number | undefined
  /** The newest run of sequences that only garbage collection has written. */
  readonly #collected = { after: 0, last: 0 }
  #isHandingOver = false
  readonly #onChange: (tenure: Tenure) => void

  /** @param onChange called when `takesWrites` has changed */
  constructor(shard: LedShard, term: number, onChange: (tenure: Tenure) => void) {
    this.shard = shard.number
    this.#led = shard
    this.term = term
    this.sequenceBefore = shard.visibleSequence
    this.sequence = shard.visibleSequence
    this.progress.advance(shard.progress.index)
    this.#onChange = onChange
    this.waiting = new WaitingWrites(shard.number, {
      expectTaking: () => this.expectTaking(),
      send: (call, write) => shard.commit.send(this, call, write),
      refuse: (call, error) => shard.acknowledgements.release(call, error),
    })
  }

  /** The newest sequence that has taken effect here before the tenure's end. */
  get committedSequence(): number {
    return this.#sequenceAtEnd ?? this.#led.visibleSequence
  }

  /** As `committedSequence`, without the writes of garbage collection at its end. */
  get callersSequence(): number {
    const { after, last } = this.#collected
    const committed = this.committedSequence
    return committed <= last ? Math.min(committed, after) : committed
  }

  /** The write at `sequence` is one of garbage collection. */
  noteCollectorWrite(): void {
    if (this.#collected.last !== this.sequence - 1) this.#collected.after = this.sequence - 1
    this.#collected.last = this.sequence
  }

  /** Whether new work may begin: not after the end, and not while the shard is handed over. */
  get takesWrites(): boolean {
    return !this.hasEnded && !this.#isHandingOver
  }

  /** @throws UNAVAILABLE unless it takes writes */
  expectTaking(): void {
    if (!this.takesWrites) throw notLeading(this.shard)
  }

  /** Resolves when an entry of this leader has taken effect; rejects when the tenure has ended. */
  inEffect(index: number): Promise<void> {
    return this.hasEnded ? Promise.reject(notLeading(this.shard)) : this.progress.reached(index)
  }

  /** Writes under way are still answered. New ones are refused, as if this node did not lead. */
  beginHandOver(): void {
    this.#isHandingOver = true
    this.#stopWork()
  }

  /** If no other node has taken over, the tenure takes writes again. */
  endHandOver(): void {
    this.#isHandingOver = false
    if (!this.hasEnded) this.#onChange(this)
  }

  end(error: MetastoreError): void {
    this.hasEnded = true
    this.endedAt = clock.monotonicMs()
    this.#sequenceAtEnd = this.#led.visibleSequence
    this.progress.fail(error)
    this.#stopWork()
  }

  #stopWork(): void {
    this.storage?.end()
    this.storage = undefined
    this.waiting.goOn()
    this.#onChange(this)
  }
}
