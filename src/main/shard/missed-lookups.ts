/**
 * Awaited lookups that have missed the block cache, on the calling thread. A lookup waits for the
 * block loader, which finds its extent in a pack, or else brings a block for a second search. If it
 * needs more than local files have, the shard's worker answers it. Each open row of a batch does so
 * by itself (open-rows.ts).
 *
 * Invariants
 *  1. A call takes effect when it is made, and so sees no write that is called later. All its tries
 *     read at one snapshot, on the worker too. Only where another node's flush has dropped that
 *     snapshot does the worker read the newest state.
 *  2. A call sees every write that was called before it. So it waits here only if the writes in
 *     flight cannot change its answer. Otherwise it goes to the worker at once, behind them.
 *  3. A call releases its snapshot, however it ends.
 */
import { foundExtent } from '../../codec/found-extent.ts'
import type { ArgumentsOf, ResultOf } from '../../shared/reads/index.ts'
import type { LookupName, LookupSource, ReadTerms } from './lookup-source.ts'
import { Miss, MissedBlock, MissedPack } from './miss.ts'
import type { PackWaiter } from './pack-reads.ts'
import type { LoadedBlock } from './pending-loads.ts'
import type { LiveSnapshot } from './snapshot-registry.ts'

/** Blocks and index pages that one lookup loads before it goes to the worker. */
const LOADS_MAX = 8
const NONE: readonly LoadedBlock[] = []

/** The lookups of one call in one shard. A row that waits ends in exactly one of the on...(). */
export abstract class WaitingCall<N extends LookupName> implements PackWaiter {
  protected readonly here: LookupSource
  protected readonly name: N
  protected readonly terms: ReadTerms
  protected readonly snapshot: LiveSnapshot

  constructor(here: LookupSource, name: N, terms: ReadTerms, snapshot: LiveSnapshot) {
    this.here = here
    this.name = name
    this.terms = terms
    this.snapshot = snapshot
  }

  protected abstract queryOf(row: number): ArgumentsOf<N>
  protected abstract onFound(row: number, result: ResultOf<N>): void
  /** The row's extent is in `found` (found-extent.ts). */
  protected abstract onExtent(row: number): void
  protected abstract onError(row: number, error: unknown): void
  protected abstract onNeedsWorker(row: number): void

  /** Invariant 2. Ask in the turn of the call. */
  protected mayWait(row: number, miss: Miss): boolean {
    // The search has ruled out replacements, and no append changes an extent that holds the offset.
    if (miss instanceof MissedPack) return true
    if (this.terms.sequence !== undefined) return true
    return this.here.isSettled(this.name, this.queryOf(row), this.snapshot.sequence)
  }

  /** Loads what a row has missed. @returns false if the worker has to read it */
  protected load(row: number, miss: Miss, loaded: readonly LoadedBlock[] = NONE): boolean {
    if (miss instanceof MissedPack) return this.here.blocks.packs.load(miss, this, row)
    return miss instanceof MissedBlock && this.#loadBlock(row, miss, loaded)
  }

  onPack(row: number, isFound: boolean): void {
    if (isFound) this.onExtent(row)
    else this.onNeedsWorker(row)
  }

  #loadBlock(row: number, miss: MissedBlock, loaded: readonly LoadedBlock[]): boolean {
    if (loaded.length === LOADS_MAX) return false
    return this.here.blocks.load(miss, block => {
      if (block === undefined) this.onNeedsWorker(row)
      else this.#searchAgain(row, loaded.length > 0 ? [...loaded, block] : [block])
    })
  }

  #searchAgain(row: number, loaded: readonly LoadedBlock[]): void {
    const { sequence } = this.snapshot
    let found: ResultOf<N> | Miss
    try {
      found = this.here.searchAgain(this.name, this.queryOf(row), sequence, loaded)
    } catch (error) {
      if (this.here.isLost(sequence)) this.onNeedsWorker(row)
      else this.onError(row, error)
      return
    }
    if (!(found instanceof Miss)) this.onFound(row, found)
    else if (!this.load(row, found, loaded)) this.onNeedsWorker(row)
  }

  /** Runs `read` at the snapshot, and releases that. If it is lost, `read` runs without one. */
  protected async readOnWorker<T>(read: (sequence: number | undefined) => Promise<T>): Promise<T> {
    const { sequence } = this.snapshot
    try {
      return await read(sequence)
    } catch (error) {
      if (this.terms.sequence !== undefined || !this.here.isLost(sequence)) throw error
    } finally {
      this.snapshot.release()
    }
    return await read(undefined)
  }
}

/** A call with one lookup. */
export class WaitingLookup<N extends LookupName> extends WaitingCall<N> {
  #query!: ArgumentsOf<N>
  #resolve!: (result: ResultOf<N> | Promise<ResultOf<N>>) => void
  #reject!: (error: unknown) => void

  begin(query: ArgumentsOf<N>, miss: Miss): Promise<ResultOf<N>> {
    this.#query = query
    if (!this.mayWait(0, miss)) {
      this.snapshot.release()
      return this.#askWorker(this.terms.sequence)
    }
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      if (!this.load(0, miss)) this.onNeedsWorker()
    })
  }

  protected queryOf(): ArgumentsOf<N> {
    return this.#query
  }

  protected onFound(_: number, result: ResultOf<N>): void {
    this.snapshot.release()
    this.here.count(1, 1)
    this.#resolve(result)
  }

  protected onExtent(): void {
    this.onFound(0, foundExtent() as ResultOf<N>)
  }

  protected onError(_: number, error: unknown): void {
    this.snapshot.release()
    this.#reject(error)
  }

  protected onNeedsWorker(): void {
    this.#resolve(this.readOnWorker(sequence => this.#askWorker(sequence)))
  }

  #askWorker(sequence: number | undefined): Promise<ResultOf<N>> {
    const { consistency, limits } = this.terms
    return this.here.askWorker(this.name, this.#query, sequence, consistency, limits)
  }
}
