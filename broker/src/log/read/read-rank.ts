/**
 * Ranks the gets of a fetch. read-queue.ts serves the ranks in their order.
 *
 * - `new`: the consumer is at the end of its log.
 * - `first`: it is behind, and this extent is the first of its partition in the answer.
 * - `later`: a further extent, or one that is read ahead.
 */
import type { ExtentLocation } from 'waymark'
import type { ReadableLog } from './readable-log.ts'

export type Rank = 'new' | 'first' | 'later'

/** The most urgent first. */
const RANKS: readonly Rank[] = ['new', 'first', 'later']
/** A consumer that keeps up may lack so many extents: uploads go on during its get. */
export const NEW_EXTENTS = 4

/** Whether the log ends within NEW_EXTENTS extents like this one. */
export function isNearEnd(log: ReadableLog, { baseOffset, lastOffset }: ExtentLocation): boolean {
  return log.committed - baseOffset <= NEW_EXTENTS * (lastOffset + 1 - baseOffset)
}

export function isBefore(rank: Rank, other: Rank): boolean {
  return RANKS.indexOf(rank) < RANKS.indexOf(other)
}
