/**
 * A bucket with a shard, its leaders, readers, checkpoints and the clusters restored from it, and
 * collectors that run at any time. After each request to the bucket, everything that somebody may
 * still use must be there; in the end, when nobody does any more, nothing else.
 */
import {
  clusterKey,
  committedKey,
  manifestKey,
  objectIdOf,
  objectKey,
  originKey,
  retiredKey,
  tableKey,
  tailOfKey,
} from '../../../src/codec/bucket/bucket-layout.ts'
import { encodeCluster } from '../../../src/codec/bucket/cluster-file.ts'
import { retire } from '../../../src/main/bootstrap/retirement.ts'
import { clock } from '../../../src/shared/clock.ts'
import { REAL_CLOCK } from '../../support/mock-clock.ts'
import { SimLeader } from './sim-leader.ts'
import { clusterOf, SimShard } from './sim-shard.ts'
import { makeCheckpoint, readByLease, restore } from './visitors.ts'
import { World } from './world.ts'

const ACTIONS = 150
const SHARDS_MAX = 3
/** A restore by steps is done long before the longest is over. */
const DELAYS_MS = [0, 0, 30, 300, 20_000]
const STEPPED_RESTORE_MS = 20_000

type Action = () => void | Promise<void>

export interface GarbageOutcome {
  steps: number
  readers: number
  checkpoints: number
  restores: number
  failovers: number
  retirements: number
  /** Requests to delete that named something. */
  deleted: number
}

export async function simulateGarbage(seed: number): Promise<GarbageOutcome> {
  const simulation = new GarbageSimulation(seed)
  try {
    return await simulation.run()
  } catch (error) {
    throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error })
  } finally {
    Object.assign(clock, REAL_CLOCK)
  }
}

