/**
 * Makes the plans of one shard's requests at one sequence, a page at a time. The caller spends the
 * budgets again over all shards (api/fetch.ts).
 *
 * Invariants
 *  1. A plan has at least the extents that the caller keeps. Only the extents of earlier requests
 *     count against a query, and the caller drops one of those only when the budget is spent.
 *     The extent of a query without bytes never counts: another shard may have the first one.
 *  2. A pause or a miss loses no extent. Only progress counts for a page, so a read always ends.
 *  3. Each call brings the queries, because a worker's first ones point into its ring.
 *  4. A query that has deferred a run takes its next extent from that run. So each round of loads
 *     adds an extent, whatever the cache evicts meanwhile.
 */
import type { ExtentLocation, FetchPlan } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import type { ExtentsPlace, LogEnds } from '../memtable/extents-place.ts'
import { rowVisits } from '../memtable/row-visits.ts'
import { type ColdRead, misses } from '../tables/cold-read.ts'
import type { PackRun } from '../view/pack-runs.ts'
import type { RunSink, ShardView } from '../view/shard-view.ts'
import { findByMerge } from './extent-reads.ts'
import { FetchBudget, type FetchLimits, type SharedBudget } from './fetch-budget.ts'
import { describeTp, readEnds } from './read.ts'

/** A page ends when it has deferred so many runs, which the budget may all leave out. */
const DEFERRED_MAX = 32

/** Never read. Writing here keeps the compiler from dropping the loads ahead. */
const touched = new Float64Array(1)

/** A call on its own thread. Other threads and nodes get only its limits. */
export interface FetchCall extends FetchLimits {
  /** The opposite of FetchOptions.awaitWrites. */
  passesWrites?: boolean
  readonly shared?: SharedBudget
}

export interface FetchQuery {
  readonly place: ExtentsPlace
  readonly offset: number
  readonly maxBytes: number
  /** The same for all queries of a read. */
  readonly call: FetchCall
  /** Its position in the call, for `call.shared`. */
  readonly request?: number
}

export type PlanOutcome = FetchPlan | MetastoreError

/** The rest of an unfinished query. */
export interface RestQuery extends FetchQuery {
  /** The position of its plan. */
  readonly index: number
}

/** The first offset that a plan lacks. */
export function offsetAfter({ extents }: FetchPlan, query: FetchQuery): number {
  return extents.length === 0 ? query.offset : extents[extents.length - 1].lastOffset + 1
}

export class ShardPlanner implements RunSink {
  /** It has gaps while the ends of logs are unknown. */
  readonly plans: PlanOutcome[]
  /** That of its pages; -1 before the first one. */
  sequence = -1
  /** See ExtentSink. */
  offset = 0
  /** The runs whose packs the last page has missed. They must be `loaded` before the next one. */
  deferred: PackRun[] | undefined = undefined
  #mayDefer: boolean
  /** By plan: the deferred run that it has not walked to its end. */
  #runs: (PackRun | undefined)[] | undefined = undefined
  /** By plan. */
  readonly #sizesBytes: number[]
  #budget!: FetchBudget
  /** The query that add() serves, and its position. */
  #query!: FetchQuery
  #index = 0
  /** A step is an extent, or a search for the ends of a log. */
  #stepsLeft = 0
  /** The query at which the next page begins, and whether one before it has missed a block. */
  #next = 0
  #hasSkipped = false

  /** @param mayDefer whether the caller loads the `deferred` runs; else their misses throw */
  constructor(queryCount: number, mayDefer = false) {
    this.#mayDefer = mayDefer
    this.plans = new Array(queryCount)
    this.#sizesBytes = new Array(queryCount)
  }

