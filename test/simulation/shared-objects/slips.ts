/** An operator's slips with dumps. No acknowledged write may go without a warning. */
import assert from 'node:assert/strict'
import type { MetastoreError } from '../../../src/codec/errors.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import { checkRetirement } from '../../../src/main/lineage/retirement-losses.ts'
import type { Dice } from '../../support/dice.ts'
import { type Cluster, PARTITIONS } from './cluster.ts'
import type { Family } from './family.ts'
import { Dump, Load } from './loads.ts'

/** The ordinary actions of the story. */
export interface Routine {
  produce(cluster: Cluster): Promise<void>
  collectAfterDelay(): Promise<void>
}

export class Slips {
  readonly counts = { oldDumps: 0, hiddenRelatives: 0, restartedSources: 0, refusedRetirements: 0 }
  readonly #dice: Dice
  readonly #family: Family
  readonly #routine: Routine

  constructor(dice: Dice, family: Family, routine: Routine) {
    this.#dice = dice
    this.#family = family
    this.#routine = routine
  }

  /** A copy is dumped and retired, and later its dump is loaded. */
  async loadRetiredCopy(source: Cluster, factor: number): Promise<void> {
    const [dice, family, routine] = [this.#dice, this.#family, this.#routine]
    await routine.produce(source)
    await source.call('shipTail()', store => store.shipTail())
    const copy = await (dice.chance(50)
      ? family.restore(source, 'latest')
      : family.load(new Load(new Dump(source), 1)))
    if (dice.chance(50)) await routine.produce(copy)
    await copy.call('shipTail()', store => store.shipTail())
    const dump = new Dump(copy)
    await copy.call('a dump', (_, { io }) => dump.lines(io))
    await family.retire(copy)
    await routine.collectAfterDelay()
    if (dice.chance(50)) await family.bucket.deleteLoneOrigins()

    const isWhole = copy.objectIds.every(id => family.bucket.objectIds.has(id))
    const load = new Load(dump, factor)
    const loaded = await family.load(load, true)
    if (!isWhole) assert.ok(load.hasMissedObjects, `no warning of lost objects: ${load.warnings}`)
    await family.compareRows(source, loaded)
    this.counts.oldDumps++
    if (/now related/.test(String(load.warnings))) this.counts.hiddenRelatives++
    const emptied = dice.pick([loaded, loaded, source])
    await emptied.truncate(PARTITIONS)
    await emptied.call('flush()', store => store.flush())
    await routine.collectAfterDelay()
  }

  /** The source may be killed instead of shut down, and it runs again before its retirement. */
  async splitCarelessly(source: Cluster): Promise<void> {
    const [dice, family, routine] = [this.#dice, this.#family, this.#routine]
    await routine.produce(source)
    const isFlushed = dice.chance(60)
    if (isFlushed) await source.call('flush()', store => store.flush())
    await family.stop(source, dice.pick(['close', 'kill']))
    const load = new Load(new Dump(source), 2)
    const split = await family.load(load)
    if (!split.hasAllOf(source)) assert.match(String(load.warnings), /that the split lacks/)

    await family.restart(source)
    await family.compareRows(source, split)
    this.counts.restartedSources++
    const hasWritten = dice.chance(60)
    if (hasWritten) await routine.produce(source)
    if (dice.chance(40)) await source.call('flush()', store => store.flush())
    const blow = dice.pick(['close', 'kill'] as const)
    await family.stop(source, blow)
    const how = { isForced: false, dropsCheckpoints: true, logger: SILENT }
    const isRefused = await split.call('the checks of a retirement', (_, { io }) =>
      checkRetirement(io, split.file, source.file, how).then(
        () => false,
        (error: MetastoreError) => error.code === 'CONFLICT' || Promise.reject(error),
      ),
    )
    if (isRefused) {
      const mayLose = hasWritten || !isFlushed || blow === 'kill'
      assert.ok(mayLose, 'a retirement that loses nothing is refused')
      this.counts.refusedRetirements++
    } else assert.ok(split.hasAllOf(source), 'a retirement gives up writes')
    await family.restart(source)
    await family.retire(dice.pick([source, split]))
  }
}
