/**
 * Reads the next extents of a replay before its consumer asks. A replay is a series of fetches
 * behind a log's end, each of which begins where the last one has ended.
 *
 * Invariants
 *  1. A replay's window is at most twice the bytes that it has had, so a stop wastes little.
 *  2. All windows together are at most a quarter of the cache, or replays would evict the extents
 *     that they are reading. Many replays keep the bucket busy without reading ahead.
 *  3. An extent beyond its window is read only with another of its object. The partitions of a
 *     fetch drift apart, and would otherwise need a GET each.
 */
import { type FetchPlan, type FetchRequest, MetastoreError, type TopicPartition } from 'waymark'
import { clock } from 'waymark/internal'
import type { Walk } from '../../base/in-slices.ts'
import { keyOf } from '../../upkeep/parts.ts'
import { withOwnSignal } from '../own-signal.ts'
import { type LogParts, MIB } from '../parts.ts'
import { Wanted } from './attempt.ts'
import { inOwnTurn } from './extent-loader.ts'

const AHEAD_BYTES_MAX = 32 * MIB
/** Reading ahead begins again when a consumer has had this share of what was read ahead. */
const REFILL_SHARE = 1 / 4
/** A plan reaches this many windows far. */
const REACH = 3
const IDLE_MS = 10_000
const REPLAYS_KEPT = 10_000

/** The records that a fetch has served of a partition, which has more. */
export interface Step {
  readonly topicPartition: TopicPartition
  readonly offset: number
  readonly nextOffset: number
  readonly sizeBytes: number
  /** The size of the last extent. */
  readonly extentBytes: number
}

interface Replay {
  servedBytes: number
  /** About the bytes after its position that are in the cache, or on their way. */
  aheadBytes: number
  atMs: number
}

type Request = Required<FetchRequest>

export class ReadAhead {
  readonly #parts: LogParts
  readonly #bytesMax: number
  /** By partition and next offset. The one that was continued last comes last. */
  readonly #replays = new Map<string, Replay>()

  constructor(parts: LogParts) {
    this.#parts = parts
    this.#bytesMax = Math.min(AHEAD_BYTES_MAX, parts.cache.sizeBytesMax / 4)
  }

  /** Notes the steps of one fetch, and begins to read ahead of them. */
  *following(steps: readonly Step[]): Walk {
    const replays: Replay[] = []
    for (const step of steps) {
      replays.push(this.#continued(step))
      yield
    }
    this.#forgetIdle()
    const shareBytes = Math.floor(this.#bytesMax / Math.max(steps.length, this.#replays.size))
    const windows = new Map<Replay, Request>()
    let isDue = false
    for (const [i, { topicPartition, nextOffset, sizeBytes, extentBytes }] of steps.entries()) {
      const { servedBytes, aheadBytes } = replays[i]
      const maxBytes = Math.min(2 * servedBytes, shareBytes)
      if (servedBytes === sizeBytes || maxBytes < Math.max(sizeBytes, extentBytes)) continue
      windows.set(replays[i], { topicPartition, offset: nextOffset, maxBytes })
      isDue ||= aheadBytes < maxBytes * (1 - REFILL_SHARE)
    }
    if (!isDue || !this.#parts.cache.hasRoomAhead(0)) return
    // The partitions of a fetch refill together, so that neighbours in an object share a GET.
    for (const [replay, { maxBytes }] of windows) replay.aheadBytes = maxBytes
    // The fetch that needs these extents reports a failure.
    this.#read([...windows.values()]).catch(() => {})
  }

  #continued({ topicPartition, offset, nextOffset, sizeBytes }: Step): Replay {
    const key = keyOf(topicPartition)
    const replay = this.#replays.get(`${key} ${offset}`) ?? {
      servedBytes: 0,
      aheadBytes: 0,
      atMs: 0,
    }
    replay.servedBytes += sizeBytes
    replay.aheadBytes = Math.max(0, replay.aheadBytes - sizeBytes)
    replay.atMs = clock.monotonicMs()
    this.#replays.delete(`${key} ${offset}`)
    this.#replays.delete(`${key} ${nextOffset}`)
    this.#replays.set(`${key} ${nextOffset}`, replay)
    return replay
  }

  #forgetIdle(): void {
    const sinceMs = clock.monotonicMs() - IDLE_MS
    for (const [key, { atMs }] of this.#replays) {
      if (atMs > sinceMs && this.#replays.size <= REPLAYS_KEPT) break
      this.#replays.delete(key)
    }
  }

  async #read(requests: readonly Request[]): Promise<void> {
    const { store, closing } = this.#parts
    const options = { consistency: 'stale', awaitWrites: false, partial: true } as const
    const reaching = requests.map(one => ({ ...one, maxBytes: REACH * one.maxBytes }))
    const plans = await withOwnSignal([closing], signal =>
      store.planFetch(reaching, { ...options, signal }),
    )
    await inOwnTurn(this.#beginning(requests, plans))
  }

  *#beginning(requests: readonly Request[], plans: readonly (FetchPlan | MetastoreError)[]): Walk {
    const { cache, loader } = this.#parts
    const missing: Wanted[] = []
    const dueObjects = new Set<string>()
    for (const [i, plan] of plans.entries()) {
      if (plan instanceof MetastoreError) continue
      let leftBytes = requests[i].maxBytes
      for (const [depth, extent] of plan.extents.entries()) {
        if (extent.baseOffset >= requests[i].offset) leftBytes -= extent.sizeBytes
        yield
        if (cache.find(extent, 0) !== undefined) continue
        missing.push(new Wanted(extent, depth))
        if (leftBytes >= 0) dueObjects.add(extent.objectId)
      }
    }
    yield* loader.readingAhead(missing.filter(({ extent }) => dueObjects.has(extent.objectId)))
  }
}
