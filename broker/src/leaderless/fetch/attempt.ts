/** One attempt of a fetch to fill its result: the extents that it wants, and its limits on GETs. */
import type { ExtentLocation } from 'waymark'
import type { Wanted as Ranked } from '../../log/read/joined-ranges.ts'
import type { Piece } from '../../log/read/piece.ts'
import { Allowance, type Rank } from '../../log/read/read-rank.ts'

const GETS_MAX = 1024

/** An extent that a reader needs. */
export class Wanted implements Ranked {
  readonly extent: ExtentLocation
  /** Lower ranks are loaded first. The first extent of each partition has one below 1. */
  readonly rank: number
  /** Its consumer keeps up with the log. */
  readonly isNew: boolean
  /** It stays undefined if the reader has reached its limit. */
  piece: Piece | undefined
  /** Its piece was not in memory when the reader asked. */
  isMiss = false
  /** It is late if its partition has ended before it, because its GET was going on. */
  outcome: 'read' | 'late' | undefined

  constructor(extent: ExtentLocation, rank = 0, isNew = false) {
    this.extent = extent
    this.rank = rank
    this.isNew = isNew
  }
}

export class Attempt {
  readonly signal: AbortSignal
  /** The end of its wait for GETs. The first wait sets it. */
  dueMs: number | undefined
  /** The pieces for lack of which a partition has got no records. */
  readonly late: Set<Piece> = new Set()
  /** The pieces that it has reserved for the next attempt, or the next fetch. */
  readonly reserved: Set<Piece> = new Set()
  /** `late` of the previous attempt, by object. */
  readonly #previous = new Map<string, Piece>()
  /** A GET was left out because of the limits. */
  isAtLimit = false
  readonly #allowance = new Allowance()
  #leftBytes: number
  #leftNewBytes: number
  #leftGets = GETS_MAX

  /** @param bytesMax for the GETs of backlogs. New records may have half as much besides */
  constructor(signal: AbortSignal, bytesMax: number, previous: Iterable<Piece> = []) {
    for (const piece of previous) {
      if (this.failedIn(piece.objectId) === undefined) this.#previous.set(piece.objectId, piece)
    }
    this.signal = signal
    this.#leftBytes = bytesMax
    this.#leftNewBytes = bytesMax / 2
  }

  /** A GET that the fetch has waited for in vain. It reports that, instead of asking again. */
  failedIn(objectId: string): Piece | undefined {
    const piece = this.#previous.get(objectId)
    return piece?.state === 'failed' ? piece : undefined
  }

  allowsGet(isNew: boolean): boolean {
    const hasBytes = this.#leftBytes > 0 || (isNew && this.#leftNewBytes > 0)
    const isAllowed = hasBytes && this.#leftGets > 0
    this.isAtLimit ||= !isAllowed
    return isAllowed
  }

  /** Counts a GET. @returns its rank */
  spend(sizeBytes: number, isNew: boolean, isFirst: boolean): Rank {
    this.#leftGets--
    if (isNew && this.#leftNewBytes > 0) {
      this.#leftNewBytes -= sizeBytes
      return 'new'
    }
    this.#leftBytes -= sizeBytes
    return this.#allowance.grant(isFirst ? 'first' : 'later', sizeBytes)
  }
}
