/**
 * Decides how far the extents of a replay are read before its consumer asks. A replay is a series
 * of fetches behind a log's end, each of which begins where the last one has ended.
 *
 * Invariants
 *  1. A replay's window is at most twice the bytes that it has had, so a stop wastes little.
 *  2. All windows together have a limit, or replays would evict the extents that they are reading.
 *     Many replays keep the bucket busy without reading ahead.
 */
import type { TopicPartition } from 'waymark'
import { clock } from 'waymark/internal'
import { mapping, type Walk } from '../../base/in-slices.ts'

/** The windows of one fetch have at most so many bytes. */
export const AHEAD_BYTES_MAX: number = 32 * 1024 * 1024
/** Reading ahead begins again when a consumer has had this share of what was read ahead. */
const REFILL_SHARE = 1 / 4
const IDLE_MS = 10_000
const REPLAYS_KEPT = 10_000

/** The records that a fetch has served of a partition, which has more. */
export interface Step {
  readonly topicPartition: TopicPartition
  readonly offset: number
  readonly nextOffset: number
  readonly servedBytes: number
}

export class Replay {
  servedBytes = 0
  /** About the bytes after its position that are in the cache, or on their way. */
  aheadBytes = 0
  windowBytes = 0
  atMs = 0

  get isDue(): boolean {
    return this.aheadBytes < this.windowBytes * (1 - REFILL_SHARE)
  }
}

export class ReadAhead {
  /** By partition and next offset. The one that was continued last comes last. */
  readonly #replays = new Map<string, Replay>();

  /**
   * Notes the steps of one fetch. Whoever then reads ahead of a replay sets its `aheadBytes`.
   * @param sizeBytesMax the limit of all windows
   */
  *following(steps: readonly Step[], sizeBytesMax: number): Walk<Replay[]> {
    const replays = yield* mapping(steps, step => this.#continued(step))
    const sinceMs = clock.monotonicMs() - IDLE_MS
    for (const [key, { atMs }] of this.#replays) {
      if (atMs > sinceMs && this.#replays.size <= REPLAYS_KEPT) break
      this.#replays.delete(key)
    }
    const count = Math.max(steps.length, this.#replays.size)
    const shareBytes = Math.floor(Math.min(AHEAD_BYTES_MAX / steps.length, sizeBytesMax / count))
    for (const replay of replays) replay.windowBytes = Math.min(2 * replay.servedBytes, shareBytes)
    return replays
  }

  #continued({ topicPartition, offset, nextOffset, servedBytes }: Step): Replay {
    const key = `${topicPartition.topicId}/${topicPartition.partition}`
    const replay = this.#replays.get(`${key} ${offset}`) ?? new Replay()
    replay.servedBytes += servedBytes
    replay.aheadBytes = Math.max(0, replay.aheadBytes - servedBytes)
    replay.atMs = clock.monotonicMs()
    this.#replays.delete(`${key} ${offset}`)
    this.#replays.delete(`${key} ${nextOffset}`)
    this.#replays.set(`${key} ${nextOffset}`, replay)
    return replay
  }
}
