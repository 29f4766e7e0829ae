/**
 * The one order of all work on the bucket, and how many places each priority may take. The I/O
 * pool and the transfers of callers' objects both follow it.
 *
 *  - Work of one priority takes no more than its share, so it never has all places.
 *  - Writes never wait for work of another priority.
 *  - Reads, then upkeep, get what is left of two shares. Each may always have one place, so that
 *    neither starves.
 */

import type { Priority } from '../../api.ts'

/** The most urgent first. */
export const PRIORITIES: readonly Priority[] = ['write', 'read', 'upkeep']

export type TakenPlaces = Record<Priority, number>

/** @param share the places of writes, and of reads; upkeep has half as many */
export function hasPlace(priority: Priority, taken: Readonly<TakenPlaces>, share: number): boolean {
  const own = taken[priority]
  if (own >= (priority === 'upkeep' ? share / 2 : share)) return false
  return priority === 'write' || own === 0 || taken.write + taken.read + taken.upkeep < 2 * share
}
