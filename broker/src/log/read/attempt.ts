/** One attempt of a fetch to fill its result: the extents that it wants, and its limits on GETs. */
import type { ExtentLocation, TopicPartition } from 'waymark'
import { placesOfRead } from 'waymark/internal'
import type { Wanted as Ranked } from './joined-ranges.ts'
import { PATIENCE_MS, type Piece } from './piece.ts'
import type { Rank } from './read-rank.ts'

/** A fetch of a thousand partitions must not fill a rank: its first extents get so many places. */
const FIRST_PLACES = 4
const NEVER = new AbortController().signal

/** An extent that a reader needs. */
export class Wanted implements Ranked {
  readonly extent: ExtentLocation
  /** Lower ranks are loaded first. The first extent of each partition has one below 1. */
  readonly rank: number
  /** Its consumer keeps up with the log. */
  readonly isNew: boolean
  /** The broker sets it, to free the pieces of a deleted topic and to report failures. */
  topicPartition: TopicPartition | undefined
  /** The bytes of its object that it is worth (whole-objects.ts). undefined: the demand decides. */
  worthBytes: number | undefined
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

export interface GetLimits {
  readonly sizeBytes: number
  /** New records get so many bytes, whatever backlogs have taken. */
  readonly newBytes: number
  /** After so many GETs, none begins for a later extent; and none for a first one. */
  readonly gets: { readonly later: number; readonly first: number }
  /** Beyond these places, or half of the bytes, new records are ranked as a backlog. */
  readonly newPlaces: number
}

export interface AttemptOptions {
  readonly signal?: AbortSignal
  /** `late` of the same fetch's previous attempt. */
  readonly previous?: Iterable<Piece>
  /** A GET that has taken longer is not waited for. */
  readonly patienceMs?: number
  /** Beyond these bytes, new records are ranked as a backlog too. A thin link has few. */
  readonly urgentBytes?: number
}

export class Attempt {
  readonly signal: AbortSignal
  readonly patienceMs: number
  /** The end of its wait for GETs. The first wait sets it. */
  dueMs: number | undefined
  /** The pieces for lack of which a partition has got no records. */
  readonly late: Set<Piece> = new Set()
  /** The pieces that it has reserved for the next attempt, or the next fetch. */
  readonly reserved: Set<Piece> = new Set()
  /** A GET was left out because of the limits. */
  isAtLimit = false
  readonly #previous = new Map<string, Piece>()
  readonly #limits: GetLimits
  readonly #urgentBytes: number
  /** The bytes of the fetch's GETs that have the rank of new records. */
  #heldBytes = 0
  readonly #spent = { gets: 0, sizeBytes: 0, newBytes: 0, newPlaces: 0, firstPlaces: 0 }

  constructor(limits: GetLimits, options: AttemptOptions) {
    const { signal, previous, patienceMs, urgentBytes = Infinity } = options
    for (const piece of previous ?? []) {
      if (this.failedIn(piece.objectId) === undefined) this.#previous.set(piece.objectId, piece)
    }
    this.#limits = limits
    this.#urgentBytes = Math.min(urgentBytes, limits.sizeBytes / 2)
    this.signal = signal ?? NEVER
    this.patienceMs = patienceMs ?? PATIENCE_MS
  }

  /** A GET that the fetch has waited for in vain. It reports that, instead of asking again. */
  failedIn(objectId: string): Piece | undefined {
    const piece = this.#previous.get(objectId)
    return piece?.state === 'failed' ? piece : undefined
  }

  allowsGet(isNew: boolean, isFirst: boolean): boolean {
    const [{ gets, sizeBytes, newBytes }, spent] = [this.#limits, this.#spent]
    const hasBytes = spent.sizeBytes < sizeBytes || (isNew && spent.newBytes < newBytes)
    const isAllowed = hasBytes && spent.gets < (isFirst ? gets.first : gets.later)
    this.isAtLimit ||= !isAllowed
    return isAllowed
  }

  /** The fetch already has a GET with the rank of new records, queued or sent. */
  holdUrgent(sizeBytes: number): void {
    this.#heldBytes += sizeBytes
  }

  /** Counts a GET. @param isUrgent holdUrgent() has had it @returns its rank */
  spend(sizeBytes: number, isNew: boolean, isFirst: boolean, isUrgent = false): Rank {
    const [limits, spent] = [this.#limits, this.#spent]
    const fits = this.#heldBytes === 0 || this.#heldBytes + sizeBytes <= this.#urgentBytes
    spent.gets++
    spent.sizeBytes += sizeBytes
    if (isNew) spent.newBytes += sizeBytes
    if (isNew && (isUrgent || (fits && spent.newPlaces < limits.newPlaces))) {
      if (!isUrgent) this.holdUrgent(sizeBytes)
      spent.newPlaces += placesOfRead(sizeBytes)
      return 'new'
    }
    if (!isFirst || spent.firstPlaces >= FIRST_PLACES) return 'later'
    spent.firstPlaces += placesOfRead(sizeBytes)
    return 'first'
  }
}
