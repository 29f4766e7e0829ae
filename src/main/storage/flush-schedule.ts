/**
 * Starts the flushes that no caller has asked for:
 *  - of shards whose oldest unflushed row, or whose last flush, is one flush interval old;
 *  - of shards that hold the oldest part of the log when it is too long, or its disk is full.
 *    Another node may lead them.
 */
import { clock } from '../../shared/clock.ts'
import { Loop } from '../base/loop.ts'
import type { DiskLog } from '../log/disk-log.ts'

export interface FlushCandidate {
  /** When the oldest row was written that no manifest covers; undefined when there is none. */
  readonly unflushedSince: number | undefined
  readonly lastFlushAt: number
  /** @throws the error of an attempt; the flush is retried all the same */
  flush(): Promise<void>
}

export interface FlushScheduleOptions {
  /** Undefined for a shard that another node leads. */
  candidateOf: (shard: number) => FlushCandidate | undefined
  /** Asks the node that leads the shard to flush it. */
  flushElsewhere: (shard: number) => Promise<unknown>
  /** Shortens the log of a shard that has no rows to flush. */
  cutManifests: (shard: number) => void
  shards: number
  log: Pick<DiskLog, 'sizeBytes' | 'shorten' | 'isFull' | 'onDiskFull'>
  flushIntervalMs: number
  logBytesMax: number
  onFailure: (error: unknown) => void
}

const LOOK_LEAST_MS = 10
const LOOK_MOST_MS = 1000
/** A flush may be late by an eighth of the flush interval. */
const LOOKS_PER_INTERVAL = 8

export class FlushSchedule {
  readonly #options: FlushScheduleOptions
  readonly #lookMs: number
  readonly #loop: Loop
  /** Shards whose flush has not ended. */
  readonly #underWay = new Set<number>()

  constructor(options: FlushScheduleOptions) {
    this.#options = options
    const wanted = options.flushIntervalMs / LOOKS_PER_INTERVAL
    this.#lookMs = Math.min(LOOK_MOST_MS, Math.max(LOOK_LEAST_MS, wanted))
    const { onFailure } = options
    this.#loop = new Loop({ work: () => this.look(), intervalMs: this.#lookMs, onFailure })
  }

  start(): void {
    this.#loop.start()
    this.#options.log.onDiskFull(() => this.#loop.wake())
  }

  close(): void {
    void this.#loop.close()
  }

  /** Starts the flushes that are due now. */
  look(): void {
    const { candidateOf, shards, log, logBytesMax } = this.#options
    for (let shard = 0; shard < shards; shard++) {
      const candidate = candidateOf(shard)
      if (candidate !== undefined && this.#isDue(candidate)) this.#flush(shard)
    }
    if (log.sizeBytes <= logBytesMax && !log.isFull) return
    for (const shard of log.shorten()) {
      this.#options.cutManifests(shard)
      this.#flush(shard)
    }
  }

  #isDue({ unflushedSince, lastFlushAt }: FlushCandidate): boolean {
    const { flushIntervalMs } = this.#options
    if (unflushedSince === undefined) return false
    // Rows may be older than the last flush, if they were written during it. One look early: the
    // next one would be too late.
    const isOld = clock.monotonicMs() - unflushedSince > flushIntervalMs - this.#lookMs
    return isOld || clock.monotonicMs() - lastFlushAt >= flushIntervalMs
  }

  #flush(shard: number): void {
    if (this.#underWay.has(shard)) return
    this.#underWay.add(shard)
    const { candidateOf, flushElsewhere, onFailure } = this.#options
    const work = candidateOf(shard)?.flush() ?? flushElsewhere(shard)
    work.catch(onFailure).finally(() => this.#underWay.delete(shard))
  }
}
