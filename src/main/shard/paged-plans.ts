/**
 * Reads a shard's part of a fetch in pages: on the calling thread, with a turn of the event loop
 * between them. The block loader reads the packs that a page has missed, all together, and the
 * worker goes on from any other miss. The shards of a call thus advance together, and each stops
 * once the earlier requests have spent the budget (fetch-budget.ts).
 *
 * Invariants
 *  1. All pages read one snapshot, which is taken at the call. Only if another node's flush drops
 *     it does the worker read the newest state instead.
 *  2. A read behind this thread's writes in flight has no such snapshot. The worker makes its whole
 *     plan, with the whole budget.
 *  3. A read releases its snapshot, however it ends. close() waits for it.
 */
import { MetastoreError } from '../../codec/errors.ts'
import { nextTurn } from '../../shared/clock.ts'
import type { FetchLimits } from '../../shared/reads/fetch-budget.ts'
import type { FetchQuery, ShardPlans } from '../../shared/reads/fetch-reads.ts'
import { type FetchCall, ShardPlanner } from '../../shared/reads/shard-planner.ts'
import type { PackRun } from '../../shared/view/pack-runs.ts'
import type { ShardView } from '../../shared/view/shard-view.ts'
import type { LookupSource, ReadTerms } from './lookup-source.ts'
import { Miss } from './miss.ts'

/** The steps that all shards of a call take in one turn of the calling thread. */
const TURN_STEPS = 4096
/** The worker encodes a page in one piece, and the calling thread decodes it so. */
const WORKER_EXTENTS_MAX = 16_384
const PAUSED: Miss = new Miss()

export interface PlanSource
  extends Pick<LookupSource, 'askWorker' | 'keep' | 'isLost' | 'blocks' | 'count'> {
  /** Runs a page on this thread. */
  runPage(page: (view: ShardView) => ShardPlans | Miss, sequence?: number): ShardPlans | Miss
  /** Whether the committed state can be read now, and no write in flight has to end first. */
  mayReadCommitted(queries: FetchQuery[]): boolean
}

/** A first page that has not completed the plans. */
class BegunPlans extends Miss {
  readonly planner: ShardPlanner
  readonly needsWorker: boolean

  constructor(planner: ShardPlanner, needsWorker: boolean) {
    super()
    this.planner = planner
    this.needsWorker = needsWorker
  }
}

export class PagedPlans {
  readonly #source: PlanSource
  #underWay = 0

  constructor(source: PlanSource) {
    this.#source = source
  }

  get isBusy(): boolean {
    return this.#underWay > 0
  }

  /** Reads the first page, which is the only one of most fetches. */
  search(queries: FetchQuery[]): ShardPlans | Miss {
    const planner = new ShardPlanner(queries.length, true)
    const { fileReads } = this.#source.blocks
    const found = this.#readHere(planner, queries, undefined)
    if (found instanceof Miss) return new BegunPlans(planner, found !== PAUSED)
    this.#source.count(1, this.#source.blocks.fileReads === fileReads ? 0 : 1)
    noteDone(queries)
    return found
  }

  /** Goes on after a miss. Call it in the turn of the search. */
  async resume(miss: Miss, queries: FetchQuery[], terms: ReadTerms): Promise<ShardPlans> {
    const source = this.#source
    const snapshot = source.mayReadCommitted(queries) ? source.keep(undefined) : undefined
    this.#underWay++
    try {
      if (snapshot !== undefined && !source.isLost(snapshot.sequence)) {
        return await this.#readPages(miss, queries, snapshot.sequence, terms)
      }
    } catch (error) {
      if (snapshot === undefined || !source.isLost(snapshot.sequence)) throw error
    } finally {
      this.#underWay--
      snapshot?.release()
      noteDone(queries)
    }
    return await this.#askWorker(queries, undefined, terms)
  }

  async #readPages(
    miss: Miss,
    queries: FetchQuery[],
    sequence: number,
    terms: ReadTerms,
  ): Promise<ShardPlans> {
    const begun = miss instanceof BegunPlans ? miss : undefined
    // On an attached thread, a commit may come between the first page and the snapshot.
    const planner =
      begun?.planner.sequence === sequence ? begun.planner : new ShardPlanner(queries.length, true)
    const { blocks } = this.#source
    let inFiles = false
    for (let isHere = begun?.needsWorker === false; isHere; ) {
      const { deferred } = planner
      if (deferred === undefined) await nextTurn()
      else if (!(await this.#load(deferred))) break
      terms.limits?.expectGoing()
      const { fileReads } = blocks
      const found = this.#readHere(planner, queries, sequence)
      inFiles ||= deferred !== undefined || blocks.fileReads !== fileReads
      if (!(found instanceof Miss)) {
        this.#source.count(1, inFiles ? 1 : 0)
        return found
      }
      isHere = found === PAUSED
    }
    for (;;) {
      const rest = planner.rest(queries, workerPage(queries[0].call))
      if (rest.length === 0) return { sequence, plans: planner.plans }
      planner.addPage(rest, (await this.#askWorker(rest, sequence, terms)).plans)
    }
  }

  /** @returns whether all runs are loaded */
  #load(runs: readonly PackRun[]): Promise<boolean> {
    const { packs } = this.#source.blocks
    return new Promise(resolve => {
      let left = runs.length
      const onEnd = (): void => {
        if (--left === 0) resolve(runs.every(isLoaded))
      }
      for (const run of runs) if (!packs.loadRun(run, onEnd)) onEnd()
    })
  }

  #readHere(
    planner: ShardPlanner,
    queries: FetchQuery[],
    sequence: number | undefined,
  ): ShardPlans | Miss {
    const steps = Math.ceil(TURN_STEPS / (queries[0].call.shared?.shardCount ?? 1))
    return this.#source.runPage(view => {
      const isComplete = planner.readPage(view, queries, steps)
      return isComplete ? { sequence: view.sequence, plans: planner.plans } : PAUSED
    }, sequence)
  }

  /** Also remembers the ends of the logs: this thread may never find their blocks in the cache. */
  async #askWorker(
    queries: FetchQuery[],
    sequence: number | undefined,
    { consistency, limits }: ReadTerms,
  ): Promise<ShardPlans> {
    const found = await this.#source.askWorker('planFetch', queries, sequence, consistency, limits)
    for (let i = 0; i < queries.length; i++) {
      const plan = found.plans[i]
      if (plan instanceof MetastoreError) continue
      queries[i].place.noteEnds(found.sequence, plan.startOffset, plan.nextOffset)
    }
    return found
  }
}

const isLoaded = ({ loaded }: PackRun): boolean => loaded !== undefined

function noteDone(queries: readonly FetchQuery[]): void {
  const { shared } = queries[0].call
  if (shared !== undefined) shared.doneCount++
}

/** An equal share for each shard that still reads. Smaller pages would take more rounds of GETs. */
function workerPage({ maxBytes, extentsMax, shared }: FetchCall): FetchLimits {
  const shards = shared === undefined ? 1 : Math.max(1, shared.shardCount - shared.doneCount)
  return {
    maxBytes: Math.ceil(maxBytes / shards),
    extentsMax: Math.min(Math.ceil(extentsMax / shards), WORKER_EXTENTS_MAX),
  }
}
