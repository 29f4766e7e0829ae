/** Turns the growing totals of topics into rates. */

/** Rates are averages over at least this time, once there is a total that is so old. */
const WINDOW_MS = 10_000
/** An average since an older total would say little about the present. */
const AGE_MS_MAX = 180_000

/** Totals, or their growth per second. */
export interface Traffic {
  /** Written to all brokers. */
  readonly recordsIn: number
  /** Through this broker. */
  readonly bytesIn: number
  readonly bytesOut: number
}

export const NO_TRAFFIC: Traffic = { recordsIn: 0, bytesIn: 0, bytesOut: 0 }

/** The traffic of every topic that exists, or null if it could not be read. */
type Totals = ReadonlyMap<string, Traffic | null>

export class Rates {
  /** The oldest comes first. */
  #samples: { atMs: number; totals: Totals }[] = []

  /** @returns the rates of the topics that have an earlier total, or did not exist then */
  add(atMs: number, totals: Totals): ReadonlyMap<string, Traffic> {
    const samples = this.#samples.filter(sample => atMs - sample.atMs <= AGE_MS_MAX)
    while (samples.length > 1 && atMs - samples[1].atMs >= WINDOW_MS) samples.shift()
    const rates = new Map<string, Traffic>()
    for (const [topicId, now] of totals) {
      const base = samples.find(sample => sample.totals.get(topicId) !== null)
      if (base === undefined || now === null) continue
      const before = base.totals.get(topicId) ?? NO_TRAFFIC
      // The ends that a former leader knew may be ahead of those in its replica.
      const rate = (field: keyof Traffic): number =>
        (1000 * Math.max(0, now[field] - before[field])) / (atMs - base.atMs)
      rates.set(topicId, {
        recordsIn: rate('recordsIn'),
        bytesIn: rate('bytesIn'),
        bytesOut: rate('bytesOut'),
      })
    }
    this.#samples = [...samples, { atMs, totals }]
    return rates
  }
}
