/** The named scenarios, each with the bounds that its figures must keep. */
import type { Figures, Scenario } from './scenario.ts'

type Limits = Readonly<Figures>

export interface Case {
  readonly scenario: Partial<Scenario>
  readonly least?: Limits
  readonly most?: Limits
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
  ...{ linkMBs: 2, producers: 0, shards: 1, cacheMiB: 32, replays: 6 },
  ...{ warmS: 3, loadS: 70 },
}
const HEALTHY: Partial<Scenario> = { queued: 64, offerMBs: 0.5 }
const FAR: Partial<Scenario> = { ...HEALTHY, putMs: 800, getMs: 400 }
const UNREFUSED: Limits = { refused: 0, timeouts: 0 }

export const CASES: Readonly<Record<string, Case>> = {
  'thin-link': { scenario: THIN, ...SHEDS },
  'thin-link-plain': { scenario: { ...THIN, idempotent: false }, ...SHEDS },
  'thin-link-librdkafka': {
    scenario: {
      ...THIN,
      client: 'librdkafka',
      producers: 160,
      width: 2,
      batchBytes: 50_000,
      queued: 4,
    },
    ...SHEDS,
  },
  'slow-down': {
    scenario: { requestsPerS: 3.8, producers: 40, width: 2, offerMBs: 1 },
    least: { ackedMBs: 0.75 },
    most: { timeouts: 0, requestsPerS: 8 },
  },
  'slow-puts': {
    scenario: {
      ...HEALTHY,
      putMs: 3000,
      shards: 8,
      sharedObjects: false,
      producers: 20,
      width: 8,
      batchBytes: 100,
      offerMBs: 0.008,
      warmS: 0,
    },
    most: { ...UNREFUSED, maxMs: 15_000 },
  },
  close: {
    scenario: {
      linkMBs: 0.5,
      producers: 8,
      width: 5,
      batchBytes: 50_000,
      offerMBs: 0,
      burst: 5,
      warmS: 0,
      loadS: 1,
      closes: true,
    },
    most: { dropped: 0, closeMs: 30_000 },
  },
  pauses: { scenario: { ...REPLAYS, pauseMs: 5000 }, most: { pausedStallMs: 45_000 } },
  'round-behind-replays': {
    scenario: { ...REPLAYS, crumbs: 50 },
    most: { roundMs: 30_000, roundErrors: 0 },
  },
  'round-beside-producers': {
    scenario: {
      ...HEALTHY,
      queued: 8,
      linkMBs: 0.5,
      offerMBs: 0.4,
      loadS: 60,
      crumbs: 30,
      crumbWidth: 192,
      crumbBytes: 2600,
    },
    least: { ackedMBs: 0.325 },
    most: { timeouts: 0, roundErrors: 0 },
  },
  far: { scenario: FAR, most: UNREFUSED },
  'far-round': {
    scenario: { ...FAR, warmS: 5, loadS: 30, crumbs: 30, crumbWidth: 192, crumbBytes: 2600 },
    most: UNREFUSED,
  },
  stragglers: { scenario: { ...HEALTHY, slowEvery: 40 }, most: UNREFUSED },
  burst: {
    scenario: {
      slowEvery: 1e9,
      producers: 32,
      batchBytes: 100_000,
      offerMBs: 0.2,
      warmS: 6,
      loadS: 5,
      burst: 3,
    },
    most: UNREFUSED,
  },
}

/** The figures that are beyond their bounds, in words. */
export function breachesOf(figures: Figures, { least = {}, most = {} }: Case): string[] {
  const beyond = (limits: Limits, word: string, holds: (a: number, b: number) => boolean) =>
    Object.entries(limits).flatMap(([name, limit]) => {
      const value = figures[name as keyof Figures] ?? Number.NaN
      return holds(value, limit)
        ? []
        : [`${name} is ${shown(value)}, not at ${word} ${shown(limit)}`]
    })
  return [...beyond(least, 'least', (a, b) => a >= b), ...beyond(most, 'most', (a, b) => a <= b)]
}

export function shown(value: number): number {
  return Number(value.toFixed(value < 100 ? 2 : 0))
}
