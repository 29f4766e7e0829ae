/** What users and operators do in one seed, while the collectors run beside them. */

import assert from 'node:assert/strict'
import type { MetastoreError } from '../../../src/codec/errors.ts'
import { partitionOf } from '../../store/append/calls.ts'
import type { Dice } from '../../support/dice.ts'
import type { Site } from '../chains/site.ts'
import { type Cluster, DELAY_MS, PARTITIONS, storeOf, type Upload } from './cluster.ts'
import { type Family, TTL_MS } from './family.ts'
import { Dump, Load } from './loads.ts'
import type { Nemesis } from './nemesis.ts'
import { Slips } from './slips.ts'

const ACTIONS = 40
const SLIPS = 3
const ACTIONS_A_SLIP = 4
const ACTIVE_MAX = 4
const SHARDS_MAX = 9
/** The delay is then over by every node's clock. */
const PAST_DELAY_MS = DELAY_MS + 1500
/** Ids expire, are flushed and wait for the delay. A retirement becomes final meanwhile. */
const LAST_ROUNDS = 4

type Action = (cluster: Cluster) => Promise<unknown>

export class Story {
  readonly counts = { shared: 0, ordinary: 0, checkpoints: 0, deletedEarly: 0, acceptedLeaks: 0 }
  readonly slips: Slips
  readonly #site: Site
  readonly #dice: Dice
  readonly #family: Family
  readonly #nemesis: Nemesis
  readonly #uploadedIds: string[] = []
  /** Parts of objects that are not committed yet. A copy may commit those of its source. */
  readonly #lateParts: Upload[] = []

