/**
 * A bucket with a shard, its leaders, readers, checkpoints and the clusters restored from it, and
 * collectors that run at any time. After each request to the bucket, everything that somebody may
 * still use must be there; in the end, when nobody does any more, nothing else. Clusters
 * also restart, are retired and come back (sim-cluster.ts).
 */
import {
  clusterKey,
  committedKey,
  manifestKey,
  objectIdOf,
  objectKey,
  originKey,
  PROBE_PREFIX,
  retiredKey,
  tableKey,
  tailOfKey,
  withdrawnPrefix,
} from '../../../src/codec/bucket/bucket-layout.ts'
import { encodeCluster } from '../../../src/codec/bucket/cluster-file.ts'
import { clock, type Timer } from '../../../src/shared/clock.ts'
import { REAL_CLOCK } from '../../support/mock-clock.ts'
import { SimCluster } from './sim-cluster.ts'
import type { Delays } from './sim-leader.ts'
import { clusterOf, SimShard } from './sim-shard.ts'
import { makeCheckpoint, readByLease, restore } from './visitors.ts'
import { FAULT, World } from './world.ts'

const ACTIONS = 150
const SHARDS_MAX = 4
/** A restore by steps is done long before the longest is over. */
const DELAYS_MS = [0, 0, 30, 300, 20_000]
const STEPPED_RESTORE_MS = 20_000
const DAY_MS = 24 * 3_600_000
/** Shorter timers are the pauses of retries. Longer ones never fire, so no request times out. */
const TIMEOUT_MS_MIN = 1000
const IDLE_TIMER: Timer = { unref: () => IDLE_TIMER }

type Action = () => void | Promise<void>

