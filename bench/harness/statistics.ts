/** The statistics of all benchmarks. */

export function sum(values: readonly number[]): number {
  return values.reduce((all, value) => all + value, 0)
}

/** An even number of values gives the mean of the two in the middle. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2
}

/** The least of the values that `share` (0 to 1) of them do not exceed. */
export function percentile(values: readonly number[], share: number): number {
  return Float64Array.from(values).sort()[Math.max(1, Math.ceil(share * values.length)) - 1]
}

/** A median, and where that of endlessly many such values lies, with 95 % confidence. */
export interface Estimate {
  median: number
  /** Absent with fewer than six values: their whole range has less confidence. */
  interval?: [least: number, most: number]
}

/**
 * The interval of the sign test, which assumes no distribution, and which a few disturbed rounds do
 * not widen: it leaves out as many values at each end as the confidence allows.
 */
export function estimateOf(values: readonly number[]): Estimate {
  const sorted = values.toSorted((a, b) => a - b)
  const { length } = sorted
  // Each value is below the true median as often as a coin shows heads.
  let leftOut = -1
  let logChance = -length * Math.LN2
  for (let tail = Math.exp(logChance); tail <= 0.025; tail += Math.exp(logChance)) {
    leftOut++
    logChance += Math.log((length - leftOut) / (leftOut + 1))
  }
  if (leftOut < 0) return { median: median(values) }
  return { median: median(values), interval: [sorted[leftOut], sorted[length - 1 - leftOut]] }
}

/** Nothing is as much as nothing. */
export function ratioOf(value: number, other: number): number {
  return value === other ? 1 : value / other
}

/** How many milliseconds the work takes. */
export async function msOf(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now()
  await work()
  return performance.now() - startedAt
}
