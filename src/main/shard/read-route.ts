/**
 * Gives a read in a cluster its consistency, on the main thread and on attached ones. The search
 * itself is the same as on a single node (reads-here.ts). A read takes the first way that applies:
 *
 *  a. The replica is known to be new enough, for example by a lease: search.
 *  b. This node leads: search, and hold the outcome until a quorum confirms the leader.
 *  c. No earlier write of the caller can change the result: confirm the replica, then search.
 *  d. Forward the read. This is also the way of a read whose confirmation has failed.
 *
 * Invariants
 *  1. An outcome of b counts only if the replica showed all committed rows at the call, and the
 *     confirmation is of the same term. An error waits for the confirmation as a result does.
 *  2. A read never sees a write that its caller made later. In a, b and d it takes its place among
 *     the writes at the call. In c it is forwarded just ahead of a write that could change it.
 *     Only a read that is retried after a leader change loses its place, so b keeps its
 *     outcome for as long as this node leads.
 */
import { MetastoreError } from '../../codec/errors.ts'
import { clock } from '../../shared/clock.ts'
import type { ArgumentsOf, ReadName, ResultOf } from '../../shared/reads/index.ts'
import type { Consistency, RoutedRead } from './routed-read.ts'
import { type UnconfirmedRead, UnconfirmedReads } from './unconfirmed-reads.ts'

/** The outcome of a failed confirmation. A success is the term in which this node leads, or 0. */
export const UNCONFIRMED = -1
/** A confirmation has failed after the default time of a call, and this node has led throughout. */
export const TIMED_OUT = -2
const NONE: readonly never[] = []

export function isConfirmed(outcome: number): boolean {
  return outcome >= 0
}

/** A shard of a cluster, as one thread reaches it. */
export interface ReadSite {
  /** Whether the replica serves a read of this consistency now, without asking anyone. */
  isCurrent(consistency: Consistency): boolean
  /** The term in which this node leads and shows all committed rows; else 0. */
  leadingTerm(): number
  /** Whether a write of this thread that has no outcome yet may change the result. */
  mayChange<N extends ReadName>(name: N, args: ArgumentsOf<N>): boolean
  /**
   * Waits until the replica has every write that was acknowledged before the call. Reads that
   * share a confirmation get the same promise.
   * @param isOptional the read needs no quorum, so it waits only briefly
   * @returns see UNCONFIRMED and TIMED_OUT
   */
  confirm(isOptional: boolean): Promise<number>
  /** Reads the replica. It may throw, as well as reject. */
  search<N extends ReadName>(read: RoutedRead<N>): ResultOf<N> | Promise<ResultOf<N>>
  /** @param isFirst no earlier write can change the read, so it may go ahead of all that wait */
  forward<N extends ReadName>(read: RoutedRead<N>, isFirst: boolean): Promise<ResultOf<N>>
  /** The reads of a confirmation have begun, so that no write has to wait for them any more. */
  onBegun?(): void
}

export class ReadRoute {
  readonly #site: ReadSite
  /** The reads of way c, by their confirmation. */
  readonly #waiting = new Map<Promise<number>, UnconfirmedReads>()

  constructor(site: ReadSite) {
    this.#site = site
  }

  read<N extends ReadName>(read: RoutedRead<N>): Promise<ResultOf<N>> {
    const site = this.#site
    if (site.isCurrent(read.consistency)) return Promise.resolve(this.#search(read))
    if (read.consistency === 'stale') return site.forward(read, false)
    const term = read.consistency === 'linearizable' ? site.leadingTerm() : 0
    if (term !== 0) return this.#searchFirst(read, term)
    if (site.mayChange(read.name, read.args)) return site.forward(read, false)
    return this.#confirmFirst(read)
  }

  /**
   * Forwards the reads that a write could change. Call it just before the write is sent.
   * @returns their outcomes; undefined if there are more than `countMax`: then none is forwarded
   */
  forwardAheadOf(
    write: Uint8Array,
    countMax: number = Number.POSITIVE_INFINITY,
  ): readonly Promise<unknown>[] | undefined {
    if (this.#waiting.size === 0) return NONE
    const changed = UnconfirmedReads.takeChangedBy(this.#waiting.values(), write, countMax)
    return changed?.map(({ read, resolve }) => {
      const outcome = this.#site.forward(read, true)
      resolve(outcome)
      return outcome
    })
  }

  #search<N extends ReadName>(read: RoutedRead<N>): ResultOf<N> | Promise<ResultOf<N>> {
    try {
      read.limits?.expectGoing()
      return this.#site.search(read)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #searchFirst<N extends ReadName>(read: RoutedRead<N>, term: number): Promise<ResultOf<N>> {
    const outcome = this.#search(read)
    // The caller gets this error after the confirmation, or not at all (invariant 1).
    if (outcome instanceof Promise) outcome.catch(ignore)
    return this.#hold(read, term, outcome)
  }

  #hold<N extends ReadName>(
    read: RoutedRead<N>,
    term: number,
    outcome: ResultOf<N> | Promise<ResultOf<N>>,
  ): Promise<ResultOf<N>> {
    return this.#site.confirm(false).then(led => {
      if (led !== TIMED_OUT) return led === term ? outcome : this.#site.forward(read, false)
      read.limits?.expectGoing()
      if (clock.monotonicMs() < (read.limits?.dueMs ?? 0)) return this.#hold(read, term, outcome)
      throw new MetastoreError(
        'UNAVAILABLE',
        'this node leads, but no majority has confirmed the read in time',
      )
    })
  }

  #confirmFirst<N extends ReadName>(read: RoutedRead<N>): Promise<ResultOf<N>> {
    const confirmation = this.#site.confirm(read.consistency === 'leader')
    const reads = this.#waiting.get(confirmation) ?? this.#waitFor(confirmation)
    return new Promise(resolve => reads.add(read, resolve as UnconfirmedRead['resolve']))
  }

  #waitFor(confirmation: Promise<number>): UnconfirmedReads {
    const reads = new UnconfirmedReads()
    this.#waiting.set(confirmation, reads)
    const settle = (outcomeOf: (read: RoutedRead) => unknown): void => {
      this.#waiting.delete(confirmation)
      for (const { read, resolve } of reads.rest()) resolve(outcomeOf(read))
      this.#site.onBegun?.()
    }
    confirmation.then(
      led =>
        settle(read => (isConfirmed(led) ? this.#search(read) : this.#site.forward(read, true))),
      () => settle(() => confirmation),
    )
    return reads
  }
}

function ignore(): void {}
