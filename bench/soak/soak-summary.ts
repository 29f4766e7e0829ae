/** A soak in a few figures, to hold against its targets. */
import { median } from '../harness/statistics.ts'
import type { SoakSample } from './soak-samples.ts'

export interface SoakSummary {
  commitsPerSecond: number
  /** Of the slowest second, over the median. */
  slowestCommits: number
  lookupsPerSecond: number
  slowestLookups: number
  rssMaxMb: number
  /** Medians of the first and the last tenth after the start. */
  rssFirstMb: number
  rssLastMb: number
  /** The last tenth is at most 10 % above the first. */
  isMemoryFlat: boolean
  /** Seconds with less than half the median of commits. */
  slowSeconds: number
}

/** After retention has begun. */
const START_SECONDS = 5
export const FLAT_GROWTH_MAX = 1.1

export function summaryOf(samples: readonly SoakSample[]): SoakSummary {
  const steady = steadyOf(samples)
  const commits = steady.map(({ commitsPerSecond }) => commitsPerSecond)
  const lookups = steady.map(({ lookupsPerSecond }) => lookupsPerSecond)
  const rss = steady.map(({ rssMb }) => rssMb)
  const tenth = Math.max(1, Math.floor(rss.length / 10))
  const [rssFirstMb, rssLastMb] = [median(rss.slice(0, tenth)), median(rss.slice(-tenth))]
  const commitsPerSecond = median(commits)
  return {
    commitsPerSecond,
    slowestCommits: slowestShare(commits),
    lookupsPerSecond: median(lookups),
    slowestLookups: slowestShare(lookups),
    rssMaxMb: Math.max(...rss),
    rssFirstMb,
    rssLastMb,
    isMemoryFlat: rssLastMb <= FLAT_GROWTH_MAX * rssFirstMb,
    slowSeconds: commits.filter(rate => rate < commitsPerSecond / 2).length,
  }
}

export function verdictOf(summary: SoakSummary): string {
  const { isMemoryFlat, rssFirstMb, rssLastMb, slowestCommits, slowSeconds } = summary
  return (
    `Memory is ${isMemoryFlat ? 'flat' : 'not flat'}: ${rssFirstMb.toFixed(0)} MB at first, ` +
    `${rssLastMb.toFixed(0)} MB at the end. The slowest second has ${slowestCommits.toFixed(2)} ` +
    `of the median rate of commits; seconds under half: ${slowSeconds}.`
  )
}

/** It is 0 if most seconds had no call, as in a short soak on a busy machine. */
function slowestShare(rates: number[]): number {
  return Math.min(...rates) / (median(rates) || 1)
}

/** Until logs have reached their length there is nothing to drop, and commits are cheaper. */
function steadyOf(samples: readonly SoakSample[]): readonly SoakSample[] {
  const isShort = samples.length < 4 * START_SECONDS
  const first = samples.findIndex(({ drops }) => drops > 0)
  return isShort || first < 0 ? samples : samples.slice(first + START_SECONDS)
}
