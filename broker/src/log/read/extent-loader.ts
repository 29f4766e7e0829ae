/**
 * Brings extents into memory with few GETs: from the cache, as ranges, or with their whole object.
 * A fetch calls asking(), waits for a limited time, serves what has come, and calls leaving().
 *
 * Invariants
 *  1. A GET that hangs keeps only its own memory. The pieces that a fetch could not wait for are
 *     reserved for the next one.
 *  2. A consumer's queued GETs count towards its next fetch, so asking again adds few.
 *  3. Asking again makes no more bytes urgent than asking once, or a wide fetch would soon have all
 *     its GETs ahead of other consumers'.
 *  4. Extents are joined only up to the urgent bytes. On a thin link, a larger GET would keep its
 *     consumer and those behind it waiting for long.
 */
import { filtering, type Walk } from '../../base/in-slices.ts'
import { Attempt, type AttemptOptions, type GetLimits, type Wanted } from './attempt.ts'
import { type JoinedRange, joining } from './joined-ranges.ts'
import type { Piece } from './piece.ts'
import type { PieceCache } from './piece-cache.ts'
import { WholeObjects } from './whole-objects.ts'

/** So many GETs of a fetch begin without a pause, so that they follow each other in the queue. */
export const GETS_IN_A_ROW = 1024

/** The extents of each partition, in the order of their offsets. */
export type Partitions = readonly (readonly Wanted[])[]

/** Reports a GET that has failed, because no reader may be waiting by then. */
type OnFailed = (error: unknown, wanted: Wanted) => void

export class ExtentLoader {
  protected readonly cache: PieceCache
  readonly #limits: GetLimits
  readonly #wholeObjects: WholeObjects
  readonly #onFailed: OnFailed

  constructor(cache: PieceCache, limits: GetLimits, onFailed: OnFailed) {
    this.cache = cache
    this.#limits = limits
    this.#wholeObjects = new WholeObjects(cache)
    this.#onFailed = onFailed
  }