class GarbageSimulation {
  readonly #world: World
  readonly #delayMs: number
  #shards: SimShard[] = []
  readonly #outcome: GarbageOutcome = {
    steps: 0,
    readers: 0,
    checkpoints: 0,
    restores: 0,
    failovers: 0,
    retirements: 0,
    deleted: 0,
  }
  readonly #restored = new Set<SimShard>()
  readonly #retired: SimShard[] = []
  /** The source of each restore under way. */
  readonly #sources: SimShard[] = []
  #root = ''

  constructor(seed: number) {
    this.#world = new World(seed)
    this.#delayMs = this.#world.dice.pick(DELAYS_MS)
  }

  async run(): Promise<GarbageOutcome> {
    const { dice, store } = this.#world
    const now = (): number => this.#world.now
    // The product's wait for the next turn of the event loop is a step too.
    const setImmediate = (run: () => void): void => void this.#world.turn().then(run)
    Object.assign(clock, { wallMs: now, monotonicMs: now, setImmediate })
    const first = new SimShard(this.#world, this.#world.uuid())
    await store.put(clusterKey(first.clusterId), encodeCluster(clusterOf(first)))
    this.#root = first.uuid
    this.#lead(first)
    for (let i = 0; i < ACTIONS; i++) {
      await this.#draw()()
      const steps = dice.whole(0, 12)
      if (steps > 0) await this.#world.settle()
      for (let step = 0; step < steps; step++) await this.#step()
    }
    await this.#drain()
    await this.#finish()
    this.#outcome.steps = this.#world.steps
    return this.#outcome
  }

  #lead(shard: SimShard): void {
    shard.leader?.depose()
    shard.leader = new SimLeader(this.#world, shard, this.#delayMs)
    if (!this.#shards.includes(shard)) this.#shards.push(shard)
  }

  #draw(): Action {
    const world = this.#world
    const { dice } = world
    const shard = dice.pick(this.#shards)
    const { leader } = shard
    const actions: [number, Action][] = [
      [18, () => shard.add()],
      [16, () => shard.drop()],
      [14, () => leader?.begin('flush')],
      [8, () => leader?.begin('compact')],
      [8, () => leader?.begin('ship')],
      [16, () => leader?.begin('collect')],
      [6, () => this.#visit('readers', () => readByLease(world, shard))],
      [4, () => this.#visit('checkpoints', () => makeCheckpoint(world, shard))],
      [3, () => this.#failOver(shard)],
      [3, () => this.#restore(shard)],
      [1, () => this.#retire(shard)],
      [
        3,
        () => {
          world.now += dice.whole(0, this.#delayMs)
        },
      ],
    ]
    let rest = dice.below(100)
    for (const [weight, action] of actions) {
      rest -= weight
      if (rest < 0) return action
    }
    return () => {}
  }

  #visit(kind: 'readers' | 'checkpoints', visit: () => Promise<boolean>): void {
    this.#world.spawn(async () => {
      if (await visit()) this.#outcome[kind]++
    })
  }

  #failOver(shard: SimShard): void {
    // What is in the log of a majority is committed by whoever comes next.
    const proposed = shard.leader?.proposed
    if (proposed !== undefined && this.#world.dice.chance(50)) {
      shard.install(proposed, this.#delayMs)
    }
    this.#lead(shard)
    this.#outcome.failovers++
  }

  #restore(source: SimShard): void {
    if (this.#shards.length + this.#sources.length >= SHARDS_MAX) return
    const world = this.#world
    const io = this.#delayMs >= STEPPED_RESTORE_MS ? world.io : world.ioAtOnce
    this.#sources.push(source)
    world.spawn(async () => {
      const shard = await restore(world, io, source, this.#delayMs)
      this.#sources.splice(this.#sources.indexOf(source), 1)
      if (shard === undefined) return
      this.#restored.add(shard)
      this.#outcome.restores++
      this.#lead(shard)
    })
  }

  /** A restore whose source is retired fails, which the simulated one does not know. */
  async #retire(shard: SimShard): Promise<void> {
    if (this.#shards.length === 1 || this.#sources.includes(shard)) return
    shard.leader?.depose()
    shard.leader = undefined
    this.#shards = this.#shards.filter(other => other !== shard)
    this.#retired.push(shard)
    this.#outcome.retirements++
    await retire(this.#world.ioAtOnce, shard.clusterId, [shard.uuid], [this.#root])
  }

  async #step(): Promise<void> {
    const { keys } = this.#world.store
    const before = keys.size
    await this.#world.step()
    if (keys.size < before) this.#outcome.deleted++
    for (const shard of this.#shards) {
      for (const { who, keys: needed } of shard.needs()) {
        const missing = needed.find(key => !keys.has(key))
        if (missing === undefined) continue
        const number = this.#shards.indexOf(shard)
        throw new Error(`${missing} is gone; ${who} of shard ${number} needs it`)
      }
    }
  }

  async #drain(): Promise<void> {
    await this.#world.settle()
    // At least one step, which reports an actor that has failed meanwhile.
    do await this.#step()
    while (this.#world.hasActors)
  }

  /** When nobody uses anything any more, and some of the clusters are gone. */
  async #finish(): Promise<void> {
    const world = this.#world
    if (world.dice.chance(60)) {
      const left = world.dice.pick(this.#shards)
      for (const shard of this.#shards) if (shard !== left) await this.#retire(shard)
    }
    // Retired clusters stay until the bucket has the history that the living share with them.
    for (const shard of this.#shards) shard.leader?.begin('ship')
    await this.#drain()
    for (let round = 0; round < 3; round++) {
      world.now += 100_000
      for (const shard of this.#shards) {
        shard.leader?.begin('collect')
        await this.#drain()
      }
    }
    for (const shard of this.#shards) this.#expectNothingElse(shard)
    if (this.#shards.length === 1) this.#expectNoGarbage(this.#shards[0])
    for (const shard of this.#retired) this.#expectOnlyNamedTables(shard)
  }

  #expectOnlyNamedTables({ uuid }: SimShard): void {
    const named = this.#shards.flatMap(({ committed }) => committed?.tables.map(tableKey) ?? [])
    const left = [...this.#world.store.keys].filter(key => key.includes(uuid))
    const isNeeded = left.some(key => named.includes(key))
    const expected = isNeeded ? [...named, originKey(uuid), retiredKey(uuid)] : []
    // A reader may put its lease after the end of the cluster.
    const extra = left.find(key => !expected.includes(key) && !key.includes('/lease/'))
    if (extra !== undefined) throw new Error(`${extra} of a retired cluster was left behind`)
  }

  /** But what is needed, of the shard's own. */
  #expectNothingElse(shard: SimShard): void {
    const { uuid, committed } = shard
    const expected = new Set<string>()
    if (committed !== null) expected.add(committedKey(uuid)).add(manifestKey(committed))
    if (this.#restored.has(shard)) expected.add(originKey(uuid))
    for (const { committed: other } of this.#shards) {
      for (const table of other?.tables ?? []) expected.add(tableKey(table))
    }
    for (const key of this.#world.store.keys) {
      const isOwn = key.startsWith(`shard/${uuid}/`) || key.includes(`${shard.clusterId}/check`)
      const tail = tailOfKey(key)
      const isNeeded = tail !== undefined && tail.last > (committed?.lastSequence ?? 0)
      if (isOwn && !isNeeded && !expected.has(key)) throw new Error(`${key} was left behind`)
    }
  }

  /** Without relatives: of the objects that the shard knows. */
  #expectNoGarbage(shard: SimShard): void {
    const upTo = shard.committed?.lastSequence ?? 0
    for (const id of shard.garbageAt(upTo)) {
      const key = objectKey(id)
      if (objectIdOf(key) === undefined) throw new Error(`${key} is no object's`)
      if (this.#world.store.keys.has(key)) throw new Error(`${key} was left behind`)
    }
  }
}
