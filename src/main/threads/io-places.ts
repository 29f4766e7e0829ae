/**
 * The one order of all work on the bucket, and how many places each priority may take. The I/O
 * pool and the transfers of callers' objects both follow it.
 *
 *  - Work of one priority takes no more than its share, so it never has all places.
 *  - Writes never wait for work of another priority.
 *  - Reads, then upkeep, get what is left of two shares. Each may always have one place, so that
 *    neither starves.
 *  - Work takes one place, but a small get of a caller only a part of one (placesOfRead).
 */

import type { Priority } from '../../api.ts'

/** The most urgent first. */
export const PRIORITIES: readonly Priority[] = ['write', 'read', 'upkeep']

/** A read of so many bytes takes a whole place, and so does a larger one. */
const PLACE_BYTES = 1024 * 1024
/** No more reads share a place: each costs a connection, however small it is. */
const READS_A_PLACE = 8

export type TakenPlaces = Record<Priority, number>

/**
 * A small read only waits for the bucket, so reads are limited by their bytes. The result is a
 * whole number of eighths, which add up without rounding.
 */
export function placesOfRead(sizeBytes: number): number {
  const parts = Math.ceil((sizeBytes * READS_A_PLACE) / PLACE_BYTES)
  return Math.min(Math.max(parts, 1), READS_A_PLACE) / READS_A_PLACE
}

/** @param share the places of writes, and of reads; upkeep has half as many */
export function hasPlace(priority: Priority, taken: Readonly<TakenPlaces>, share: number): boolean {
  const own = taken[priority]
  if (own >= (priority === 'upkeep' ? share / 2 : share)) return false
  return priority === 'write' || own === 0 || taken.write + taken.read + taken.upkeep < 2 * share
}
