/**
 * Chooses the objects that are read whole, instead of by ranges.
 *
 * Any object is read whole once its ranges have cost as much. For new records that is too late, as
 * their consumers ask one after the other. So a new object is read whole at once, on a credit that
 * earlier objects have earned by being wanted in several ranges and to a good part.
 *
 * Invariants
 *  1. An object is read whole at most once, so a cache that is too small costs ranges, not objects.
 *  2. Consumers that want little of each object spend the first credit, and then read ranges.
 */
import { type ExtentLocation, MetastoreError } from 'waymark'
import type { ObjectRange, Piece } from '../../log/read/piece.ts'
import { RecentMap } from '../collections.ts'
import type { Wanted } from './attempt.ts'

/** A GET costs about as much as the transfer of this many bytes. */
const GET_BYTES = 256 * 1024
/** To save GETs, a new object may have this many times the bytes that are wanted of it. */
const WASTE_RATIO = 4
const FIRST_CREDIT_BYTES = 16 * 1024 * 1024
const CREDIT_BYTES_MAX = 128 * 1024 * 1024
/** An object is read whole only if the cache has room for this many like it. */
const CACHED_MIN = 4
const OBJECTS_KEPT = 10_000

/** The ranges that readers have wanted of an object. */
interface Demand {
  ranges: number
  sizeBytes: number
  isWhole: boolean
  hasEarned: boolean
}

export class WholeReads {
  readonly #objectBytesMax: number
  readonly #demands = new RecentMap<Demand>(OBJECTS_KEPT)
  /** For the whole objects that have not earned yet: the positions of their wanted extents. */
  readonly #onTrial = new WeakMap<Piece, Set<number>>()
  /** It is undefined until a new object is wanted in two ranges. */
  #creditBytes: number | undefined

  constructor(cacheBytes: number) {
    this.#objectBytesMax = cacheBytes / CACHED_MIN
  }

  /** Whether to read the extent's object instead of these ranges of it. */
  chooses(extent: ExtentLocation, ranges: readonly ObjectRange[], isNew: boolean): boolean {
    const { objectSizeBytes } = extent
    if (objectSizeBytes > this.#objectBytesMax) return false
    const demand = this.#note(extent, ranges, isNew)
    if (demand.isWhole) return false
    demand.isWhole = demand.ranges > 1 && demand.ranges * GET_BYTES >= objectSizeBytes
    if (!demand.isWhole && isNew && this.#creditBytes !== undefined && this.#creditBytes > 0) {
      this.#creditBytes -= objectSizeBytes - bytesOf(ranges)
      demand.isWhole = true
    }
    return demand.isWhole
  }

  /** A whole read that has failed may be repeated, or its many ranges could hang in all places. */
  onFailed({ objectId, failure }: Piece): void {
    // A truncated object can be read only by ranges.
    if (failure instanceof MetastoreError && failure.code === 'OUT_OF_RANGE') return
    const demand = this.#demands.get(objectId)
    if (demand !== undefined) demand.isWhole = false
  }

  /** A new object is being read whole for these extents. */
  beginTrial(piece: Piece, parts: readonly Wanted[]): void {
    this.#onTrial.set(piece, new Set(parts.map(({ extent }) => extent.position)))
  }

  /** Whether the extent would have needed a GET, had its piece not been read whole. */
  isSaving(piece: Piece, { position }: ObjectRange): boolean {
    const wanted = this.#onTrial.get(piece)
    if (wanted === undefined || wanted.has(position)) return false
    wanted.add(position)
    return true
  }

  /** The piece has saved the GET of this range. */
  onSaved(piece: Piece, extent: ExtentLocation, range: ObjectRange): void {
    if (this.#note(extent, [range], true).hasEarned) this.#onTrial.delete(piece)
  }

  #note(extent: ExtentLocation, ranges: readonly ObjectRange[], isNew: boolean): Demand {
    const { objectId, objectSizeBytes } = extent
    const none = { ranges: 0, sizeBytes: 0, isWhole: false, hasEarned: false }
    const demand = this.#demands.get(objectId) ?? none
    this.#demands.set(objectId, demand)
    demand.ranges += ranges.length
    demand.sizeBytes += bytesOf(ranges)
    if (!isNew || demand.ranges < 2 || demand.hasEarned) return demand
    const worthBytes = (demand.ranges - 1) * GET_BYTES + WASTE_RATIO * demand.sizeBytes
    demand.hasEarned = worthBytes >= objectSizeBytes
    // An object pays for itself and for one more, so the credit grows while whole reads pay.
    const earnedBytes = demand.hasEarned ? 2 * objectSizeBytes : 0
    const creditBytes = (this.#creditBytes ?? FIRST_CREDIT_BYTES) + earnedBytes
    this.#creditBytes = Math.min(creditBytes, CREDIT_BYTES_MAX)
    return demand
  }
}

function bytesOf(ranges: readonly ObjectRange[]): number {
  return ranges.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}