  constructor(site: Site, family: Family, nemesis: Nemesis) {
    this.#site = site
    this.#dice = site.dice.fork()
    this.#family = family
    this.#nemesis = nemesis
    this.slips = new Slips(this.#dice, family, {
      produce: cluster => this.#produceShared(cluster),
      collectAfterDelay: () => this.#collectAfterDelay(),
    })
  }

  async play(hasSlips: boolean): Promise<void> {
    const dice = this.#dice
    const { active, bucket } = this.#family
    await this.#family.found()
    const actions = this.#drawActions()
    for (let i = 1; i <= (hasSlips ? SLIPS * ACTIONS_A_SLIP : ACTIONS); i++) {
      await dice.pick(actions)(dice.pick(active))
      if (hasSlips && i % ACTIONS_A_SLIP === 0) await this.#slip(dice.pick(active))
    }
    while (active.length > 1) {
      await this.#family.retire(dice.pick(active))
      if (dice.chance(50)) await this.#collectAfterDelay()
    }
    const [last] = active
    // The shards let go one by one, so each collects while others still have extents.
    for (const shard of new Set(last.shardOf)) {
      await last.call('flush()', store => store.flush())
      await this.#collectAfterDelay()
      await last.truncate(last.partitionsIn(shard))
      await last.deleteOldestCheckpoint()
      if (dice.chance(40)) break
    }
    this.counts.deletedEarly = this.#uploadedIds.length - bucket.objectIds.size
    await this.#expectEmptyEnd(last)
  }

  /** Each action as often as its weight. A seed lacks some, so that others meet more often. */
  #drawActions(): Action[] {
    const dice = this.#dice
    const family = this.#family
    const weighted: [number, Action][] = [
      [8, one => this.#produceShared(one)],
      [3, one => this.#produceOrdinary(one)],
      [6, one => one.truncate(dice.some(PARTITIONS), dice.whole(1, 4))],
      [4, one => this.#empty(one, dice.pick(one.shardOf))],
      [
        5,
        one =>
          this.#upkeep(
            one,
            dice.pick(['flush', 'flush', 'compact', 'shipTail']),
            dice.below(one.file.shards.length),
          ),
      ],
      [4, async one => this.#collectInBackground(one)],
      [3, () => this.#collectAfterDelay()],
      [2, () => this.#site.pass(dice.whole(0, DELAY_MS))],
      [
        3,
        async one => this.#lateParts.length > 0 && one.append(dice.pick(this.#lateParts.slice(-3))),
      ],
      [dice.pick([0, 2]), async one => this.#nemesis.silence(dice.pick(one.machines))],
      [dice.pick([0, 2]), one => one.checkpoint().then(() => this.counts.checkpoints++)],
      [2, one => one.deleteOldestCheckpoint()],
      [dice.pick([0, 2, 4]), one => this.#copy(one)],
      [dice.pick([0, 2]), one => this.#copyUnevenly(dice.pick([one, ...family.active.slice(-1)]))],
      [2, async one => family.active.length > 1 && family.retire(one)],
    ]
    return weighted.flatMap(([weight, action]) => Array<Action>(weight).fill(action))
  }

  async #uploadShared(
    cluster: Cluster,
    partitions: readonly number[],
    isFromStock: boolean,
  ): Promise<Upload> {
    const named = partitions.map(partitionOf)
    const upload = await cluster.upload(partitions, async store =>
      isFromStock
        ? store.newSharedObjectId(named)
        : (await store.preregisterSharedObjects(named, 1))[0],
    )
    this.counts.shared++
    this.#uploadedIds.push(upload.id)
    return upload
  }

  async #produceShared(cluster: Cluster): Promise<void> {
    const dice = this.#dice
    const partitions = [...new Set([dice.pick(PARTITIONS), ...dice.some(PARTITIONS)])]
    const { id } = await this.#uploadShared(cluster, partitions, dice.chance(25))
    const lateShards = dice.chance(30) ? dice.some([...cluster.file.shards.keys()]) : []
    const late = partitions.filter(one => lateShards.includes(cluster.shardOf[one]))
    if (late.length > 0) this.#lateParts.push({ id, partitions: late })
    await cluster.append({ id, partitions: partitions.filter(one => !late.includes(one)) })
  }

  /** A later split spreads the object's partitions over several shards. */
  async #produceOrdinary(cluster: Cluster): Promise<void> {
    const partitions = cluster.partitionsIn(this.#dice.pick(cluster.shardOf))
    const upload = await cluster.upload(partitions, store =>
      store.newObjectId(partitionOf(partitions[0])),
    )
    this.counts.ordinary++
    this.#uploadedIds.push(upload.id)
    await cluster.append(upload)
  }

  #upkeep(cluster: Cluster, name: 'flush' | 'compact' | 'shipTail', shard: number): Promise<void> {
    return cluster.call(`${name} shard ${shard}`, store => store[name]({ shard }))
  }

  async #empty(cluster: Cluster, shard: number): Promise<void> {
    await cluster.truncate(cluster.partitionsIn(shard))
    await this.#upkeep(cluster, 'flush', shard)
  }

  /** Two nodes, or two calls on one node, let the collectors of different shards overlap. */
  #collectInBackground({ machines }: Cluster): void {
    const onFailure = (error: MetastoreError): void => {
      if (!error.retryable && !['INDETERMINATE', 'CLOSED'].includes(error.code))
        this.#site.onDefect(error)
    }
    for (const machine of [this.#dice.pick(machines), this.#dice.pick(machines)]) {
      machine.host.later(this.#dice.between(0, 300), () => {
        if (machine.open) storeOf(machine.open).collectGarbage().catch(onFailure)
      })
    }
  }

  /** The clusters take their turns in any order. */
  async #collectAfterDelay(): Promise<void> {
    const { active } = this.#family
    await this.#site.pass(PAST_DELAY_MS)
    for (const cluster of new Set([...this.#dice.some(active), ...active])) {
      await this.#nemesis.lettingEnd(() =>
        cluster.call('collectGarbage()', store => store.collectGarbage()),
      )
    }
  }

  async #copy(source: Cluster): Promise<void> {
    const dice = this.#dice
    if (this.#family.active.length >= ACTIVE_MAX) return
    const { checkpoints, file } = source
    const at =
      checkpoints.length > 0 && dice.chance(50) ? { checkpoint: dice.pick(checkpoints) } : 'latest'
    if (dice.chance(30)) await this.#produceOrdinary(source)
    if (dice.chance(40)) await source.call('shipTail()', store => store.shipTail())
    const factors = [1, 2, 2, 3].filter(factor => factor * file.shards.length <= SHARDS_MAX)
    const copy = await (dice.chance(50)
      ? this.#family.restore(source, at)
      : this.#family.load(new Load(new Dump(source, at), dice.pick(factors))))
    if (dice.chance(55)) return
    // It was a move, or a rehearsal.
    await this.#family.retire(dice.pick([source, copy]))
    await this.#collectAfterDelay()
  }

  async #slip(source: Cluster): Promise<void> {
    const dice = this.#dice
    if (this.#family.active.length >= ACTIVE_MAX) return
    const factorMax = 2 * source.file.shards.length <= SHARDS_MAX ? 2 : 1
    if (factorMax === 2 && dice.chance(50)) await this.slips.splitCarelessly(source)
    else await this.slips.loadRetiredCopy(source, dice.whole(1, factorMax))
  }

  /**
   * A copy gets only the garbage row of an object, and the source then keeps it only in memtables.
   * Single actions rarely bring that about.
   */
  async #copyUnevenly(source: Cluster): Promise<void> {
    const dice = this.#dice
    if (this.#family.active.length >= ACTIVE_MAX) return
    const shard = dice.pick(source.shardOf)
    await source.append(await this.#uploadShared(source, PARTITIONS, false))
    await this.#empty(source, shard)
    const copy = await this.#family.restore(source, 'latest')
    const steps = [
      () => this.#collectAfterDelay(),
      () => this.#upkeep(source, 'compact', shard),
      // With a write, the compaction moves the row into a table of the copy's own.
      () => this.#uploadShared(copy, PARTITIONS, false),
      () => this.#upkeep(copy, 'compact', shard),
      async () => dice.chance(50) && this.#copy(source),
      async () => this.#family.active.length > 1 && this.#family.retire(copy),
      () => this.#collectAfterDelay(),
    ]
    for (const step of steps) if (dice.chance(90)) await step()
  }

  /** Without extents, checkpoints and relatives, no object and no row may stay. */
  async #expectEmptyEnd(last: Cluster): Promise<void> {
    const { objectIds } = this.#family.bucket
    while (last.checkpoints.length > 0) await last.deleteOldestCheckpoint()
    await last.truncate(PARTITIONS)
    await this.#site.pass(TTL_MS - DELAY_MS)
    let withRows = this.#uploadedIds
    for (let round = 0; round < LAST_ROUNDS && withRows.length + objectIds.size > 0; round++) {
      if (round > 1) this.#nemesis.percent = 0
      await last.call('flush()', store => store.flush())
      await this.#collectAfterDelay()
      const rows = await last.rowCounts(withRows)
      withRows = withRows.filter((_, i) => rows[i] > 0)
    }
    assert.ok(withRows.length === 0, `the rows of ${withRows} are left`)
    const { unknownObjects } = await last.call('collectGarbage()', store => store.collectGarbage())
    for (const id of objectIds) {
      assert.ok(this.#family.mayLeak(id), `object ${id} is left`)
      assert.ok(unknownObjects.includes(id), `object ${id} is left, and is not reported`)
      this.counts.acceptedLeaks++
    }
  }
}
