/**
 * Reads from the bucket for consumers that are behind the tail cache. A fetch reads as many extents
 * as its answer has room for (extent-loader.ts), and the next ones before it asks (read-ahead.ts).
 * The next one is checked while the consumer is busy with its answer.
 *
 * An extent is read whole, because only its batches tell where they end. Fetches wait for a GET for
 * a second, or for their `maxWaitMs` if that is longer. Then they go on with what has come, and the
 * next fetch joins the GET. A follower instead waits for first extents until they stall, and then
 * gives them up, so that the consumer turns to the leader.
 */
import type { ExtentLocation } from 'waymark'
import { clock, mapConcurrent, nextTurn, waitUntil } from 'waymark/internal'
import { andThen, IN_STEPS, inTurns, mapInTurns, Pace, type Walk } from '../../base/in-slices.ts'
import { Backlog } from './backlog.ts'
import { ExtentLoader } from './extent-loader.ts'
import type { ExtentReader } from './extent-reader.ts'
import { arrivalOf, type Piece } from './piece.ts'
import type { PieceCache } from './piece-cache.ts'
import { ReadAhead, type Replay } from './read-ahead.ts'
import type { ReadableLog } from './readable-log.ts'

const GETS_MAX = 256
const LIMITS = {
  sizeBytes: 32 * 2 ** 20,
  newBytes: 2 ** 20,
  gets: { later: GETS_MAX, first: Infinity },
  newPlaces: 12,
}
/** A fetch shares so many lookups among its partitions. */
const EXTENTS_MAX = 16_384
/** A consumer is busy with such an answer for long enough to prepare the next one meanwhile. */
const LARGE_BYTES_MIN = 64 * 1024

/** A partition of a fetch. */
export interface Wish {
  readonly log: ReadableLog
  readonly offset: number
  readonly sizeBytesMax: number
  /** The extent that holds the offset. */
  readonly extent: ExtentLocation
  /** `late` of the same fetch's previous attempt. If its GET has failed, it is not repeated. */
  readonly previous: Piece | undefined
}

export class BacklogReader {
  readonly #pieces: PieceCache
  readonly #reader: ExtentReader
  readonly #loader: ExtentLoader
  readonly #ahead = new ReadAhead()

  constructor(pieces: PieceCache, reader: ExtentReader) {
    this.#pieces = pieces
    this.#reader = reader
    this.#loader = new ExtentLoader(pieces, LIMITS, (error, one) => reader.onFailed(error, one))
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
    const previous = wishes.flatMap(wish => wish.previous ?? [])
    const attempt = this.#loader.newAttempt({ previous, patienceMs })
    const backlogs = await mapInTurns(
      wishes,
      ({ log, offset }) => new Backlog(log, offset, attempt, this.#reader),
    )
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
      await backlogs[i].plan({ ...limits, rank: i / wishes.length }, wish.extent)
      left -= Math.min(backlogs[i].plannedBytes, sizeBytes)
    }
    const planned = backlogs.map(backlog => backlog.planned)
    const coming = await inTurns(this.#loader.asking(attempt, planned))
    const endMs = clock.monotonicMs() + patienceMs
    const followed = backlogs.filter(({ log }) => log.stallMs !== undefined)
    const led = backlogs.filter(({ log }) => log.stallMs === undefined)
    const endOf = (piece: Piece): number => (piece.isOverdue(patienceMs) ? 0 : endMs)
    // One timer serves all first extents.
    const leading = arrivalOf('all', coming, endMs).then(() =>
      mapConcurrent(led, IN_STEPS, backlog => backlog.loadFirst(endOf)),
    )
    await Promise.all([leading, untilStalled(followed)])
    return backlogs
  }

  /** A consumer is at the end of logs whose new records come from the bucket. */
  expectNewRecords(): void {
    this.#pieces.queue.expectNewRecords()
  }

  /** Call it once, after read() of the backlogs: it ends their use of pieces. Never rejects. */
  async readAhead(backlogs: readonly Backlog[]): Promise<void> {
    const outcomes = mapInTurns(backlogs, backlog => backlog.outcomes())
    await andThen(outcomes, all => inTurns(this.#loader.leaving(backlogs[0].attempt, all)))
    // Partitions that the answer had no room for have a share too, as the next fetch reads them.
    const served = backlogs.filter(({ late, hasMore }) => late === undefined && hasMore)
    const replays = await inTurns(this.#ahead.following(served, this.#pieces.sizeBytesMax / 2))
    const large = served.filter(({ servedBytes }) => servedBytes >= LARGE_BYTES_MIN)
    if (large.length > 0) {
      // The answer goes first: its connection sends it in the next turn.
      await nextTurn()
      await nextTurn()
      await inTurns(checkAhead(large))
    }
    const ahead = new Map<Replay, Backlog>()
    const attempt = this.#loader.newAttempt({ patienceMs: Number.POSITIVE_INFINITY })
    const extents = Math.ceil(EXTENTS_MAX / served.length)
    const limits = { extents, missing: GETS_MAX / 2, pace: new Pace() }
    for (const [i, replay] of replays.entries()) {
      if (!replay.isDue || !this.#pieces.hasRoomAhead(0)) continue
      const backlog = new Backlog(served[i].log, served[i].nextOffset, attempt, this.#reader)
      await backlog.plan({ ...limits, sizeBytes: replay.windowBytes, rank: i / served.length })
      ahead.set(replay, backlog)
    }
    if (ahead.size > 0) await inTurns(this.#beginAhead(ahead))
  }

  *#beginAhead(ahead: ReadonlyMap<Replay, Backlog>): Walk {
    yield* this.#loader.readingAhead([...ahead.values()].flatMap(({ planned }) => planned))
    for (const [replay, { planned, plannedBytes }] of ahead) {
      replay.aheadBytes = plannedBytes
      for (const { extent, piece } of planned) if (!piece) replay.aheadBytes -= extent.sizeBytes
      yield 1 + planned.length
    }
  }
}

function* checkAhead(backlogs: readonly Backlog[]): Walk {
  for (const backlog of backlogs) yield* backlog.checkAhead()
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
