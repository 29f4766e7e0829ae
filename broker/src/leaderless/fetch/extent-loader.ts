/**
 * Brings extents into memory with few GETs: from the cache, as ranges, or with their whole object.
 *
 * Invariants
 *  1. A fetch holds pieces for about PATIENCE_MS at most, so a GET that hangs keeps only its own
 *     memory. The pieces that the fetch could not wait for are reserved for the next one.
 *  2. A consumer's queued GETs count towards its next fetch, so asking again adds few.
 *  3. After a wait, a reader takes its turn (base/turns.ts), because one GET may wake thousands.
 */
import type { ExtentLocation } from 'waymark'
import { clock } from 'waymark/internal'
import { inTurns, type Walk } from '../../base/in-slices.ts'
import { TURNS } from '../../base/turns.ts'
import { type JoinedRange, joining } from '../../log/read/joined-ranges.ts'
import { arrivalOf, type ObjectRange, PATIENCE_MS, type Piece } from '../../log/read/piece.ts'
import type { PieceCache } from '../../log/read/piece-cache.ts'
import type { Rank } from '../../log/read/read-rank.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { Observer } from '../observer.ts'
import { checking, corrupt, salvage, sliceOf } from '../stored-batches.ts'
import { Attempt, Wanted } from './attempt.ts'
import { WholeReads } from './whole-reads.ts'

/** The extents of each partition, in the order of their offsets. */
type Partitions = readonly (readonly Wanted[])[]

/** The intact batches of an extent from some offset on, as a view on its piece. */
export interface Batches {
  readonly bytes: Buffer
  /** It is set if they end before a corrupt batch. */
  readonly failure?: KafkaError
}

/** As inTurns(), but even a short walk waits if the turn is over. */
export function inOwnTurn<T>(walk: Walk<T>): T | Promise<T> {
  return TURNS.run(() => inTurns(walk))
}

export class ExtentLoader {
  readonly #cache: PieceCache
  readonly #observer: Observer
  readonly #attemptBytesMax: number
  readonly #wholeReads: WholeReads

  constructor(cache: PieceCache, observer: Observer, attemptBytesMax: number) {
    this.#cache = cache
    this.#observer = observer
    this.#attemptBytesMax = attemptBytesMax
    this.#wholeReads = new WholeReads(cache.sizeBytesMax)
  }

