/** The budgets of a fetch: of each partition, and of the call in all its shards. */
import type { ExtentLocation } from '../../api.ts'

/** The limits of a whole call. */
export interface FetchLimits {
  readonly maxBytes: number
  readonly extentsMax: number
}

/** Counts the extents of a result, in the order of its requests. */
export class FetchBudget {
  sizeBytes = 0
  extentCount = 0
  partitionBytes = 0
  partitionExtents = 0

  beginPartition(): void {
    this.partitionBytes = 0
    this.partitionExtents = 0
  }

  /** Whether the partition of the query gets another extent. */
  allowsMore({ maxBytes, call }: { maxBytes: number; call: FetchLimits }): boolean {
    if (this.extentCount >= call.extentsMax) return false
    if (this.extentCount === 0) return true
    return this.partitionBytes < maxBytes && this.sizeBytes < call.maxBytes
  }

  /** How many more bytes the partition of the query gets. */
  bytesLeft({ maxBytes, call }: { maxBytes: number; call: FetchLimits }): number {
    return Math.max(0, Math.min(maxBytes - this.partitionBytes, call.maxBytes - this.sizeBytes))
  }

  spend({ sizeBytes }: ExtentLocation): void {
    this.add(sizeBytes, 1)
  }

  add(sizeBytes: number, extentCount: number): void {
    this.sizeBytes += sizeBytes
    this.extentCount += extentCount
    this.partitionBytes += sizeBytes
    this.partitionExtents += extentCount
  }

  /** Takes back the extents of the present partition. */
  refund(): void {
    this.add(-this.partitionBytes, -this.partitionExtents)
  }
}

/** A call whose plans are all shorter has little to save, and allocates no counts. */
const SHARED_EXTENTS_MIN = 4

/**
 * The extents that the shards of a call have planned so far, by request. Each shard counts those of
 * the earlier requests, so that it stops where the result will end.
 *
 * A plan that was counted may be dropped later, for example if its leader is not confirmed. Other
 * plans are then too short, and the caller reads them again (api/fetch.ts).
 */
export class SharedBudget {
  /** The shards of the call, and how many of them are done. */
  shardCount = 0
  doneCount = 0
  readonly #requestCount: number
  /** Bytes and extents, in turn. */
  #planned: number[] | undefined = undefined
  #hasEnded = false

  constructor(requestCount: number) {
    this.#requestCount = requestCount
  }

  /** Notes the present partition of the budget. */
  note(request: number, { partitionBytes, partitionExtents }: FetchBudget): void {
    if (this.#planned === undefined) {
      if (partitionExtents < SHARED_EXTENTS_MIN || this.#hasEnded) return
      this.#planned = new Array<number>(2 * this.#requestCount).fill(0)
    }
    this.#planned[2 * request] = partitionBytes
    this.#planned[2 * request + 1] = partitionExtents
  }

  /** Spends the plans of the requests [from, to). */
  addTo(budget: FetchBudget, from: number, to: number): void {
    const planned = this.#planned
    if (planned === undefined) return
    for (let i = from; i < to; i++) budget.add(planned[2 * i], planned[2 * i + 1])
  }

  /** From now on, each shard has the whole budget. */
  end(): void {
    this.#hasEnded = true
    this.#planned = undefined
  }
}