export interface GarbageOutcome {
  steps: number
  readers: number
  checkpoints: number
  restores: number
  failovers: number
  retirements: number
  cancelledByNodes: number
  cancelledByOperators: number
  restarts: number
  /** Openings of a retired cluster. */
  rejectedOpens: number
  /** Runs that ended with overlapping rehearsals. */
  rehearsed: number
  /** Retirements of a cluster days after it came back from another one. */
  retiredAgain: number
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
  readonly #delays: Delays
  readonly #all: SimCluster[] = []
  readonly #outcome: GarbageOutcome = {
    steps: 0,
    readers: 0,
    checkpoints: 0,
    restores: 0,
    failovers: 0,
    retirements: 0,
    cancelledByNodes: 0,
    cancelledByOperators: 0,
    restarts: 0,
    rejectedOpens: 0,
    rehearsed: 0,
    retiredAgain: 0,
    deleted: 0,
  }
  readonly #restored = new Set<SimShard>()
  /** The source of each restore under way. */
  readonly #sources: SimShard[] = []
  #root = ''

  constructor(seed: number) {
    this.#world = new World(seed)
    const delayMs = this.#world.dice.pick(DELAYS_MS)
    this.#delays = { delayMs, skewMsMax: this.#world.dice.pick([0, delayMs / 2]) }
  }

  /** Those that are active, or can still come back. */
  get #clusters(): SimCluster[] {
    return this.#all.filter(({ shard }) => !shard.isFinal)
  }

  get #shards(): SimShard[] {
    return this.#clusters.map(({ shard }) => shard)
  }

  async run(): Promise<GarbageOutcome> {
    const { dice, store } = this.#world
    const now = (): number => this.#world.now
    // The product's wait for the next turn of the event loop is a step too, and so is a pause.
    const setImmediate = (run: () => void): void => void this.#world.turn().then(run)
    const setTimeout = (run: () => void, ms: number): Timer => {
      if (ms < TIMEOUT_MS_MIN) setImmediate(run)
      return IDLE_TIMER
    }
    const wallMs = (): number => now() + this.#world.skewMs
    Object.assign(clock, {
      wallMs,
      monotonicMs: now,
      setImmediate,
      setTimeout,
      clear() {},
    })
    const first = new SimShard(this.#world, this.#world.uuid())
    await store.put(clusterKey(first.clusterId), encodeCluster(clusterOf(first)))
    this.#root = first.uuid
    this.#add(first)
    await this.#drain()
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

  #add(shard: SimShard): void {
    const cluster = new SimCluster(this.#world, shard, this.#delays)
    this.#all.push(cluster)
    this.#operate(cluster, () => cluster.open())
  }

  /** An operator does one thing at a time to a cluster. */
  #operate(cluster: SimCluster, act: () => Promise<unknown>): void {
    if (cluster.isBusy) return
    cluster.isBusy = true
    this.#world.spawn(async () => {
      await act().catch((error: unknown) => {
        if (error !== FAULT) throw error
      })
      cluster.isBusy = false
    })
  }

  #draw(): Action {
    const world = this.#world
    const { dice } = world
    const cluster = dice.pick(this.#clusters)
    const { shard } = cluster
    const { leader } = shard
    const actions: [number, Action][] = [
      [18, () => leader && shard.add()],
      [16, () => leader && shard.drop()],
      [14, () => leader?.begin('flush')],
      [8, () => leader?.begin('compact')],
      [8, () => leader?.begin('ship')],
      [16, () => leader?.begin('collect')],
      [6, () => this.#visit('readers', () => readByLease(world, shard))],
      [4, () => this.#visit('checkpoints', () => makeCheckpoint(world, shard))],
      [3, () => this.#failOver(cluster)],
      [4, () => this.#restore(cluster)],
      [5, () => this.#retire(cluster)],
      [cluster.isActive ? 0 : 15, () => this.#cancel(cluster)],
      [
        leader && cluster.isActive ? 2 : 30,
        () => this.#operate(cluster, () => this.#restart(cluster)),
      ],
      [
        3,
        () => {
          world.now += dice.whole(0, this.#delays.delayMs - this.#delays.skewMsMax)
        },
      ],
    ]
    let rest = dice.below(actions.reduce((sum, [weight]) => sum + weight, 0))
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

  #failOver(cluster: SimCluster): void {
    if (cluster.shard.leader === undefined) return
    cluster.elect()
    this.#outcome.failovers++
  }

  async #restart(cluster: SimCluster): Promise<void> {
    if (this.#world.dice.chance(50)) await cluster.close()
    else cluster.crash()
    this.#outcome[(await cluster.open()) ? 'restarts' : 'rejectedOpens']++
  }

  #restore({ shard: source, isActive, isBusy }: SimCluster): void {
    if (!isActive || isBusy || this.#shards.length + this.#sources.length >= SHARDS_MAX) return
    const world = this.#world
    const { delayMs, skewMsMax } = this.#delays
    const io = delayMs >= STEPPED_RESTORE_MS ? world.io : world.ioAtOnce
    this.#sources.push(source)
    world.spawn(async () => {
      const shard = await restore(world, io, source, delayMs - skewMsMax)
      this.#sources.splice(this.#sources.indexOf(source), 1)
      if (shard === undefined) return
      this.#restored.add(shard)
      this.#outcome.restores++
      this.#add(shard)
    })
  }

  #retire(cluster: SimCluster): void {
    // A restore whose source is retired fails, which the simulated one does not know.
    if (!cluster.isActive || cluster.isCancelling || this.#sources.includes(cluster.shard)) return
    if (!this.#clusters.some(one => one !== cluster && one.isActive && !one.isBusy)) return
    this.#operate(cluster, async () => {
      if (this.#world.dice.chance(50)) await cluster.close()
      await cluster.retire(this.#root, this.#tasksUntilCrash())
      this.#outcome.retirements++
    })
  }

  #cancel(cluster: SimCluster): void {
    this.#operate(cluster, () => cluster.cancel(this.#tasksUntilCrash()))
  }

  #tasksUntilCrash(): number | undefined {
    const { dice } = this.#world
    return dice.chance(25) ? dice.whole(3, 12) : undefined
  }

  async #step(): Promise<void> {
    const { keys, notes } = this.#world.store
    const before = keys.size
    await this.#world.step()
    if (keys.size < before) this.#outcome.deleted++
    for (const note of notes.splice(0)) {
      this.#all.find(({ shard }) => shard.uuid === note.shards[0])?.noted(note)
      if (note.isFinal || note.cancelledAt === undefined) continue
      this.#outcome[note.isByOperator ? 'cancelledByOperators' : 'cancelledByNodes']++
    }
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
    const { dice, store } = this.#world
    await this.#forEach(cluster => cluster.close())
    await this.#forEach(async cluster => !cluster.isActive && dice.chance(50) && cluster.cancel())
    const left = dice.pick(this.#clusters.filter(({ isActive }) => isActive))
    if (dice.chance(60)) {
      await this.#forEach(async one => one !== left && one.isActive && one.retire(this.#root))
    }
    await this.#forEach(async cluster => cluster.isActive && cluster.open())
    // Retired clusters stay until the bucket has the history that the living share with them.
    for (const shard of this.#shards) shard.leader?.begin('ship')
    await this.#drain()
    await this.#collectAll(3, DAY_MS)
    await this.#retireAgain()
    if (this.#shards.length === 1) {
      this.#expectNoGarbage(left.shard)
      await this.#outlive(left)
    }
    if (this.#shards.length === 1 && this.#delays.delayMs >= STEPPED_RESTORE_MS) {
      await this.#rehearse(left)
      await this.#collectAll(2, DAY_MS)
    }
    if (this.#clusters.some(({ isActive }) => !isActive)) throw new Error('a retirement never ends')
    for (const shard of this.#shards) this.#expectNothingElse(shard)
    if (this.#shards.length === 1) this.#expectNoGarbage(this.#shards[0])
    for (const { shard } of this.#all) if (shard.isFinal) this.#expectOnlyNamedTables(shard)
    if ([...store.keys].some(key => key.startsWith(PROBE_PREFIX))) throw new Error('a probe stays')
  }

  async #forEach(act: (cluster: SimCluster) => Promise<unknown>): Promise<void> {
    for (const cluster of this.#clusters) this.#operate(cluster, () => act(cluster))
    await this.#drain()
  }

  async #collectAll(rounds: number, pauseMs: number): Promise<void> {
    for (let round = 0; round < rounds; round++) {
      this.#world.now += pauseMs
      for (const shard of this.#shards) {
        shard.leader?.begin('collect')
        await this.#drain()
      }
    }
  }

  async #flushAll(shard: SimShard): Promise<void> {
    while (shard.committed?.lastSequence !== shard.changes.length) {
      shard.leader?.begin('flush')
      await this.#drain()
    }
  }

  /** The collectors have dealt with the old notes by now, and a new one must survive that. */
  async #retireAgain(): Promise<void> {
    await this.#forEach(async cluster => {
      if (!cluster.isActive || !cluster.wasRetired) return
      await cluster.close()
      await cluster.retire(this.#root)
      await cluster.cancel()
      await cluster.open()
      this.#outcome.retiredAgain++
    })
  }

  /** A copy is retired when only it keeps old garbage, which random actions rarely bring about. */
  async #outlive(source: SimCluster): Promise<void> {
    const { shard } = source
    const { delayMs } = this.#delays
    await shard.add()
    await shard.add()
    await this.#flushAll(shard)
    // The copy's first manifest needs this object, even if its tail drops it.
    shard.drop()
    this.#restore(source)
    await this.#drain()
    shard.drop()
    await this.#flushAll(shard)
    await this.#collectAll(1, 2 * delayMs)
    // A flush makes the check assume a reader of the replaced manifest.
    for (const one of this.#shards) await this.#flushAll(one)
    await this.#retireCopiesOf(source)
    await this.#collectAll(3, Math.floor(delayMs / 4))
    await this.#collectAll(2, DAY_MS)
  }

  #retireCopiesOf(source: SimCluster): Promise<void> {
    return this.#forEach(async copy => {
      if (copy === source || !copy.isActive) return
      await copy.close()
      await copy.retire(this.#root)
    })
  }

  /** Older garbage must go, although some retirement can be cancelled at every moment. */
  async #rehearse(source: SimCluster): Promise<void> {
    const { shard } = source
    await shard.add()
    shard.drop()
    await this.#flushAll(shard)
    const first = this.#all.length
    for (let count = 0; count < 4; count++) {
      this.#restore(source)
      await this.#drain()
      await this.#retireCopiesOf(source)
      await this.#collectAll(1, this.#delays.delayMs / 2)
    }
    this.#expectNoGarbage(shard)
    this.#expectOnlyNamedTables(this.#all[first].shard)
    if (this.#shards.length > 1) this.#outcome.rehearsed++
  }

  #expectOnlyNamedTables({ uuid }: SimShard): void {
    const named = this.#shards.flatMap(({ committed }) => committed?.tables.map(tableKey) ?? [])
    const left = [...this.#world.store.keys].filter(key => key.includes(uuid))
    const isNeeded = left.some(key => named.includes(key))
    const expected = [originKey(uuid), ...(isNeeded ? [...named, retiredKey(uuid)] : [])]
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
      // These stay after a cancelled retirement.
      if (key === retiredKey(uuid) || key.startsWith(withdrawnPrefix(uuid))) continue
      const isOwn = key.includes(uuid) || key.includes(`${shard.clusterId}/check`)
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
