/**
 * Ranks the gets of a fetch. read-queue.ts serves the ranks in their order.
 *
 * - `new`: the consumer is at the end of its log.
 * - `first`: it is behind, and this extent is the first of its partition in the answer.
 * - `later`: a further extent, or one that is read ahead.
 */
import type { ExtentLocation } from 'waymark'
import { placesOfRead } from 'waymark/internal'
import type { ReadableLog } from './readable-log.ts'

export type Rank = 'new' | 'first' | 'later'

/** The most urgent first. */
export const RANKS: readonly Rank[] = ['new', 'first', 'later']
/** A consumer that keeps up may lack so many extents: uploads go on during its get. */
export const NEW_EXTENTS = 4
/** A fetch of a thousand partitions must not fill a rank: it gets so many of the 16 places. */
const PLACES_A_FETCH: Record<Rank, number> = { new: 12, first: 4, later: 0 }

/** Whether the log ends within NEW_EXTENTS extents like this one. */
export function isNearEnd(log: ReadableLog, { baseOffset, lastOffset }: ExtentLocation): boolean {
  return log.committed - baseOffset <= NEW_EXTENTS * (lastOffset + 1 - baseOffset)
}

export function isBefore(rank: Rank, other: Rank): boolean {
  return RANKS.indexOf(rank) < RANKS.indexOf(other)
}

/** The places that one fetch has had in each rank. */
export class Allowance {
  readonly #used: Record<Rank, number> = { new: 0, first: 0, later: 0 }

  /** @returns the wanted rank, or `later` if the fetch has had its part of it */
  grant(wanted: Rank, sizeBytes: number): Rank {
    if (this.#used[wanted] >= PLACES_A_FETCH[wanted]) return 'later'
    this.#used[wanted] += placesOfRead(sizeBytes)
    return wanted
  }
}
