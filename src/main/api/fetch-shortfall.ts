/** Decides whether a fetch waits, and how much must be appended before its wait can end. */
import { MetastoreError } from '../../codec/errors.ts'
import type { FetchQuery } from '../../shared/reads/fetch-reads.ts'
import type { Fetch, FetchResult } from './fetch.ts'

/** Appends cannot end the wait before they reach one of these numbers. */
export interface Shortfall {
  readonly sizeBytes: number
  readonly extentCount: number
}

/**
 * @param isReadReplica an offset above a log's end may be valid there, and is waited for
 * @returns undefined if the result has `minBytes` or an error, or if no append can add to it
 */
export function shortfallOf(
  { parts, minBytes }: Fetch,
  { plans, sizeBytes }: FetchResult,
  isReadReplica: boolean,
): Shortfall | undefined {
  if (sizeBytes >= minBytes || plans.length === 0) return undefined
  let roomBytes = 0
  for (const { queries, found, pendingRead, crowdRead } of parts) {
    // Like a budget that is spent.
    if (crowdRead?.isCut) return undefined
    for (let i = 0; i < queries.length; i++) {
      const plan = found.plans[i]
      let leftBytes = queries[i].maxBytes
      if (plan instanceof MetastoreError) {
        const isLate = pendingRead !== undefined && plan.retryable
        if (!isLate && !(isReadReplica && isAhead(queries[i], plan))) return undefined
      } else for (const extent of plan.extents) leftBytes -= extent.sizeBytes
      roomBytes += Math.max(0, leftBytes)
    }
  }
  let extentCount = 0
  for (const plan of plans)
    if (!(plan instanceof MetastoreError)) extentCount += plan.extents.length
  const { maxBytes, extentsMax } = parts[0].queries[0].call
  roomBytes = Math.min(roomBytes, maxBytes - sizeBytes)
  // The first extent of a result needs no room.
  if (extentCount > 0 && (roomBytes <= 0 || extentCount >= extentsMax)) return undefined
  return {
    sizeBytes: Math.max(1, Math.min(minBytes - sizeBytes, roomBytes)),
    extentCount: extentsMax - extentCount,
  }
}

function isAhead({ offset }: FetchQuery, { code, details }: MetastoreError): boolean {
  return code === 'OUT_OF_RANGE' && offset > (details as { nextOffset: number }).nextOffset
}
