/** The operator of a production cluster: writes its configs, reads its logs, and restores it. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { lineageOf } from '../../../../src/codec/bucket/origin-file.ts'
import type { Logger } from '../../../../src/main/base/logger.ts'
import type { RestoreRequest } from '../../../../src/main/bootstrap/restore-request.ts'
import { retire } from '../../../../src/main/lineage/retirement.ts'
import {
  checkRetirement,
  type RetirementMode,
} from '../../../../src/main/lineage/retirement-losses.ts'
import type { MetastoreOptions } from '../../../../src/main/options/options.ts'
import { bucketOf } from '../../../../src/main/threads/io-pool.ts'
import { readOrigin } from '../../../../src/shared/bucket/bucket-reads.ts'
import { MemoryObjectStore } from '../../../../src/shared/bucket/stores/memory-object-store.ts'
import { Warnings } from '../../../releases/warnings.ts'
import type { Dice } from '../../../support/dice.ts'
import { latestOf } from '../../chains/promises.ts'
import type { Site } from '../../chains/site.ts'
import { logTo } from '../../core/trace.ts'
import { membersOf } from '../../nodes/node-options.ts'
import { CREATED_AT } from '../../nodes/simulation.ts'
import { BucketOption } from './buckets.ts'
import { Deployment, type Stop, type Write } from './deployment.ts'
import { Node } from './node.ts'

/** garbageDelayMs. */
export const DELAY_MS = 20_000
const NETWORK = { insecure: true, heartbeatIntervalMs: 300 }
/** The simulated network has no TLS. */
const INSECURE = /^anyone who can connect/
/** The cache is not synced, so a power cut may tear its files. */
const TORN_CACHE = /^a cached table is corrupt/

interface RestoreOptions {
  /** The number of members. Default 3. */
  readonly size?: number
  readonly bucket?: MemoryObjectStore | undefined
  readonly checkpoint?: string | undefined
  readonly acceptsStale?: boolean
}

export class Operator {
  readonly counts = {
    /** Slips that a refusal or a warning has shown. */
    alarms: 0,
    /** Slips that were harmless as things stood. */
    harmless: 0,
    healthy: 0,
  }
  readonly site: Site
  readonly dice: Dice
  /** It has three members, and is healthy between two procedures. */
  production: Deployment
  readonly #options: Partial<MetastoreOptions>
  readonly #warnings = new Warnings('virtual')

