/**
 * Remembers where logs ended when their leader last planned them, on a node without a replica.
 *
 * Invariant: a tail only decides when and how a read is sent. No result comes from it.
 */
import { MetastoreError } from '../../codec/errors.ts'
import { clock } from '../../shared/clock.ts'
import type { FetchQuery, ShardPlans } from '../../shared/reads/fetch-reads.ts'
import { offsetAfter } from '../../shared/reads/shard-planner.ts'

/** After this time, the log may have grown a backlog, or left the leader's caches. */
const TAIL_TTL_MS = 30_000
/** A fetch that is further behind the end reads a backlog. */
const TAIL_EXTENTS = 16

export function noteTails(queries: readonly FetchQuery[], { sequence, plans }: ShardPlans): void {
  const readAtMs = clock.monotonicMs()
  for (let i = 0; i < queries.length; i++) {
    const { place, offset } = queries[i]
    const plan = plans[i]
    if (plan instanceof MetastoreError) {
      if (plan.code !== 'OUT_OF_RANGE') place.tail = undefined
      continue
    }
    const { nextOffset, extents } = plan
    place.tail ??= { sequence, firstOffset: nextOffset, nextOffset, readAtMs }
    const { tail } = place
    if (sequence < tail.sequence) continue
    const reachesEnd = offsetAfter(plan, queries[i]) === nextOffset
    const firstOffset = reachesEnd ? (extents.at(-TAIL_EXTENTS)?.baseOffset ?? offset) : nextOffset
    // Other consumers are still at the previous end, which stays in the tail if little follows.
    const keptOffset = nextOffset === tail.nextOffset ? tail.firstOffset : tail.nextOffset
    const isBacklog = offset >= keptOffset && extents.length > TAIL_EXTENTS
    const keeps = !isBacklog && tail.readAtMs >= readAtMs - TAIL_TTL_MS
    tail.firstOffset = keeps ? Math.min(firstOffset, keptOffset) : firstOffset
    tail.nextOffset = nextOffset
    tail.sequence = sequence
    tail.readAtMs = readAtMs
  }
}

export function forgetTails(queries: readonly FetchQuery[]): void {
  for (const { place } of queries) place.tail = undefined
}

/** Whether the leader can probably plan all queries from memory, and with few extents. */
export function areInTails(queries: readonly FetchQuery[]): boolean {
  const oldestMs = clock.monotonicMs() - TAIL_TTL_MS
  return queries.every(
    ({ place: { tail }, offset }) =>
      tail !== undefined && offset >= tail.firstOffset && tail.readAtMs >= oldestMs,
  )
}

/** A recent sequence at which each log ended at the offset of its query; else undefined. */
export function sequenceAtEnds(queries: readonly FetchQuery[]): number | undefined {
  let sequence = Number.POSITIVE_INFINITY
  for (const { place, offset } of queries) {
    if (place.tail?.nextOffset !== offset) return undefined
    sequence = Math.min(sequence, place.tail.sequence)
  }
  return areInTails(queries) ? sequence : undefined
}
