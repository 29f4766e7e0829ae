/**
 * The workloads of the suite `cold`, and their targets.
 *
 * - failover, empty-cache: the first 20 commits of a follower that takes over, or of a node that
 *   opens with an empty cache.
 * - lookup, batch, scan: lookups all over the store; 50 in one call against single calls side by
 *   side; a whole partition backward against forward.
 * - beside: the p99 of warm commits and of shipTail(), alone and beside upkeep and cold lookups.
 * - memory: the peak of the process under 1000 cold lookups.
 * - collection, upkeep: the second pass after the same changes, on the store and on a tenth of it.
 */
import { atMost, BASELINE, type Target } from '../harness/targets.ts'
import { emptyCache, failover } from './leader-cases.ts'
import { batch, lookup, memory, scan } from './read-cases.ts'
import type { Figures, Scene } from './scene.ts'
import { beside, collection, upkeep } from './upkeep-cases.ts'

type Workload = [title: string, run: (scene: Scene) => Promise<Figures>, ...targets: Target[]]

/** The baseline is a store of a tenth the size. */
const GROWTH = ['requests', 'blocks'].map(name => ({ ...atMost(name, 1.5, 1.1), beside: BASELINE }))

export const CASES: Readonly<Record<string, Workload>> = {
  failover: ['The first commits of a new leader', failover, atMost('roundTrips', 2, 0)],
  'empty-cache': ['The first commits with an empty cache', emptyCache, atMost('roundTrips', 20, 8)],
  lookup: ['A lookup of any offset', lookup, atMost('gets', 2.5, 1.2), atMost('kB', 200, 50)],
  batch: [
    '50 lookups in one call',
    batch,
    atMost('roundTrips', 8, 3),
    atMost('bytesRatio', 1.2, 1),
  ],
  scan: [
    'A scan backward against one forward',
    scan,
    atMost('getsRatio', 1.5, 1.1),
    atMost('bytesRatio', 1.5, 1.1),
  ],
  beside: [
    'The p99 of commits beside upkeep and cold lookups',
    beside,
    atMost('commitRatio', 3, 1.3),
    atMost('tailRatio', 3, 1.3),
  ],
  memory: ['Peak memory under 1000 cold lookups', memory, atMost('shareOfLimit', 1)],
  collection: ['A garbage collection', collection, ...GROWTH],
  upkeep: ["A pass of a broker's upkeep", upkeep, ...GROWTH],
}
