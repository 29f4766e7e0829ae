/**
 * The cases of the benchmark, and the bounds that their figures are held against.
 *
 * - failover, empty-cache: the first 20 commits of a follower that takes over, or of a node that
 *   opens with an empty cache.
 * - lookup, batch, scan: lookups all over the store; 50 in one call against single calls side by
 *   side; a whole partition backward against forward.
 * - beside: the p99 of warm commits and of shipTail(), alone and beside upkeep and cold lookups.
 * - memory: the peak of the process under 1000 cold lookups.
 * - collection, upkeep: the second pass after the same changes, on the store and on a tenth of it.
 */
import { emptyCache, failover } from './leader-cases.ts'
import { batch, lookup, memory, scan } from './read-cases.ts'
import type { Figures, Scene } from './scene.ts'
import { beside, collection, upkeep } from './upkeep-cases.ts'

export const CASES = {
  failover,
  'empty-cache': emptyCache,
  lookup,
  batch,
  scan,
  beside,
  memory,
  collection,
  upkeep,
} satisfies Record<string, (scene: Scene) => Promise<Figures>>

export type CaseName = keyof typeof CASES

export interface Target {
  readonly name: string
  readonly of: CaseName
  /** The greatest values that are acceptable, and that are good. */
  readonly must: number
  readonly aim?: number
  /** The name of a figure, or those of two whose ratio counts. */
  readonly figure: string | readonly [string, string]
  /** The value is the figure over that of a store a tenth the size. */
  readonly isGrowth?: boolean
}

const GROWTH = { must: 1.5, aim: 1.1, isGrowth: true }

// biome-ignore format: a table
export const TARGETS: readonly Target[] = [
  { of: 'failover', name: 'round trips of the first commits', figure: 'roundTrips', must: 2, aim: 0 },
  { of: 'empty-cache', name: 'round trips of the first commits', figure: 'roundTrips', must: 20, aim: 8 },
  { of: 'lookup', name: 'gets', figure: 'gets', must: 2.5, aim: 1.2 },
  { of: 'lookup', name: 'kB', figure: 'kB', must: 200, aim: 50 },
  { of: 'batch', name: 'round trips', figure: 'roundTrips', must: 8, aim: 3 },
  { of: 'batch', name: 'bytes against single calls', figure: ['MB', 'singleMB'], must: 1.2, aim: 1 },
  { of: 'scan', name: 'gets backward against forward', figure: ['backwardGets', 'forwardGets'], must: 1.5, aim: 1.1 },
  { of: 'scan', name: 'bytes backward against forward', figure: ['backwardMB', 'forwardMB'], must: 1.5, aim: 1.1 },
  { of: 'beside', name: 'p99 of commits against alone', figure: ['commitBesideMs', 'commitAloneMs'], must: 3, aim: 1.3 },
  { of: 'beside', name: 'p99 of shipTail() against alone', figure: ['tailBesideMs', 'tailAloneMs'], must: 3, aim: 1.3 },
  { of: 'memory', name: 'peak against the formula', figure: ['peakMB', 'limitMB'], must: 1 },
  { of: 'collection', name: 'requests against a tenth', figure: 'requests', ...GROWTH },
  { of: 'collection', name: 'blocks of rows against a tenth', figure: 'blocks', ...GROWTH },
  { of: 'upkeep', name: 'requests against a tenth', figure: 'requests', ...GROWTH },
  { of: 'upkeep', name: 'blocks of rows against a tenth', figure: 'blocks', ...GROWTH },
]

export type Verdict = 'meets the aim' | 'meets the must' | 'MISSES'

/** @param full the figures of the case; undefined, as `tenth`, if it gave none in time */
export function judge(
  target: Target,
  full: Figures | undefined,
  tenth: Figures | undefined,
): { value: number | null; verdict: Verdict } {
  const { figure, isGrowth, must, aim = -1 } = target
  const read = (figures: Figures | undefined): number => {
    if (figures === undefined) return Number.NaN
    return typeof figure === 'string'
      ? figures[figure]
      : ratio(figures[figure[0]], figures[figure[1]])
  }
  const value = isGrowth ? ratio(read(full), read(tenth)) : read(full)
  if (Number.isNaN(value)) return { value: null, verdict: 'MISSES' }
  if (value > must) return { value, verdict: 'MISSES' }
  return { value, verdict: value <= aim ? 'meets the aim' : 'meets the must' }
}

/** Nothing is as much as nothing. */
function ratio(a: number, b: number): number {
  return a === b ? 1 : a / b
}
