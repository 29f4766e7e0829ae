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