  constructor(site: Site) {
    const { dice } = site
    this.site = site
    this.dice = dice
    this.#options = {
      sharedObjects: dice.chance(60),
      garbageDelayMs: DELAY_MS,
      garbageIntervalMs: dice.pick([null, 10_000]),
      tailIntervalMs: dice.pick([5000, 50_000]),
    }
    this.production = this.newCluster(this.newBucket())
  }

  /** The refusals, and the warnings that a healthy cluster never has, since forgetAlarms(). */
  get alarms(): readonly string[] {
    const { unusual } = this.#warnings
    const hasLostPower = this.site.machines.some(({ hasLostPower }) => hasLostPower)
    return hasLostPower ? unusual.filter(text => !TORN_CACHE.test(text)) : unusual
  }

  forgetAlarms(): void {
    this.#warnings.unusual.length = 0
  }

  /** @param when ends the sentence "a false alarm" */
  expectNoAlarm(when: string): void {
    assert.ok(this.alarms.length === 0, `a false alarm ${when}: ${this.alarms.join('; ')}`)
  }

  anyStop(): Stop {
    return this.dice.pick(['close', 'kill', 'power cut'])
  }

  newBucket(): MemoryObjectStore {
    return new MemoryObjectStore(() => CREATED_AT + this.site.queue.nowMs)
  }

  /** Configs with a new clusterId, on machines with empty volumes. @param writes its inheritance */
  newCluster(bucket: MemoryObjectStore, writes: readonly Write[] = [], size = 3): Deployment {
    const clusterId = randomUUID()
    const ids = Array.from({ length: size }, (_, i) => this.site.machines.length + 1 + i)
    const nodes = ids.map(() => this.#newMember(clusterId, ids, bucket))
    return new Deployment(this.site, clusterId, nodes, writes)
  }

  /** A node that can be added to the cluster. */
  newMember({ clusterId, nodes, bucket }: Deployment): Node {
    return this.#newMember(
      clusterId,
      nodes.map(({ id }) => id),
      bucket,
    )
  }

  newStateless({ clusterId, nodes, bucket }: Deployment): Node {
    const stateless = { ...NETWORK, members: membersOf(nodes.map(({ id }) => id)) }
    return this.#newNode({ clusterId, stateless }, bucket)
  }

  /** As `waymark restore` with the config of the cluster's first node. */
  async runRestore(cluster: Deployment, restore: RestoreRequest): Promise<void> {
    const [first] = cluster.nodes
    first.machine.setCommand({ restore })
    await cluster.start([first])
    assert.ok(first.isOpen, `the restore is refused: ${this.alarms.at(-1)}`)
    await cluster.stop('close', [first])
  }

  /** Makes a cluster by the manual's steps, and leaves its source as it is. */
  async restore(source: Deployment, how: RestoreOptions = {}): Promise<Deployment> {
    const { size, bucket = source.bucket, checkpoint, acceptsStale = false } = how
    const writes = checkpoint === undefined ? source.writes : source.checkpoints.get(checkpoint)
    const copy = this.newCluster(bucket, writes, size)
    this.site.trace(() => `-- ${source.clusterId} is restored as ${copy.clusterId}`)
    const at = checkpoint === undefined ? 'latest' : { checkpoint }
    await this.runRestore(copy, { ...latestOf(source.clusterId), at, acceptsStale })
    await copy.start()
    await copy.awaitHealth()
    return copy
  }

  /** The last resort after a refusal. It must bring back all that was acknowledged. */
  async restoreProduction(when: string, bucket?: MemoryObjectStore): Promise<void> {
    await this.production.stop('close')
    this.production = await this.restore(this.production, { bucket })
    await this.production.expectAllWrites(when)
  }

  /** As `waymark retire`. @returns whether it has retired the cluster */
  async retire(
    retiring: Deployment,
    keeper: Deployment,
    mode: RetirementMode = { isForced: false },
  ): Promise<boolean> {
    const how = { ...mode, logger: this.#loggerOf(0) }
    const what = `retire ${retiring.clusterId} ${JSON.stringify(mode)}`
    const error = await keeper.anyOpen.attempt(what, async (_, { io }) => {
      await checkRetirement(io, keeper.file, retiring.file, how)
      const origin = await readOrigin(bucketOf(io), keeper.file.shards[0])
      await retire(io, retiring.clusterId, retiring.file.shards, lineageOf(origin))
    })
    if (error === undefined) return true
    if (error.code !== 'CONFLICT') throw error
    how.logger.error({}, error.message)
    return false
  }

  #newMember(clusterId: string, memberIds: readonly number[], bucket: MemoryObjectStore): Node {
    const [{ nodeId, ...listen }] = membersOf([this.site.machines.length + 1])
    const cluster = { ...NETWORK, nodeId, listen, members: membersOf(memberIds) }
    return this.#newNode({ clusterId, cluster }, bucket)
  }

  #newNode(own: Partial<MetastoreOptions>, bucket: MemoryObjectStore): Node {
    const { site } = this
    const [logger, objectStore] = [
      this.#loggerOf(site.machines.length + 1),
      new BucketOption(bucket),
    ]
    const machine = site.addMachine({
      store: { ...this.#options, ...own, logger },
      bucket: objectStore,
      onRefusal: ({ message }) => logger.error({}, message),
    })
    return new Node(site, machine, objectStore)
  }

  #loggerOf(nodeId: number): Logger {
    const traced = logTo(this.site.trace, nodeId)
    const both = (level: 'warn' | 'error') => (details: object, message: string) => {
      if (INSECURE.test(message)) return
      for (const logger of [traced, this.#warnings]) logger[level](details, message)
    }
    return { ...traced, warn: both('warn'), error: both('error') }
  }
}
