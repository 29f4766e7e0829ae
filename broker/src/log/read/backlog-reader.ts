/**
 * Reads from the bucket for consumers that are behind the tail cache. A fetch reads as many extents
 * as its answer has room for, side by side. While a consumer reads on, the next extents are read
 * before it asks: at most twice the bytes that it has had. The next one is checked while the
 * consumer is busy with its answer.
 *
 * An extent is read whole, because only its batches tell where they end. Fetches wait for a GET for
 * a second, or for their `maxWaitMs` if that is longer. Then they go on with what has come, and the
 * next fetch joins the GET. A follower instead waits for first extents until they stall, and then
 * gives them up, so that the consumer turns to the leader.
 */
import type { ExtentLocation } from 'waymark'
import { clock, mapConcurrent, nextTurn, waitUntil } from 'waymark/internal'
import { IN_STEPS, inTurns, mapInTurns, Pace, type Walk } from '../../base/in-slices.ts'
import { Backlog, type PlannedExtent } from './backlog.ts'
import type { ExtentReader } from './extent-reader.ts'
import { type JoinedRange, joining } from './joined-ranges.ts'
import { arrivalOf, type Piece } from './piece.ts'
import type { PieceCache } from './piece-cache.ts'
import { Allowance, isBefore, type Rank } from './read-rank.ts'
import type { ReadableLog } from './readable-log.ts'
import { withWholeObjects } from './whole-objects.ts'

/** A fetch begins no further GET after so many bytes. */
const READ_BYTES_MAX = 32 * 1024 * 1024
/** Nor after so many GETs, except for the first extent of a partition. */
const GETS_MAX = 256
/** A fetch shares so many lookups among its partitions. */
const EXTENTS_MAX = 16_384
/** Reading ahead begins again when consumers have had this share of what was read ahead. */
const REFILL_SHARE = 1 / 4
/** A consumer is busy with such an answer for long enough to prepare the next one meanwhile. */
const LARGE_BYTES_MIN = 64 * 1024
/** The positions of so many consumers of a partition are remembered. */
const STREAKS_MAX = 8

/** A partition of a fetch. */
export interface Wish {
  readonly log: ReadableLog
  readonly offset: number
  readonly sizeBytesMax: number
  /** The extent that holds the offset. */
  readonly extent: ExtentLocation
  /** See Backlog.previous. */
  readonly previous: Piece | undefined
}

/** A consumer whose fetches have each begun where the last one ended. */
interface Streak {
  servedBytes: number
  /** About the bytes behind its position that are in the cache, or on their way. */
  aheadBytes: number
}

interface Missing {
  readonly extent: ExtentLocation
  /** Its place in the order of the fetch. */
  readonly rank: number
  readonly urgency: Rank
  readonly planned: PlannedExtent
  readonly log: ReadableLog
}

export class BacklogReader {
  readonly #pieces: PieceCache
  readonly #reader: ExtentReader
  /** By the offset that a consumer will ask for next. */
  readonly #streaks = new WeakMap<ReadableLog, Map<number, Streak>>()

  constructor(pieces: PieceCache, reader: ExtentReader) {
    this.#pieces = pieces
    this.#reader = reader
  }

