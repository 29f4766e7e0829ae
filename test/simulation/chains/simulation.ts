/**
 * Whole nodes under chains of faults, decided by a seed: an interrupted creation, a few episodes
 * (episodes.ts), and then the checks of promises.ts.
 */
import { Dice } from '../../support/dice.ts'
import { reproduced } from '../core/failure.ts'
import { creation, EPISODES, type EpisodeName } from './episodes.ts'
import {
  clusterIdOf,
  expectAcknowledged,
  expectInBucket,
  expectProgress,
  passRpo,
} from './promises.ts'
import { type ChainSettings, drawSettings } from './settings.ts'
import { Site } from './site.ts'

const DRAWN: readonly EpisodeName[] = [
  ...(['restarts', 'failedSync', 'fullDisks', 'fullDisks', 'fullDisks'] as const),
  ...(['failedSync', 'closedRuns', 'killedRuns', 'join', 'restore'] as const),
]

/** Counts of one run, which show what its seed has covered. */
export type ChainOutcome = Readonly<
  Record<
    | EpisodeName
    | 'writes'
    | 'appended'
    | 'duplicates'
    | 'faults'
    | 'inStarts'
    | 'whileFull'
    | 'timeMs',
    number
  >
>

/** Replaces parts of what the seed would draw. */
export interface Scenario extends Partial<ChainSettings> {
  readonly episodes?: readonly EpisodeName[]
}

/** @throws SimulationFailure */
export function simulateChains(seed: number, scenario: Scenario = {}): Promise<ChainOutcome> {
  return reproduced(seed, keepsTranscript => {
    const dice = new Dice(seed)
    const drawn = { ...drawSettings(dice), episodes: [dice.pick(DRAWN), dice.pick(DRAWN)] }
    const { episodes, ...settings } = { ...drawn, ...scenario }
    settings.isSolo &&= settings.nodes === 1
    settings.busyShards = Math.min(settings.busyShards, settings.shards)
    const site = new Site(seed, dice, settings, keepsTranscript)
    site.trace(() => JSON.stringify({ episodes, ...settings }))
    const run = async (): Promise<ChainOutcome> => {
      await site.run(() => play(site, episodes))
      return outcomeOf(site, episodes)
    }
    return { run, transcript: site.transcript }
  })
}

async function play(site: Site, episodes: readonly EpisodeName[]): Promise<void> {
  await creation(site)
  for (const name of episodes) {
    site.trace(() => `-- ${name}`)
    await EPISODES[name](site)
  }
  site.trace(() => '-- after the last fault')
  await expectProgress(site)
  await passRpo(site)
  await expectInBucket(site, clusterIdOf(site), site.queue.nowMs)
  for (const machine of site.members) await expectAcknowledged(site, machine)
}

function outcomeOf(
  { machines, ledger, queue }: Site,
  episodes: readonly EpisodeName[],
): ChainOutcome {
  const counts = Object.keys(EPISODES).map(name => [
    name,
    episodes.filter(played => played === name).length,
  ])
  const sum = (name: 'faults' | 'inStarts' | 'whileFull'): number =>
    machines.reduce((total, { struck }) => total + struck[name], 0)
  return {
    ...Object.fromEntries(counts),
    ...{ faults: sum('faults'), inStarts: sum('inStarts'), whileFull: sum('whileFull') },
    appended: ledger.producers?.counts.acknowledged ?? 0,
    duplicates: ledger.producers?.counts.duplicates ?? 0,
    ...{ writes: ledger.acknowledged, timeMs: Math.round(queue.nowMs) },
  }
}
