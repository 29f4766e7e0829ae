/**
 * Tells whether clients' transfers take longer than they do without upkeep. As in LEDBAT, the sign
 * of a full link is the added delay, so a far bucket does not count as a slow one.
 */

/** The usual time is the median of so many transfers. */
const SAMPLES = 9
/** A verdict needs so many transfers, so that stragglers decide nothing. */
const VOTES = 3
/** A transfer is late by half its usual time, within these limits. */
const DELAY_MS_MIN = 100
const DELAY_MS_MAX = 500
/**
 * After upkeep, clients are slow until their backlog has drained, which must not become usual. So
 * the usual time at most doubles in this time without upkeep.
 */
const DOUBLING_MS = 30_000

export interface Transfer {
  readonly tookMs: number
  readonly sizeBytes: number
}

export class ClientDelays {
  readonly #samples: Transfer[] = []
  /** As of the last transfer of upkeep. */
  #usual: Transfer | undefined
  #lateCount = 0
  #timelyCount = 0

  /** @param isAlone no transfer of upkeep has run beside it. Others count only for want of such */
  learn(transfer: Transfer, isAlone: boolean): void {
    if (!isAlone && this.#samples.length >= VOTES) return
    if (this.#samples.push(transfer) > SAMPLES) this.#samples.shift()
  }

  /** Call it when upkeep begins after a pause. */
  settle(pauseMs: number): void {
    this.#usual = this.#usualAfter(pauseMs)
  }

  /**
   * @param pauseMs the time since upkeep has last run
   * @returns undefined until enough transfers agree
   */
  judge({ tookMs, sizeBytes }: Transfer, pauseMs: number): 'late' | 'timely' | undefined {
    const usual = this.#usualAfter(pauseMs)
    if (usual === undefined) return undefined
    // Part of the usual time is latency, so this overrates a larger transfer, and never a smaller.
    const expectedMs = usual.tookMs * Math.max(1, sizeBytes / Math.max(1, usual.sizeBytes))
    const delayMs = Math.min(DELAY_MS_MAX, Math.max(DELAY_MS_MIN, expectedMs / 2))
    const isLate = tookMs > expectedMs + delayMs
    if ((isLate ? ++this.#lateCount : ++this.#timelyCount) < VOTES) return undefined
    this.#lateCount = 0
    this.#timelyCount = 0
    return isLate ? 'late' : 'timely'
  }

  #usualAfter(pauseMs: number): Transfer | undefined {
    if (this.#samples.length < VOTES) return undefined
    const recent = { tookMs: this.#medianOf('tookMs'), sizeBytes: this.#medianOf('sizeBytes') }
    const usual = this.#usual
    if (usual === undefined) return recent
    const tookMsMax = Math.max(1, usual.tookMs) * 2 ** (pauseMs / DOUBLING_MS)
    return recent.tookMs <= tookMsMax ? recent : { tookMs: tookMsMax, sizeBytes: usual.sizeBytes }
  }

  #medianOf(field: keyof Transfer): number {
    const sorted = this.#samples.map(one => one[field]).sort((a, b) => a - b)
    return sorted[sorted.length >> 1]
  }
}