  /** @param previous the late pieces of the same fetch's last attempt */
  newAttempt(signal: AbortSignal, previous?: Iterable<Piece>): Attempt {
    return new Attempt(signal, this.#attemptBytesMax, previous)
  }

  /** Loads a fetch's extents by their ranks, and runs `use` with those that come in time. */
  async load(attempt: Attempt, partitions: Partitions, use: Walk): Promise<void> {
    try {
      const coming = await inOwnTurn(this.#asking(attempt, partitions))
      if (coming.size > 0) {
        attempt.dueMs ??= clock.monotonicMs() + PATIENCE_MS
        await arrivalOf('all', coming, attempt.dueMs, attempt.signal)
      }
      attempt.signal.throwIfAborted()
      await inOwnTurn(use)
    } finally {
      await inTurns(this.#leaving(attempt, partitions))
    }
  }

  /**
   * Loads one extent for a search, however long its GET takes, and holds it while `use` runs.
   * @throws as reading(); the signal's reason
   */
  async search<T>(
    extent: ExtentLocation,
    offset: number,
    signal: AbortSignal,
    use: (batches: Batches, piece: Piece) => Promise<T>,
  ): Promise<T> {
    const wanted = new Wanted(extent)
    await inOwnTurn(this.#asking(this.newAttempt(signal), [[wanted]]))
    const piece = wanted.piece as Piece
    try {
      if (piece.isPending) await arrivalOf('all', new Set([piece]), Infinity, signal)
      signal.throwIfAborted()
      return await use(await inOwnTurn(this.reading(extent, piece, offset)), piece)
    } finally {
      this.#cache.done(piece)
      this.#cache.cancel(piece)
    }
  }

  /** Begins the GETs of extents that will soon be wanted, while consumers leave room. */
  *readingAhead(wanted: readonly Wanted[]): Walk {
    const cache = this.#cache
    for (const range of yield* joining(wanted)) {
      if (!cache.hasRoomAhead(range.sizeBytes)) return
      if (cache.find(range, 0) === undefined) this.#get(range, true, 0, 'later')
    }
  }

  /**
   * The batches from the one with `offset` on. The caller holds the piece, whose GET has ended.
   * @throws KafkaError if that has failed
   */
  *reading(extent: ExtentLocation, piece: Piece, offset: number): Walk<Batches> {
    if (piece.bytes === undefined) {
      if (piece.failure instanceof KafkaError) throw piece.failure
      // The store's OUT_OF_RANGE means a deleted object here, and must not reset a consumer.
      const cause = piece.failure?.message
      throw new KafkaError(ERROR.KAFKA_STORAGE_ERROR, `an object cannot be read: ${cause}`)
    }
    const at = extent.position - piece.position
    const all = piece.bytes.subarray(at, at + extent.sizeBytes)
    // The extent of startAt() has offsets and no bytes.
    if (all.length === 0) return { bytes: all }
    const isChecked = piece.checked.get(extent.position) === 'whole'
    const intactBytes = isChecked ? all.length : yield* checking(extent, all, piece)
    if (intactBytes === all.length) return { bytes: sliceOf(all, offset) }
    // The bytes may have been damaged on their way.
    this.#cache.remove(piece)
    const failure = corrupt(extent)
    this.#observer.onFailure('read', failure, { objectId: extent.objectId })
    const { bytes, isEnd } = yield* salvage(extent, all, intactBytes, offset)
    return isEnd ? { bytes } : { bytes, failure }
  }

  /** Gives the extents their pieces. @returns the pieces to wait for */
  *#asking(attempt: Attempt, partitions: Partitions): Walk<Set<Piece>> {
    attempt.signal.throwIfAborted()
    const coming = new Set<Piece>()
    const queued = new Set<Piece>()
    const missing: Wanted[] = []
    const saving: Wanted[] = []
    for (const extents of partitions) {
      // Behind a GET that is stuck, nothing can be served. So nothing is read or waited for.
      let isStuck = false
      for (const one of extents) {
        yield
        const piece = this.#join(attempt, one, queued)
        if (piece === undefined) {
          if (!isStuck) missing.push(one)
          continue
        }
        isStuck ||= piece.state === 'failed' || piece.isOverdue()
        if (piece.isPending && !isStuck) coming.add(piece)
        if (this.#wholeReads.isSaving(piece, one.extent)) saving.push(one)
      }
    }
    if (saving.length > 0) yield* this.#notingSavings(saving)
    if (missing.length > 0) yield* this.#beginningGets(attempt, missing, coming)
    return coming
  }

  /** Uses a piece that has the extent already. @param queued the GETs that were counted */
  #join(attempt: Attempt, one: Wanted, queued: Set<Piece>): Piece | undefined {
    const cache = this.#cache
    const found = cache.find(one.extent, 0)
    one.isMiss = found?.bytes === undefined
    const piece = one.isMiss ? (attempt.failedIn(one.extent.objectId) ?? found) : found
    if (piece === undefined) return undefined
    one.piece = piece
    piece.users++
    cache.use(piece)
    if (piece.state === 'queued' && one.rank < 1 && !queued.has(piece)) {
      queued.add(piece)
      cache.queue.raise(piece, attempt.spend(piece.sizeBytes, one.isNew, true))
    }
    return piece
  }

  *#notingSavings(saving: readonly Wanted[]): Walk {
    for (const range of yield* joining(saving)) {
      const [{ piece, extent }] = range.parts
      this.#wholeReads.onSaved(piece as Piece, extent, range)
      yield
    }
  }

  *#beginningGets(attempt: Attempt, missing: readonly Wanted[], coming: Set<Piece>): Walk {
    const ranges = yield* joining(missing)
    const byObject = new Map<string, JoinedRange<Wanted>[]>()
    for (const range of ranges) {
      if (byObject.get(range.objectId)?.push(range) === undefined) {
        byObject.set(range.objectId, [range])
      }
      yield
    }
    // There is no pause from here on, so a reader's GETs follow each other in the queue for memory.
    for (const range of ranges) {
      const isNew = range.parts.some(part => part.isNew)
      if (range.parts[0].piece !== undefined || !attempt.allowsGet(isNew)) continue
      coming.add(this.#begin(attempt, range, byObject.get(range.objectId) ?? [], isNew))
    }
  }

  /** @param siblings all of the reader's ranges in the same object */
  #begin(
    attempt: Attempt,
    range: JoinedRange<Wanted>,
    siblings: readonly JoinedRange<Wanted>[],
    isNew: boolean,
  ): Piece {
    const { extent } = range.parts[0]
    // Another reader may have begun the GET while this one has paused.
    const begun = this.#cache.find(range, range.parts.length)
    const mayBeWhole = begun === undefined && siblings[0] === range
    const isWhole = mayBeWhole && this.#wholeReads.chooses(extent, siblings, isNew)
    const parts = isWhole ? siblings.flatMap(sibling => sibling.parts) : range.parts
    const read = isWhole ? { ...range, position: 0, sizeBytes: extent.objectSizeBytes } : range
    const rank = attempt.spend(read.sizeBytes, isNew, range.rank < 1)
    const piece = begun ?? this.#get(read, false, parts.length, rank)
    for (const part of parts) part.piece = piece
    if (!isWhole) return piece
    piece.reading.catch(() => this.#wholeReads.onFailed(piece))
    if (isNew) this.#wholeReads.beginTrial(piece, parts)
    return piece
  }

  #get(range: ObjectRange, isAhead: boolean, users: number, rank: Rank): Piece {
    const piece = this.#cache.read(range, '', isAhead, users, rank)
    // No reader may be waiting when the GET fails.
    piece.reading.catch(error => {
      const { state, objectId } = piece
      if (state === 'failed') this.#observer.onFailure('read', error, { objectId })
    })
    return piece
  }

  /** Reserves the pieces from each partition's first late one on, and ends the use of all. */
  *#leaving({ late, reserved }: Attempt, partitions: Partitions): Walk {
    const cache = this.#cache
    for (const extents of partitions) {
      let [isBehindLate, hasRecords] = [false, false]
      for (const { piece, outcome } of extents) {
        yield
        if (piece === undefined) continue
        hasRecords ||= outcome === 'read'
        if (outcome === 'late' && !hasRecords) late.add(piece)
        if (isBehindLate || outcome === 'late' || piece.isPending) {
          cache.reserve(piece, !isBehindLate)
          reserved.add(piece)
          isBehindLate = true
        } else if (outcome === 'read' && !reserved.has(piece)) cache.unreserve(piece)
        cache.done(piece)
      }
    }
  }
}
