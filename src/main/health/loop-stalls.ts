/**
 * Notices by a late tick that this node's event loop did not run. A percentile of the loop's delay
 * misses that, because a stall of any length is one sample.
 */
import { clock } from '../../shared/clock.ts'
import type { Logger } from '../base/logger.ts'
import { durationText } from '../base/units.ts'

/** A stall lasts at least this share of the election timeout. A longer one may cost an election. */
const STALL_SHARE = 0.5
const WARNING_INTERVAL_MS = 10_000

export class LoopStalls {
  count = 0
  totalMs = 0
  readonly #stallMsMin: number
  readonly #tickMs: number
  readonly #logger: Logger
  #tickedAtMs: number | undefined
  #warnedAtMs = Number.NEGATIVE_INFINITY
  /** The stalls since the last warning, and the length of the longest. */
  #unreported = { stalls: 0, stallMs: 0 }

  constructor(electionTimeoutMs: number, tickMs: number, logger: Logger) {
    this.#stallMsMin = STALL_SHARE * electionTimeoutMs
    this.#tickMs = tickMs
    this.#logger = logger
  }

  tick(): void {
    const nowMs = clock.monotonicMs()
    const lateMs = Math.round(nowMs - (this.#tickedAtMs ?? nowMs) - this.#tickMs)
    this.#tickedAtMs = nowMs
    const unreported = this.#unreported
    if (lateMs >= this.#stallMsMin) {
      this.count++
      this.totalMs += lateMs
      unreported.stalls++
      unreported.stallMs = Math.max(unreported.stallMs, lateMs)
    }
    if (unreported.stalls === 0 || nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return
    this.#warnedAtMs = nowMs
    this.#unreported = { stalls: 0, stallMs: 0 }
    this.#logger.warn(
      unreported,
      `the event loop of this node was blocked for ${durationText(unreported.stallMs)}, so other ` +
        'nodes may take over its shards: look for synchronous work, or a paused process',
    )
  }
}
