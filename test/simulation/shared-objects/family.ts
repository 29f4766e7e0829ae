/** The related clusters of one bucket, and the operator who restores, splits and retires them. */
import { randomUUID } from 'node:crypto'
import type { RestorePoint } from '../../../src/api.ts'
import { lineageOf } from '../../../src/codec/bucket/origin-file.ts'
import { clusterIdsIn } from '../../../src/main/bootstrap/read-cluster.ts'
import { retire } from '../../../src/main/lineage/retirement.ts'
import type { MetastoreOptions } from '../../../src/main/options/options.ts'
import { bucketOf } from '../../../src/main/threads/io-pool.ts'
import { readOrigin } from '../../../src/shared/bucket/bucket-reads.ts'
import type { Machine, MachineOptions } from '../chains/machine.ts'
import { expectOpen } from '../chains/promises.ts'
import type { Site } from '../chains/site.ts'
import { membersOf } from '../nodes/node-options.ts'
import { Cluster, DELAY_MS } from './cluster.ts'
import type { Load } from './loads.ts'
import { GuardedBucket } from './needs.ts'

/** preregistrationTtlMs. */
export const TTL_MS = 12_000
/** About the calls to the disk and the bucket that a load makes. */
const LOAD_STEPS = 200

export class Family {
  readonly bucket: GuardedBucket
  /** The clusters that are not retired, the oldest first. */
  readonly active: Cluster[] = []
  readonly counts = {
    restores: 0,
    unevenCopies: 0,
    loads: 0,
    splits: 0,
    retirements: 0,
    refusedStarts: 0,
  }
  /** A copy began without any row of these, while only some shards of its source had one. */
  readonly #missedByCopies = new Set<string>()
  /** These began without objects that they need. Only their copies may accept missing ones. */
  readonly #incomplete = new Set<Cluster>()
  readonly #site: Site
  readonly #killsLoads: boolean

  constructor(site: Site, killsLoads: boolean) {
    this.#killsLoads = killsLoads
    this.#site = site
    this.bucket = new GuardedBucket(site)
  }

  /** Whether the object has the history of the accepted leak (docs/inside/storage.md). */
  mayLeak(id: string): boolean {
    return this.active.length + this.counts.retirements >= 3 && this.#missedByCopies.has(id)
  }

  async found(): Promise<void> {
    const { settings, dice } = this.#site
    const members = membersOf(Array.from({ length: settings.nodes }, (_, i) => i + 1))
    const options = this.#drawOptions()
    const common = { members, insecure: true, replicationFactor: dice.pick([1, settings.nodes]) }
    const machines = members.map(({ nodeId, ...listen }) => {
      const cluster = { ...common, nodeId, listen, heartbeatIntervalMs: 300 }
      const store = { ...options, ...(settings.nodes > 1 && { cluster }) }
      return this.#site.addMachine({ store, bucket: this.bucket })
    })
    await this.#start(machines)
  }

  async restore(source: Cluster, at: RestorePoint): Promise<Cluster> {
    this.counts.restores++
    this.#site.trace(() => `-- ${source.name} is restored at ${JSON.stringify(at)}`)
    const acceptsMissing = this.#incomplete.has(source)
    const sourceId = source.file.clusterId
    const restore = { sourceId, at, isPartial: false, acceptsStale: true, acceptsMissing }
    const copy = await this.#copy(source, this.#addMachine(source, 1, { restore }))
    if (acceptsMissing) this.#incomplete.add(copy)
    return copy
  }