  newAttempt(options: AttemptOptions = {}): Attempt {
    return new Attempt(this.#limits, { ...options, urgentBytes: this.cache.queue.urgentBytes })
  }

  /** Gives the extents their pieces, which the caller then holds. @returns those to wait for */
  *asking(attempt: Attempt, partitions: Partitions): Walk<Set<Piece>> {
    attempt.signal.throwIfAborted()
    const coming = new Set<Piece>()
    const needed = new Map<Piece, Wanted>()
    const missing: Wanted[] = []
    const saving: Wanted[] = []
    for (const extents of partitions) {
      // Behind a GET that is stuck, nothing can be served. So nothing is read or waited for.
      let isStuck = false
      for (const one of extents) {
        yield
        const piece = this.#join(attempt, one, needed)
        if (piece === undefined) {
          if (!isStuck) missing.push(one)
          continue
        }
        isStuck ||= piece.state === 'failed' || piece.isOverdue(attempt.patienceMs)
        if (piece.isPending && !isStuck) coming.add(piece)
        if (this.#wholeObjects.isSaving(piece, one.extent)) saving.push(one)
      }
    }
    if (needed.size > 0) yield* this.#raising(attempt, needed)
    if (saving.length > 0) yield* this.#wholeObjects.notingSavings(saving)
    if (missing.length > 0) yield* this.#beginningGets(attempt, missing, coming)
    return coming
  }

  /** Begins the GETs of extents that will soon be wanted, while consumers leave room. */
  *readingAhead(wanted: Iterable<Wanted>): Walk {
    const missing = yield* filtering(wanted, one => {
      // An extent that no consumer has asked for is no demand for its object.
      one.worthBytes ??= 0
      one.piece = this.cache.find(one.extent, 0)
      return one.piece === undefined
    })
    yield* this.#beginningGets(this.newAttempt(), missing)
  }

  /** Reserves the pieces from each partition's first late one on, and ends the use of all. */
  *leaving({ late, reserved }: Attempt, partitions: Partitions): Walk {
    const { cache } = this
    for (const extents of partitions) {
      let [isBehindLate, hasRecords] = [false, false]
      for (const { piece, outcome } of extents) {
        yield
        if (piece === undefined) continue
        hasRecords ||= outcome === 'read'
        if (outcome === 'late' && !hasRecords) late.add(piece)
        if (isBehindLate || outcome === 'late' || piece.isPending) {
          cache.reserve(piece, !isBehindLate || outcome === 'late')
          reserved.add(piece)
          isBehindLate = true
        } else if (outcome === 'read' && !reserved.has(piece)) cache.unreserve(piece)
        cache.done(piece)
      }
    }
  }

  /** Uses a piece that has the extent already. @param needed gets the GETs that may be urgent */
  #join(attempt: Attempt, one: Wanted, needed: Map<Piece, Wanted>): Piece | undefined {
    const { cache } = this
    const found = cache.find(one.extent, 0)
    one.isMiss = found?.bytes === undefined
    const piece = one.isMiss ? (attempt.failedIn(one.extent.objectId) ?? found) : found
    if (piece === undefined) return undefined
    one.piece = piece
    piece.users++
    cache.use(piece)
    if (piece.isPending && (one.rank < 1 || one.isNew) && !needed.has(piece)) {
      needed.set(piece, one)
      if (piece.rank === 'new') attempt.holdUrgent(piece.sizeBytes)
    }
    return piece
  }

  /** Counts the GETs that are still queued, and gives them the rank that they have by now. */
  *#raising(attempt: Attempt, needed: ReadonlyMap<Piece, Wanted>): Walk {
    for (const [piece, { isNew, rank }] of needed) {
      yield
      if (piece.state !== 'queued') continue
      const due = attempt.spend(piece.sizeBytes, isNew, rank < 1, piece.rank === 'new')
      this.cache.queue.raise(piece, due)
    }
  }

  /** @param coming gets the pieces. Without it they are read ahead, and nobody holds them */
  *#beginningGets(attempt: Attempt, missing: readonly Wanted[], coming?: Set<Piece>): Walk {
    const { cache } = this
    const isAhead = coming === undefined
    const ranges = yield* joining(missing, cache.queue.urgentBytes)
    const byObject = new Map<string, JoinedRange<Wanted>[]>()
    for (const range of ranges) {
      if (byObject.get(range.objectId)?.push(range) === undefined) {
        byObject.set(range.objectId, [range])
      }
      yield
    }
    for (const [index, range] of ranges.entries()) {
      if (index >= GETS_IN_A_ROW) yield
      const [isNew, isFirst] = [range.parts.some(part => part.isNew), range.rank < 1 && !isAhead]
      const [one] = range.parts
      if (one.piece !== undefined || !attempt.allowsGet(isNew, isFirst)) continue
      // Another reader may have begun the GET while this one has paused.
      const begun = cache.find(range, 0)
      const siblings = byObject.get(range.objectId) ?? []
      const mayBeWhole = begun === undefined && siblings[0] === range
      const read = (mayBeWhole && this.#wholeObjects.choose(siblings, isNew)) || range
      if (isAhead && !cache.hasRoomAhead(read.sizeBytes)) return
      const rank = attempt.spend(read.sizeBytes, isNew && !isAhead, isFirst)
      const users = isAhead ? 0 : read.parts.length
      if (begun !== undefined) begun.users += users
      const topicId = one.topicPartition?.topicId ?? ''
      const piece = begun ?? cache.read(read, topicId, isAhead, users, rank)
      for (const part of read.parts) part.piece = piece
      coming?.add(piece)
      if (read !== range) this.#wholeObjects.onBegun(piece, read.parts, isNew)
      if (begun !== undefined) continue
      piece.reading.catch(error => piece.state === 'failed' && this.#onFailed(error, one))
    }
  }
}
