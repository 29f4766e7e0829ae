/**
 * Misses: a read needs a part of a table that is not here. Nothing was changed, so the read may be
 * run again when the part has been fetched.
 *
 * On a worker, work that has independent steps goes on after a miss, so that all its misses are
 * fetched side by side:
 *
 *   let cold: ColdRead | undefined
 *   for (const step of steps) {
 *     try { step() } catch (error) { cold = misses.note(error, cold) }
 *   }
 *   if (cold !== undefined) throw cold
 */
import { MetastoreError } from '../../codec/errors.ts'
import type { BlockPlace } from '../../codec/table/index-page.ts'
import type { TableHandle } from './table-handle.ts'

/** One run of a request finds at most so many misses: that bounds what is fetched for it. */
const MISSES_MAX = 512

/** No Error: its stack trace would cost more than the rest of the read. */
export class ColdRead {
  readonly table: TableHandle
  /** -1: the table's memory. */
  readonly block: number
  /** The part is in the local file or was fetched, and its checksum is wrong. */
  readonly isDamaged: boolean
  /** Where the block is in the file. */
  readonly place: BlockPlace | undefined

  constructor(table: TableHandle, block: number, isDamaged: boolean, place?: BlockPlace) {
    this.place = place
    this.table = table
    this.block = block
    this.isDamaged = isDamaged
  }
}

/** The misses of the request that this thread runs. */
class Misses {
  /** A calling thread gives a read up at its first miss. */
  #isGathering = false
  #found = new Set<ColdRead>()

  begin(): void {
    this.#isGathering = true
  }

  /**
   * Notes the error of a step, if the next step may run all the same.
   * @param first what an earlier step has missed
   * @returns the miss to throw after the last step
   * @throws the error, if it ends the work
   */
  note(error: unknown, first?: ColdRead): ColdRead {
    // The step may not have run without the miss. If it does, it meets its error again.
    if (first !== undefined && error instanceof MetastoreError) return first
    if (!(error instanceof ColdRead && this.#isGathering)) throw error
    if (this.#found.size >= MISSES_MAX) throw error
    this.#found.add(error)
    return first ?? error
  }

  /** The misses that were noted, and `thrown`. The first one is needed; later ones are guesses. */
  with(thrown: ColdRead): ColdRead[] {
    return [...this.#found.add(thrown)]
  }

  end(): void {
    this.#isGathering = false
    if (this.#found.size > 0) this.#found = new Set()
  }
}

export const misses: Misses = new Misses()

/** Runs independent steps, for their misses. @throws the first ColdRead, after the last step */
export function sideBySide<T>(
  items: Iterable<T>,
  step: (item: T) => unknown,
  first?: ColdRead,
): void {
  let cold = first
  for (const item of items) {
    try {
      step(item)
    } catch (error) {
      cold = misses.note(error, cold)
    }
  }
  if (cold !== undefined) throw cold
}
