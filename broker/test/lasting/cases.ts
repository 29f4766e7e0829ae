/** The named scenarios, each with the bounds that its figures must keep. */
import type { BrokerKind } from './brokers.ts'
import type { Figures, Scenario } from './scenario.ts'

type Limits = Readonly<Figures>

export interface Case {
  readonly scenario: Partial<Scenario>
  readonly least?: Limits
  readonly most?: Limits
}

interface NamedCase extends Case {
  /** These replace single fields for Waymark's broker, and for all that write without leaders. */
  readonly own?: Partial<Case>
  readonly log?: Partial<Case>
}

/** The producers have 25 MB in flight, which take the link 50 s. */
const THIN: Partial<Scenario> = {
  ...{ linkMBs: 0.5, producers: 20, width: 8, batchBytes: 31_250 },
  ...{ offerMBs: 1, warmS: 60, loadS: 60, calmMBs: 0.2, calmS: 60 },
}
const SHEDS: Omit<Case, 'scenario'> = {
  least: { ackedMBs: 0.35, fairness: 0.3, calmAckedMBs: 0.18 },
  most: { timeouts: 0, stallMs: 60_000, drainMs: 100_000 },
}
const REPLAYS: Partial<Scenario> = {
  ...{ linkMBs: 2, producers: 0, shards: 1, cacheMiB: 32, replays: 6, warmS: 3, loadS: 70 },
}
const HEALTHY: Partial<Scenario> = { queued: 64, offerMBs: 0.5 }
const FAR: Partial<Scenario> = { ...HEALTHY, putMs: 800, getMs: 400 }
const CRUMBS: Partial<Scenario> = { crumbs: 30, crumbWidth: 192, crumbBytes: 2600 }
/** With five requests in flight, a producer needs larger batches when it also waits for tails. */
const FAR_TAILS: Partial<Scenario> = { batchBytes: 25_000 }
const THROTTLED: Partial<Scenario> = { producers: 40, width: 2, offerMBs: 1 }
const UNREFUSED: Limits = { refused: 0, timeouts: 0 }

