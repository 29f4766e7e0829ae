/**
 * The places that each priority (shared/priority.ts) may take. The I/O pool and the transfers of
 * callers' objects both follow these rules.
 *
 *  - No work waits for a place that less urgent work has.
 *  - Writes have a share, and so have reads. Backlogs get what reads leave of theirs.
 *  - Upkeep gets what all others leave of two shares, and at most half of one.
 *  - Backlogs and upkeep may always have one place, so that neither starves.
 *  - Work takes one place, but a small get of a caller only a part of one (placesOfRead).
 */

import type { Priority } from '../../api.ts'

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

/** @param share the places of writes, and of reads */
export function hasPlace(priority: Priority, taken: Readonly<TakenPlaces>, share: number): boolean {
  const { write, read, backlog, upkeep } = taken
  switch (priority) {
    case 'backlog':
      return backlog < 1 || read + backlog < share
    case 'upkeep':
      return upkeep < 1 || (upkeep < share / 2 && write + read + backlog + upkeep < 2 * share)
    default:
      return taken[priority] < share
  }
}