  /**
   * Loads the extents for an answer.
   * @param sizeBytesMax the limit of the answer
   * @param patienceMs how long a GET is waited for
   * @returns a backlog for each wish
   */
  async load(
    wishes: readonly Wish[],
    sizeBytesMax: number,
    patienceMs: number,
  ): Promise<Backlog[]> {
    const backlogs = await mapInTurns(wishes, ({ log, offset }) => this.#backlogOf(log, offset))
    const extents = Math.ceil(EXTENTS_MAX / wishes.length)
    const dueMs = clock.monotonicMs() + patienceMs
    const pace = new Pace()
    let left = sizeBytesMax
    for (const [i, wish] of wishes.entries()) {
      if (left <= 0 && i > 0) break
      const sizeBytes = Math.min(wish.sizeBytesMax, left)
      // The lookups of later extents may wait for the bucket too.
      const isLate = i > 0 && clock.monotonicMs() > dueMs
      const limits = { sizeBytes, extents: isLate ? 1 : extents, missing: GETS_MAX, pace }
      backlogs[i].previous = wish.previous
      await backlogs[i].plan(this.#pieces, { ...limits, patienceMs }, wish.extent)
      left -= Math.min(backlogs[i].plannedBytes, sizeBytes)
    }
    const coming = await inTurns(this.#beginReads(backlogs, patienceMs))
    const endMs = clock.monotonicMs() + patienceMs
    const followed = backlogs.filter(({ log }) => log.stallMs !== undefined)
    const led = backlogs.filter(({ log }) => log.stallMs === undefined)
    const endOf = (piece: Piece): number => (piece.isOverdue(patienceMs) ? 0 : endMs)
    // One timer serves all first extents.
    const leading = arrivalOf('all', coming, endMs).then(() =>
      mapConcurrent(led, IN_STEPS, backlog => backlog.loadFirst(endOf)),
    )
    await Promise.all([leading, untilStalled(followed)])
    await mapInTurns(backlogs, backlog => backlog.reserve(this.#pieces))
    return backlogs
  }

  /** @returns the pieces to wait for */
  *#beginReads(backlogs: readonly Backlog[], patienceMs: number): Walk<Set<Piece>> {
    const allowance = new Allowance()
    const queuedBytes = yield* queuedBytesOf(backlogs, patienceMs)
    let readBytes = 0
    for (const [gets, range] of (yield* this.#missingRanges(backlogs)).entries()) {
      const hasFirstExtent = range.rank < backlogs.length
      if (readBytes >= READ_BYTES_MAX || (gets >= GETS_MAX && !hasFirstExtent)) break
      const urgency = urgencyOf(range)
      if (readBytes + queuedBytes >= READ_BYTES_MAX && urgency !== 'new') continue
      this.#begin(range, false, allowance.grant(urgency, range.sizeBytes))
      readBytes += range.sizeBytes
      yield
    }
    const coming = new Set<Piece>()
    for (const backlog of backlogs) {
      for (const [depth, { piece }] of backlog.planned.entries()) {
        if (piece === undefined) break
        this.#pieces.use(piece)
        if (piece.bytes !== undefined) continue
        const rank = backlog.rankAt(depth)
        if (isBefore(rank, piece.rank)) {
          this.#pieces.queue.raise(piece, allowance.grant(rank, piece.sizeBytes))
        }
        if (!piece.isOverdue(patienceMs)) coming.add(piece)
        backlog.hasWaited = true
      }
      yield 1 + backlog.planned.length
    }
    return coming
  }

  /** A consumer is at the end of logs whose new records come from the bucket. */
  expectNewRecords(): void {
    this.#pieces.queue.expectNewRecords()
  }

  /** Call it once, after read() of the backlogs: it ends their use of pieces. Never rejects. */
  async readAhead(served: readonly Backlog[]): Promise<void> {
    const streaks = await mapInTurns(served, backlog => {
      backlog.done(this.#pieces)
      return this.#continued(backlog)
    })
    const shareBytes = Math.min(READ_BYTES_MAX, this.#pieces.sizeBytesMax / 2) / served.length
    const extents = Math.ceil(EXTENTS_MAX / served.length)
    const ahead = new Map<Backlog, Streak>()
    const large = served.filter(({ servedBytes }) => servedBytes >= LARGE_BYTES_MIN)
    if (large.length > 0) {
      // The answer goes first: its connection sends it in the next turn.
      await nextTurn()
      await nextTurn()
      await inTurns(checkAhead(large))
    }
    const pace = new Pace()
    for (const [i, streak] of streaks.entries()) {
      const sizeBytes = Math.min(2 * streak.servedBytes, shareBytes)
      const isDue = streak.aheadBytes < sizeBytes * (1 - REFILL_SHARE)
      if (!isDue || served[i].late !== undefined || !this.#pieces.hasRoomAhead(0)) continue
      const backlog = this.#backlogOf(served[i].log, served[i].nextOffset)
      await backlog.plan(this.#pieces, { sizeBytes, extents, missing: GETS_MAX / 2, pace })
      ahead.set(backlog, streak)
    }
    await inTurns(this.#beginAhead(ahead))
  }

  #backlogOf(log: ReadableLog, offset: number): Backlog {
    return new Backlog(log, offset, this.#reader, this.#pieces.buffers)
  }

  *#beginAhead(ahead: ReadonlyMap<Backlog, Streak>): Walk {
    const allowance = new Allowance()
    for (const range of yield* this.#missingRanges([...ahead.keys()])) {
      if (!this.#pieces.hasRoomAhead(range.sizeBytes)) break
      const rank = urgencyOf(range) === 'new' ? 'new' : 'later'
      this.#begin(range, true, allowance.grant(rank, range.sizeBytes))
      yield
    }
    for (const [backlog, streak] of ahead) {
      const { planned, plannedBytes } = backlog
      streak.aheadBytes = planned.reduce(
        (sum, { extent, piece }) => (piece === undefined ? sum - extent.sizeBytes : sum),
        plannedBytes,
      )
      backlog.done(this.#pieces)
      yield 1 + planned.length
    }
  }

  /** Moves the consumer's streak to its new position, or begins one. */
  #continued({ log, offset, nextOffset, servedBytes }: Backlog): Streak {
    const streaks = this.#streaks.get(log) ?? new Map<number, Streak>()
    this.#streaks.set(log, streaks)
    const streak = streaks.get(offset) ?? { servedBytes: 0, aheadBytes: 0 }
    streak.servedBytes += servedBytes
    streak.aheadBytes = Math.max(0, streak.aheadBytes - servedBytes)
    streaks.delete(offset)
    streaks.set(nextOffset, streak)
    if (streaks.size > STREAKS_MAX) streaks.delete(streaks.keys().next().value as number)
    return streak
  }

  /** The first extents of all partitions come first, then their second ones, and so on. */
  *#missingRanges(backlogs: readonly Backlog[]): Walk<JoinedRange<Missing>[]> {
    const missing: Missing[] = []
    for (const [i, backlog] of backlogs.entries()) {
      const { log } = backlog
      for (const [depth, planned] of backlog.planned.entries()) {
        yield
        const { extent } = planned
        // Another fetch may have begun the read while this one was planning.
        planned.piece ??= this.#pieces.find(extent)
        if (planned.piece !== undefined) continue
        const rank = depth * backlogs.length + i
        missing.push({ extent, rank, urgency: backlog.rankAt(depth), planned, log })
      }
    }
    return yield* joining(yield* withWholeObjects(missing, this.#pieces.sizeBytesMax))
  }

  #begin(range: JoinedRange<Missing>, isAhead: boolean, rank: Rank): void {
    const { topicId } = range.parts[0].log.handle
    const users = range.parts.length
    // Another fetch may have begun the read while this one has paused.
    const begun = this.#pieces.find(range, users)
    const piece = begun ?? this.#pieces.read(range, topicId, isAhead, users, rank)
    for (const { planned } of range.parts) planned.piece = piece
  }
}

function* checkAhead(backlogs: readonly Backlog[]): Walk {
  for (const backlog of backlogs) yield* backlog.checkAhead()
}

function urgencyOf({ parts }: JoinedRange<Missing>): Rank {
  return parts.reduce<Rank>(
    (best, { urgency }) => (isBefore(urgency, best) ? urgency : best),
    'later',
  )
}

/** The GETs that a consumer's earlier fetches have left in the queue count towards its limit. */
function* queuedBytesOf(backlogs: readonly Backlog[], patienceMs: number): Walk<number> {
  const queued = new Set<Piece>()
  for (const { planned } of backlogs) {
    const piece = planned[0]?.piece
    if (piece?.state === 'queued' && piece.isOverdue(patienceMs)) queued.add(piece)
    yield
  }
  return [...queued].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

/** Each arrival starts the time anew, so a wide fetch may take long. */
async function untilStalled(backlogs: readonly Backlog[]): Promise<void> {
  if (backlogs.length === 0) return
  const stallMs = backlogs[0].log.stallMs as number
  let arrivedAt = clock.monotonicMs()
  let hasStalled = false
  // After a stall the fetch ends its use of the pieces, so no further load may begin.
  const loading = mapConcurrent(backlogs, { ...IN_STEPS, isOver: () => hasStalled }, async one => {
    await one.loadFirst()
    arrivedAt = clock.monotonicMs()
  })
  while (!hasStalled) {
    if (await waitUntil(arrivedAt + stallMs, loading)) return
    hasStalled = clock.monotonicMs() >= arrivedAt + stallMs
  }
  await mapInTurns(backlogs, backlog => backlog.giveUp())
}