const CASES = {
  'thin-link': { scenario: THIN, ...SHEDS },
  'thin-link-plain': {
    scenario: { ...THIN, idempotent: false },
    ...SHEDS,
    most: { ...SHEDS.most, duplicates: 0, overtakers: 0 },
  },
  // Ten times the link's rate come from the first moment on, before any upload has ended.
  flood: {
    scenario: { ...THIN, idempotent: false, offerMBs: 5, warmS: 0, loadS: 40, calmS: 0 },
    least: { ackedMBs: 0.35 },
    most: { timeouts: 0, duplicates: 0, overtakers: 0 },
  },
  'thin-link-librdkafka': {
    scenario: {
      ...{ ...THIN, client: 'librdkafka', producers: 160, width: 2 },
      ...{ batchBytes: 50_000, queued: 4 },
    },
    ...SHEDS,
    // The link takes 32 s for one batch of each partition.
    most: { ...SHEDS.most, stallMs: 96_000 },
  },
  // The bucket allows two thirds of the requests that the broker would make.
  'slow-down': {
    scenario: { ...THROTTLED, requestsPerS: 21 },
    least: { ackedMBs: 0.9 },
    most: { timeouts: 0, requestsPerS: 32 },
    own: { scenario: { requestsPerS: 9 }, least: { ackedMBs: 0.6 }, most: { requestsPerS: 18 } },
  },
  // The bucket allows an eighth of them, and the tails must not starve.
  'slow-tails': {
    scenario: { ...THROTTLED, requestsPerS: 3.8 },
    least: { ackedMBs: 0.28, fairness: 0.5 },
    most: { timeouts: 0, maxMs: 30_000 },
  },
  // The tails of four shards take most requests, and the clients have only 0.6 MB in flight.
  'many-tails': {
    scenario: {
      ...{ ...THROTTLED, requestsPerS: 7, shards: 4, offerMBs: 0.4 },
      ...{ client: 'librdkafka', width: 8, batchBytes: 3000 },
    },
    least: { ackedMBs: 0.18 },
    most: { timeouts: 0 },
  },
  'slow-down-without-tails': {
    scenario: { ...THROTTLED, requestsPerS: 3.8, awaitTail: false },
    least: { ackedMBs: 0.75 },
    most: { timeouts: 0, requestsPerS: 8 },
  },
  // The traffic is light, but an object for each shard and interval would be too many.
  'slow-puts': {
    scenario: {
      ...{ ...HEALTHY, putMs: 3000, shards: 8, sharedObjects: false },
      ...{ producers: 20, width: 8, batchBytes: 100, offerMBs: 0.008, warmS: 0 },
    },
    most: { ...UNREFUSED, maxMs: 15_000 },
  },
  // An import of 10 MB, which take the link 20 s.
  close: {
    scenario: {
      ...{ linkMBs: 0.5, producers: 8, width: 5, batchBytes: 50_000, burst: 5 },
      ...{ offerMBs: 0, warmS: 0, loadS: 1, closes: true },
    },
    most: { dropped: 0, closeMs: 30_000 },
  },
  pauses: {
    scenario: { ...REPLAYS, pauseMs: 5000 },
    least: { replayMBs: 1.4 },
    most: { pausedStallMs: 45_000, replayStallMs: 45_000 },
    // Its extents are larger, so a fetch of ten partitions would read a replay's whole backlog.
    own: {
      scenario: { replayWidth: 4, backlog: 12 },
      ...{ least: { replayMBs: 1.2 }, most: { replayStallMs: 60_000 } },
    },
  },
  'round-behind-replays': {
    scenario: { ...REPLAYS, crumbs: 50, loadS: 40 },
    most: { mergeMs: 30_000, roundErrors: 0 },
  },
  'round-beside-producers': {
    scenario: { ...CRUMBS, linkMBs: 0.5, offerMBs: 0.4, loadS: 60 },
    least: { ackedMBs: 0.325, upMBs: 0.425 },
    most: { timeouts: 0, roundErrors: 0 },
  },
  // Healthy loads. A batch of the far bucket waits for one interval and one PUT.
  far: {
    scenario: FAR,
    most: { ...UNREFUSED, p50Ms: 1000, maxMs: 1100 },
    // Its batch then waits for the tail in flight, and for its own. Each takes a read and a PUT.
    log: { scenario: FAR_TAILS, most: { p50Ms: 3000, maxMs: 3500 } },
  },
  'far-without-tails': {
    scenario: { ...FAR, awaitTail: false },
    most: { ...UNREFUSED, p50Ms: 1000, maxMs: 1100 },
  },
  // A broker whose link has proven nothing yet loses the time of one PUT.
  'far-start': {
    scenario: { ...FAR, producers: 40, batchBytes: 25_000, offerMBs: 10, warmS: 0, loadS: 4 },
    most: { ...UNREFUSED, p50Ms: 1100, maxMs: 2000 },
    log: { most: { p50Ms: 3100, maxMs: 4400 } },
  },
  // The load needs eight uploads at a time. A large object would take its connection too long.
  'slow-connections': {
    scenario: {
      ...HEALTHY,
      streamMBs: 0.25,
      producers: 16,
      batchBytes: 50_000,
      offerMBs: 2,
      warmS: 40,
      loadS: 20,
    },
    least: { ackedMBs: 1.8 },
    most: UNREFUSED,
  },
  'far-round': {
    scenario: { ...FAR, ...CRUMBS, warmS: 5, loadS: 30 },
    most: { ...UNREFUSED, maxMs: 1100, roundMs: 7500, roundErrors: 0 },
    own: { most: { roundMs: 39_000 } },
    log: { scenario: FAR_TAILS, most: { maxMs: 4400 } },
  },
  stragglers: {
    scenario: { ...HEALTHY, slowEvery: 40 },
    most: { ...UNREFUSED, p50Ms: 410, p90Ms: 2300, maxMs: 3500 },
    // Each of its shards uploads objects of its own, so more of them are slow.
    own: { most: { p50Ms: 1450, p90Ms: 3300 } },
  },
  // After one slow upload, 38 MB come at once.
  burst: {
    scenario: {
      ...{ slowEvery: 1e9, producers: 32, batchBytes: 100_000, burst: 3 },
      ...{ offerMBs: 0.2, warmS: 6, loadS: 5 },
    },
    most: { ...UNREFUSED, maxMs: 450 },
  },
} satisfies Record<string, NamedCase>

export type CaseName = keyof typeof CASES
export const CASE_NAMES = Object.keys(CASES) as CaseName[]

export function caseOf(name: CaseName, broker: BrokerKind): Case {
  const named: NamedCase = CASES[name]
  const changed = named[broker === 'own' ? 'own' : 'log']
  return {
    scenario: { ...named.scenario, ...changed?.scenario, broker },
    least: { ...named.least, ...changed?.least },
    most: { ...named.most, ...changed?.most },
  }
}
