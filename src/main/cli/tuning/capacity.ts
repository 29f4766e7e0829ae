/**
 * Estimates how many stateless brokers the members of a trial can serve (docs/run/sizing.md). It
 * uses CPU times, because a thread's busy share includes its waits for the cores that all nodes of
 * a trial share.
 */
import type { CpuTimes } from '../cpu-times.ts'
import { sum } from './latencies.ts'

/** The default `uploadIntervalMs` is 250. */
export const UPLOADS_PER_SECOND = 4
const SECOND_US = 1e6

export interface Capacity {
  /** With so many brokers, the busiest thread of any member would be saturated. */
  brokers: number
  limitedBy: 'main thread' | 'worker'
  /** The cores that the busiest member would use then. */
  memberCores: number
  /** The objects that each of these brokers appends in a second. */
  objectsPerSecond: number
  /** The CPU time of all members' main threads for an object and its share of the other calls. */
  mainUsPerObject: number
}

export interface MemberUse {
  readonly cpu: Pick<CpuTimes, 'all' | 'main' | 'workers'>
  readonly figures: { readonly workersBusy: readonly number[] }
}

/**
 * @param objectsPerUpload 1 with shared objects, and otherwise the number of shards
 * @returns null if no append has ended
 */
export function capacityOf(
  members: readonly MemberUse[],
  appendsPerSecond: number,
  objectsPerUpload: number,
): Capacity | null {
  if (appendsPerSecond === 0) return null
  const mainUs = members.map(({ cpu }) => cpu.main)
  const busiestUs = Math.max(...mainUs, ...members.map(busiestWorkerUs))
  const objectsPerSecond = UPLOADS_PER_SECOND * objectsPerUpload
  return {
    brokers: Math.floor((appendsPerSecond * SECOND_US) / (busiestUs * objectsPerSecond)),
    limitedBy: mainUs.includes(busiestUs) ? 'main thread' : 'worker',
    memberCores: Math.max(...members.map(({ cpu }) => cpu.all)) / busiestUs,
    objectsPerSecond,
    mainUsPerObject: sum(mainUs) / appendsPerSecond,
  }
}

/** Only the sum of the workers' CPU times is known, so it is divided by their busy shares. */
function busiestWorkerUs({ cpu, figures: { workersBusy } }: MemberUse): number {
  return (cpu.workers * Math.max(...workersBusy)) / (sum(workersBusy) || 1)
}
