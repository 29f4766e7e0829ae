/** Lets an answer about topics wait for the newest state of the registry, or for the bucket. */
import { clock, networkLimitMs, waitUntil } from 'waymark/internal'
import { mapInTurns } from '../base/in-slices.ts'
import { WAKING } from '../base/waking.ts'
import { ERROR } from '../protocol/errors.ts'
import type { Denial } from './access.ts'
import type { BrokerContext, Client } from './context.ts'
import { attempt } from './refusal-log.ts'

/** Clients that look for a new leader need an answer soon, also while the registry has none. */
export const REFRESH_MS = 1000
export const NOT_CURRENT: Denial = {
  errorCode: ERROR.REQUEST_TIMED_OUT,
  errorMessage: 'the topics cannot be read now',
}

/**
 * @param usualMs the longest wait under the default election timeout
 * @param items that the caller walks through afterwards
 * @returns false: the copy of the registry may be old, so no topic may be called unknown
 */
export async function refreshed(
  { topics, store }: BrokerContext,
  { arrival }: Client,
  usualMs: number = REFRESH_MS,
  items = 0,
): Promise<boolean> {
  const timeoutMs = networkLimitMs(usualMs, store)
  const deadline = clock.monotonicMs() + timeoutMs
  // refresh() limits only its first read. It may then wait behind a change that has no leader.
  const refreshing = topics.refreshAfter(arrival, timeoutMs)
  const [, isCurrent = false] = await attempt(() => waitUntil(deadline, refreshing))
  await WAKING.passRequest(items)
  return isCurrent
}

/**
 * The outcomes of a request's changes, when a restore would find those that were made. If the
 * bucket does not take them, they become timeouts.
 */
export async function whenShipped<T extends { readonly errorCode: number }>(
  { topics }: BrokerContext,
  outcomes: T[],
  validateOnly: boolean,
): Promise<T[]> {
  const isMade = ({ errorCode }: T): boolean => errorCode === ERROR.NONE
  if (validateOnly || !outcomes.some(isMade)) return outcomes
  const [shipment] = await attempt(() => topics.shipped())
  return await mapInTurns(outcomes, outcome =>
    isMade(outcome) ? { ...outcome, ...shipment } : outcome,
  )
}
