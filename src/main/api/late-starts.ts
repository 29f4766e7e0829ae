/**
 * Lets a fetch wait first and read afterwards, if its reads need other nodes and would probably
 * find nothing. Consumers that come back one by one then share requests and confirmations.
 *
 * Invariants
 *  1. The reads only begin later, and keep their consistency. A wrong guess or a lost change
 *     costs at most DELAY_MS, and never changes what a result must have.
 *  2. The reads begin at the first change of a log, after DELAY_MS, or at close(), which waits for
 *     that. An attached thread starts nothing late, because its owner's close() would not wait.
 */
import { clock, type Timer } from '../../shared/clock.ts'
import type { OpenWaits } from '../base/open-waits.ts'
import type { SteppedCalls } from '../base/stepped-calls.ts'
import type { LogWatcher } from '../shard/watch-index.ts'
import type { Fetch, FetchPart, FetchTerms } from './fetch.ts'
import { mayGather } from './fetch-reader.ts'
import { sequenceAtEnds } from './log-tails.ts'

/**
 * A longer delay would save more reads. But until its first read, a fetch has no linearizable
 * result to return if its leaders fail.
 */
export const DELAY_MS = 100
/** Beyond so many partitions, further fetches begin at once. */
const PARTITIONS_MAX = 100_000

interface LateEngine {
  readonly waits: OpenWaits
  readonly steps: SteppedCalls
}

export class LateStarts {
  readonly #engine: LateEngine
  /** Each starts one fetch, or rejects it with the store's failure. */
  readonly #starts = new Set<(failure?: unknown) => void>()
  #partitionCount = 0
  /** All delays end together. */
  #timer: Timer | undefined

  constructor(engine: LateEngine) {
    this.#engine = engine
  }

  /** @returns resolves when the reads are due; undefined if they are due now */
  delay(fetch: Fetch, waitMs: number, terms: FetchTerms): Promise<void> | undefined {
    const { parts, minBytes, requestCount } = fetch
    if (waitMs < 2 * DELAY_MS || minBytes === 0) return undefined
    if (parts.every(({ shard }) => shard.isCurrent(terms.consistency))) return undefined
    if (!mayGather(parts[0].queries[0], terms.limits)) return undefined
    if (this.#partitionCount + requestCount > PARTITIONS_MAX) return undefined
    const sequences: number[] = []
    for (const { shard, queries } of parts) {
      const sequence = shard.hasReplica()
        ? shard.local.here.sequenceAtEnds(queries)
        : sequenceAtEnds(queries)
      if (sequence === undefined) return undefined
      sequences.push(sequence)
    }
    return this.#engine.steps.run(() => this.#awaitChange(fetch, sequences, terms))
  }

  /** @param sequences by part: when its logs ended at the offsets of its queries */
  async #awaitChange(
    { parts, requestCount: partitionCount }: Fetch,
    sequences: readonly number[],
    { limits }: FetchTerms,
  ): Promise<void> {
    const watchers: LogWatcher[] = []
    const failure = await new Promise(resolve => {
      const start = (failure?: unknown): void => {
        if (!this.#remove(start, partitionCount)) return
        this.#engine.waits.wake({ partitionCount, resume: () => resolve(failure), end: resolve })
      }
      this.#add(start, partitionCount)
      limits?.whenEnded(start)
      for (let i = 0; i < parts.length && this.#starts.has(start); i++) {
        watchers.push(watch(parts[i], sequences[i], start))
      }
    })
    for (const [i, watcher] of watchers.entries()) parts[i].shard.unwatchLogs(watcher)
    if (failure !== undefined) throw failure
    limits?.expectGoing()
  }

  #add(start: () => void, partitionCount: number): void {
    this.#partitionCount += partitionCount
    if (this.#starts.add(start).size > 1) return
    this.#timer = clock.setTimeout(() => this.#startAll(), DELAY_MS)
    this.#engine.waits.onEnd.add(this.#startAll)
  }

  /** @returns false if the fetch was started before */
  #remove(start: () => void, partitionCount: number): boolean {
    if (!this.#starts.delete(start)) return false
    this.#partitionCount -= partitionCount
    if (this.#starts.size === 0) {
      clock.clear(this.#timer)
      this.#engine.waits.onEnd.delete(this.#startAll)
    }
    return true
  }

  readonly #startAll = (failure?: unknown): void => {
    for (const start of this.#starts) start(failure)
  }
}

/** Calls `onChange` for each change after the sequence, and at once if one is known. */
function watch({ shard, queries }: FetchPart, sequence: number, onChange: () => void): LogWatcher {
  const watcher: LogWatcher = {
    partitions: queries.map(({ place }) => place.tp),
    entries: undefined,
    changed(change) {
      if (change.sequence > sequence) onChange()
    },
  }
  shard.watchLogs(watcher)
  return watcher
}