  /**
   * On a worker, the pages pass all queries that miss, whose blocks are then fetched together.
   * @returns whether the plans are complete
   * @throws ColdRead; LongRead
   */
  readPage(view: ShardView, queries: readonly FetchQuery[], stepsMax: number): boolean {
    if (this.sequence < 0) this.#takeKnownEnds(view, queries)
    const from = this.#next
    const hasSkipped = this.#hasSkipped
    let cold: ColdRead | undefined
    this.#next = 0
    this.#hasSkipped = false
    this.#stepsLeft = stepsMax
    this.deferred = undefined
    const end = this.#eachUnfinished(queries, from, (query, i) => {
      try {
        return this.#extend(view, query, i)
      } catch (error) {
        if (error instanceof MetastoreError) this.plans[i] = error
        else cold = misses.note(error, cold)
        return true
      }
    })
    if (this.deferred !== undefined) {
      this.#next = from
      return false
    }
    if (end < queries.length) {
      this.#next = end
      this.#hasSkipped = hasSkipped || cold !== undefined
      return false
    }
    if (cold !== undefined && !hasSkipped) throw cold
    return !hasSkipped
  }

  /** Takes all at once: before a later page, other reads may move them past this sequence. */
  #takeKnownEnds(view: ShardView, queries: readonly FetchQuery[]): void {
    this.sequence = view.sequence
    // The loop is so short that the processor waits for all its cache misses at once.
    for (const { place } of queries) touched[0] += place.trail[0] + (place.ends?.sequence ?? 0)
    for (let i = 0; i < queries.length; i++) {
      const ends = view.knownEnds(queries[i].place)
      if (ends !== undefined) this.plans[i] = emptyPlan(queries[i], ends)
    }
  }

  /**
   * Spends the budget anew, because other shards may have gone on, and visits the queries that
   * lack their ends or an extent.
   * @returns the position at which `visit` has returned false, or else the number of queries
   */
  #eachUnfinished(
    queries: readonly FetchQuery[],
    from: number,
    visit: (query: FetchQuery, index: number) => boolean,
  ): number {
    const { plans } = this
    const { shared } = queries[0].call
    const budget = new FetchBudget()
    this.#budget = budget
    for (let i = 0, uncounted = 0; i < queries.length; i++) {
      const query = queries[i]
      const plan: PlanOutcome | undefined = plans[i]
      if (plan instanceof MetastoreError || plan?.nextOffset === query.offset) continue
      const { request = i } = query
      shared?.addTo(budget, uncounted, request)
      uncounted = request + 1
      budget.beginPartition()
      budget.add(this.#sizesBytes[i] ?? 0, plan?.extents.length ?? 0)
      this.offset = plan === undefined ? query.offset : offsetAfter(plan, query)
      const isDue = i >= from && (plan === undefined || this.#lacksExtent(plan, query))
      const goesOn = !isDue || visit(query, i)
      if (plans[i] instanceof MetastoreError || query.maxBytes === 0) budget.refund()
      shared?.note(request, budget)
      if (!goesOn) return i
    }
    return queries.length
  }

  #lacksExtent({ nextOffset }: FetchPlan, query: FetchQuery): boolean {
    return this.offset < nextOffset && this.#budget.allowsMore(query)
  }

  /** @returns false if the page is over before the plan is complete */
  #extend(view: ShardView, query: FetchQuery, index: number): boolean {
    const { place } = query
    if (this.plans[index] === undefined) {
      if (!this.#beginStep(view)) return false
      this.plans[index] = emptyPlan(query, readEnds(view, place))
      this.#stepsLeft--
    }
    const plan = this.plans[index]
    if (plan instanceof MetastoreError) return true
    this.#query = query
    this.#index = index
    while (this.#lacksExtent(plan, query)) {
      if (!this.#beginStep(view)) return false
      if (this.#walkLoaded()) continue
      if (view.findExtents(place, this)) {
        if (this.#runs?.[index] === undefined) continue
        return (this.deferred as PackRun[]).length < DEFERRED_MAX
      }
      const extent = findByMerge(view, { place, offset: this.offset })
      // Only a log with a gap, which validate() reports, gives an earlier extent.
      if (extent.lastOffset < this.offset) break
      this.add(extent)
    }
    return true
  }

  /** @returns whether the query has got an extent from the run that it had deferred */
  #walkLoaded(): boolean {
    const runs = this.#runs
    const run = runs?.[this.#index]
    if (runs === undefined || run === undefined) return false
    const hasWalked = run.loaded !== undefined && run.walk(run.loaded, this)
    if (!hasWalked || this.offset >= run.endOffset) runs[this.#index] = undefined
    // A second load would bring the same bytes. The worker reports their damage.
    if (!hasWalked) this.#mayDefer = false
    return hasWalked
  }

  /** See RunSink. */
  defer(run: PackRun): boolean {
    if (!this.#mayDefer) return false
    this.#runs ??= new Array(this.plans.length)
    this.#runs[this.#index] = run
    if (this.deferred === undefined) this.deferred = [run]
    else this.deferred.push(run)
    return true
  }

  #beginStep(view: ShardView): boolean {
    rowVisits.add()
    view.letGo()
    return this.#stepsLeft > 0
  }

  /** See ExtentSink. */
  expected(sizeBytes: number): number {
    return Math.min(this.#stepsLeft, Math.floor(this.#budget.bytesLeft(this.#query) / sizeBytes))
  }

  /** See ExtentSink. */
  add(extent: ExtentLocation): boolean {
    const plan = this.plans[this.#index] as FetchPlan
    plan.extents.push(extent)
    this.#budget.spend(extent)
    this.#sizesBytes[this.#index] = this.#budget.partitionBytes
    this.offset = extent.lastOffset + 1
    return --this.#stepsLeft > 0 && this.#lacksExtent(plan, this.#query)
  }

  /** The queries by which another thread reads the next page. Empty if the plans are complete. */
  rest(queries: readonly FetchQuery[], page: FetchLimits): RestQuery[] {
    const rest: RestQuery[] = []
    this.#eachUnfinished(queries, this.#next, ({ place, maxBytes, call: whole }, index) => {
      const { sizeBytes, extentCount, partitionBytes } = this.#budget
      const call = rest[0]?.call ?? {
        maxBytes: Math.max(0, Math.min(page.maxBytes, whole.maxBytes - sizeBytes)),
        extentsMax: Math.max(0, Math.min(page.extentsMax, whole.extentsMax - extentCount)),
      }
      const leftBytes = Math.max(0, maxBytes - partitionBytes)
      rest.push({ place, offset: this.offset, maxBytes: leftBytes, call, index })
      return true
    })
    return rest
  }

  /** Adds the page that another thread has read for rest(), at the same sequence. */
  addPage(rest: readonly RestQuery[], page: readonly PlanOutcome[]): void {
    for (const [i, { index }] of rest.entries()) {
      const more = page[i]
      const plan = this.plans[index] as FetchPlan | undefined
      if (plan === undefined || more instanceof MetastoreError) this.plans[index] = more
      if (more instanceof MetastoreError) continue
      // The first query gets an extent if it can have any. This also ends a log with a gap.
      if (i === 0 && more.extents.length === 0) this.#next = index + 1
      for (const extent of more.extents) {
        plan?.extents.push(extent)
        this.#sizesBytes[index] = (this.#sizesBytes[index] ?? 0) + extent.sizeBytes
      }
    }
  }
}

function emptyPlan({ place, offset }: FetchQuery, ends: LogEnds): PlanOutcome {
  const { startOffset, nextOffset } = ends
  if (offset < startOffset || offset > nextOffset) {
    const range = `[${startOffset}, ${nextOffset})`
    const message = `${describeTp(place.tp)} has offsets ${range}, not ${offset}`
    return new MetastoreError('OUT_OF_RANGE', message, { details: { startOffset, nextOffset } })
  }
  return { startOffset, nextOffset, extents: [] }
}