  /** The load may be killed. @param isOld the dump is older than garbageDelayMs */
  async load(load: Load, isOld = false): Promise<Cluster> {
    const { dice, trace } = this.#site
    const { factor } = load
    const { source, at } = load.dump
    load.acceptsMissing = isOld || this.#incomplete.has(source)
    this.counts[factor === 1 ? 'loads' : 'splits']++
    trace(() => `-- ${source.name} is split by ${factor} at ${JSON.stringify(at)}`)
    const machine = this.#addMachine(source, factor, {
      create: (io, options) => load.run(io, options),
    })
    if (this.#killsLoads && dice.chance(50)) {
      const [blow, step] = [dice.pick(['kill', 'power cut'] as const), dice.whole(1, LOAD_STEPS)]
      machine.afflict([{ blow, during: 'start', step, afterOpenMs: 0 }])
    }
    const isRunning = source.machines.some(({ isSupervised }) => isSupervised)
    const copy = await (isRunning ? this.#copy(source, machine) : this.#start([machine], isOld))
    this.counts.refusedStarts += load.refusedStarts
    if (load.hasMissedObjects) this.#incomplete.add(copy)
    return copy
  }

  async stop({ machines }: Cluster, blow: 'close' | 'kill'): Promise<void> {
    const site = this.#site
    await expectOpen(site, machines)
    for (const machine of machines) machine.stop(blow)
    await site.until(() => (machines.some(({ host }) => host.isUp) ? 'a node runs on' : undefined))
  }

  async restart({ machines }: Cluster): Promise<void> {
    for (const machine of machines) {
      machine.isSupervised = true
      machine.start()
    }
    await expectOpen(this.#site, machines)
  }

  async retire(cluster: Cluster): Promise<void> {
    const site = this.#site
    const { file } = cluster
    // Nobody can collect an object whose rows have never reached the bucket.
    await cluster.call('shipTail()', store => store.shipTail())
    await this.stop(cluster, 'kill')
    this.active.splice(this.active.indexOf(cluster), 1)
    await site.dice
      .pick(this.active)
      .call(`retire ${cluster.name}`, async (_, { io, cluster: own }) => {
        if (!(await clusterIdsIn(io)).includes(file.clusterId)) return
        const origin = await readOrigin(bucketOf(io), own.shards[0])
        await retire(io, file.clusterId, file.shards, lineageOf(origin))
      })
    this.counts.retirements++
  }

  #addMachine(
    source: Cluster,
    factor: number,
    how: Pick<MachineOptions, 'restore' | 'create'>,
  ): Machine {
    const { bucket } = this
    const settings = { ...this.#site.settings, shards: source.file.shards.length * factor }
    return this.#site.addMachine({ store: this.#drawOptions(), settings, bucket, ...how })
  }

  async #copy(source: Cluster, machine: Machine): Promise<Cluster> {
    const copy = await this.#start([machine])
    await this.compareRows(source, copy)
    return copy
  }

  /** Notes the objects of which a new copy has fewer rows than its running source. */
  async compareRows(source: Cluster, copy: Cluster): Promise<void> {
    const shards = source.file.shards.length
    const factor = copy.file.shards.length / shards
    const ids = [...this.bucket.objectIds]
    const [inCopy, inSource] = [await copy.rowCounts(ids), await source.rowCounts(ids)]
    if (inCopy.some((rows, i) => rows > 0 && rows < inSource[i] * factor))
      this.counts.unevenCopies++
    for (const [i, id] of ids.entries()) {
      if (inCopy[i] === 0 && inSource[i] > 0 && inSource[i] < shards) this.#missedByCopies.add(id)
    }
  }

  async #start(machines: readonly Machine[], isOld = false): Promise<Cluster> {
    for (const machine of machines) machine.start()
    await this.#site.until(() =>
      machines.some(one => one.hasFaults) ? 'a fault is due' : undefined,
    )
    await expectOpen(this.#site, machines)
    if (isOld) this.bucket.excuseDeleted()
    const cluster = new Cluster(this.#site, this.bucket, machines)
    this.active.push(cluster)
    await cluster.readLogs()
    return cluster
  }

  /** Without tails, the shards of a copy are as far apart as their flushes. */
  #drawOptions(): Partial<MetastoreOptions> {
    const { dice } = this.#site
    return {
      clusterId: randomUUID(),
      garbageDelayMs: DELAY_MS,
      preregistrationTtlMs: TTL_MS,
      garbageIntervalMs: dice.pick([null, null, 5000]),
      tailIntervalMs: dice.pick([null, null, null, 5000]),
    }
  }
}
