/** Whole nodes of related clusters with shared objects, on the machines of the chains of faults. */
import { Dice } from '../../support/dice.ts'
import { type ChainSettings, drawSettings } from '../chains/settings.ts'
import { Site } from '../chains/site.ts'
import { reproduced } from '../core/failure.ts'
import { Family } from './family.ts'
import { Nemesis } from './nemesis.ts'
import { Story } from './story.ts'

/** Counts of one run, which show what its seed has covered. */
export type SharingOutcome = Record<
  keyof (Family['counts'] & Nemesis['counts'] & Story['counts'] & Story['slips']['counts']),
  number
>

/** @throws SimulationFailure */
export function simulateSharing(seed: number, hasSlips = false): Promise<SharingOutcome> {
  return reproduced(seed, keepsTranscript => {
    const dice = new Dice(seed)
    const settings: ChainSettings = {
      ...drawSettings(dice),
      nodes: dice.pick([1, 1, 3]),
      shards: dice.whole(2, 3),
      pageBytes: 4096,
      memtableBytesMax: 262_144,
      hasOrderedIds: true,
    }
    const site = new Site(seed, dice, settings, keepsTranscript)
    const run = async (): Promise<SharingOutcome> => {
      const [family, nemesis] = [new Family(site, hasSlips), new Nemesis(site)]
      const story = new Story(site, family, nemesis)
      await site.run(() => nemesis.during(() => story.play(hasSlips)))
      return { ...story.counts, ...story.slips.counts, ...family.counts, ...nemesis.counts }
    }
    return { run, transcript: site.transcript }
  })
}
