/**
 * One read of a shard for the parts of several fetches (fetch-reader.ts). To the leader, it is an
 * ordinary planFetch of many partitions.
 *
 * Invariants
 *  1. A part gets at least the extents that its own read would plan. Fetch.result() drops the rest.
 *  2. A part does not depend on the partitions of the others. If the read is slow or fails, an
 *     empty read tests the shard. If that one succeeds, each part is read alone. So a slow or
 *     missing leader gets only one more request.
 *  3. The read is cancelled when no part waits for it.
 */
import { MetastoreError } from '../../codec/errors.ts'
import { clock, type Timer } from '../../shared/clock.ts'
import type { FetchQuery, ShardPlans } from '../../shared/reads/fetch-reads.ts'
import type { FetchCall } from '../../shared/reads/shard-planner.ts'
import { CallLimits } from '../threads/call-limits.ts'
import { forgetTails, noteTails } from './log-tails.ts'
import type { Consistency } from './read-options.ts'
import type { ApiShard } from './router.ts'

/** The leader cannot tell the calls apart, so this limit stands in for their budgets. */
export const SHARED_EXTENTS_MAX = 8192
const SHARED_CALL: FetchCall = {
  maxBytes: Number.MAX_SAFE_INTEGER,
  extentsMax: SHARED_EXTENTS_MAX,
  passesWrites: true,
}

/** The queries of one fetch for the shard. */
export interface PartRead {
  readonly queries: FetchQuery[]
  readonly limits: CallLimits | undefined
  resolve(found: ShardPlans): void
  reject(error: unknown): void
}

export async function readAlone(
  shard: ApiShard,
  queries: FetchQuery[],
  consistency: Consistency,
  limits: CallLimits | undefined,
): Promise<ShardPlans> {
  const found = await shard.read('planFetch', queries, undefined, consistency, limits)
  noteTails(queries, found)
  return found
}

export class SharedRead {
  readonly #shard: ApiShard
  readonly #consistency: Consistency
  #queries: FetchQuery[] = []
  /** The parts that wait for this read, each with the position of its first query. */
  readonly #waiting = new Map<PartRead, number>()
  readonly #limits = new CallLimits({})
  #timer: Timer | undefined
  #probing: Promise<void> | undefined

  constructor(shard: ApiShard, consistency: Consistency, parts: readonly PartRead[]) {
    this.#shard = shard
    this.#consistency = consistency
    this.#limits.mayEnd = true
    for (const part of parts) {
      this.#waiting.set(part, this.#queries.length)
      for (const { place, offset, maxBytes: ownBytes, call } of part.queries) {
        // Even without bytes, a query may have the first extent of its call.
        const maxBytes = Math.max(1, Math.min(ownBytes, call.maxBytes))
        this.#queries.push({ place, offset, maxBytes, call: SHARED_CALL })
      }
      part.limits?.whenEnded(() => this.#release(part))
    }
  }

  /** Never rejects. @param patienceMs after this time, the read is slow */
  async run(patienceMs: number): Promise<void> {
    this.#timer = clock.setTimeout(() => void this.#probe(), patienceMs)
    try {
      this.#deliver(await readAlone(this.#shard, this.#queries, this.#consistency, this.#limits))
    } catch (error) {
      await this.#probe()
      this.#fail(error)
    }
    clock.clear(this.#timer)
    // The limits of a call that goes on waiting still refer to this object.
    this.#waiting.clear()
    this.#queries = []
  }

  #deliver({ sequence, plans }: ShardPlans): void {
    // From this query on, a plan may lack extents.
    let cutAt = 0
    for (let extentCount = 0; cutAt < plans.length; cutAt++) {
      const plan = plans[cutAt]
      if (!(plan instanceof MetastoreError)) extentCount += plan.extents.length
      if (extentCount >= SHARED_EXTENTS_MAX) break
    }
    for (const [part, start] of this.#waiting) {
      const end = start + part.queries.length
      if (end > cutAt) this.#readAlone(part)
      else part.resolve({ sequence, plans: plans.slice(start, end) })
    }
  }

  /** A call with a longer timeout than the shared read's goes on looking for a leader. */
  #fail(error: unknown): void {
    for (const part of this.#waiting.keys()) {
      if ((part.limits?.dueMs ?? 0) > clock.monotonicMs()) this.#readAlone(part)
      else part.reject(error)
    }
  }

  #probe(): Promise<void> {
    // If the whole shard fails, the parts get the outcome of the read itself.
    this.#probing ??= this.#splitIfShardWorks().catch(() => {})
    return this.#probing
  }

  async #splitIfShardWorks(): Promise<void> {
    await this.#shard.read('findByOffsets', [], undefined, this.#consistency, this.#limits)
    // Each partition shares reads again once a read of its own has succeeded.
    forgetTails(this.#queries)
    for (const part of this.#waiting.keys()) this.#release(part)
  }

  /** The part's own read takes over. It rejects at once if the call has ended. */
  #release(part: PartRead): void {
    if (!this.#waiting.delete(part)) return
    this.#readAlone(part)
    if (this.#waiting.size > 0) return
    this.#limits.end(new MetastoreError('UNAVAILABLE', 'no fetch waits for the read'))
  }

  #readAlone({ queries, limits, resolve, reject }: PartRead): void {
    readAlone(this.#shard, queries, this.#consistency, limits).then(resolve, reject)
  }
}
