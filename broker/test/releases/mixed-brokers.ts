/** Three brokers of one cluster, each of which may be of another release. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from 'waymark'
import type { Broker } from '../../src/index.ts'
import { committed } from '../cluster/calls.ts'
import { DAY_MS } from './expiry-workload.ts'

export const IDS = [1, 2, 3]
const HOST = '127.0.0.1'

export class MixedBrokers implements AsyncDisposable {
  readonly #clusterId = randomUUID()
  readonly #running = new Map<number, Broker>()
  readonly #directory: string
  readonly #ports: readonly number[]
  readonly #shards: number
  readonly #logger: Logger | undefined

  /**
   * @param ports three between the members, and perhaps three for clients
   * @param logger of the stores
   */
  constructor(directory: string, ports: readonly number[], shards = 1, logger?: Logger) {
    this.#logger = logger
    this.#shards = shards
    this.#directory = directory
    this.#ports = ports
  }

  /** Stops the broker if it runs, and starts it with the release. */
  async run(
    nodeId: number,
    release: Pick<typeof Broker, 'start'>,
    limit: { dataFormatMax?: number } = {},
  ): Promise<void> {
    await this.#running.get(nodeId)?.close()
    const members = IDS.map(id => ({ nodeId: id, host: HOST, port: this.#ports[id - 1] }))
    const metastore = {
      dataDir: join(this.#directory, `node-${nodeId}`),
      objectStore: `file:${join(this.#directory, 'bucket')}`,
      ...{
        clusterId: this.#clusterId,
        shards: this.#shards,
        workers: 1,
        durability: 'os' as const,
        ...(this.#logger && { logger: this.#logger }),
      },
      cluster: { nodeId, listen: { host: HOST, port: this.#ports[nodeId - 1] }, members },
    }
    const listen = { port: this.#ports[nodeId + 2] ?? 0 }
    this.#running.set(
      nodeId,
      await release.start({ listen, metastore: { ...metastore, ...limit } }),
    )
  }

  at(nodeId: number): Broker {
    return this.#running.get(nodeId) ?? assert.fail(`broker ${nodeId} does not run`)
  }

  /** Repeats `work` until the broker has led the shard throughout. */
  async asLeader<T>(nodeId: number, work: (broker: Broker) => Promise<T>): Promise<T> {
    const broker = this.at(nodeId)
    const { store } = broker
    for (let attempts = 1; ; attempts++) {
      await store.transferLeadership(0, nodeId).catch(() => {})
      const before = store.leaderOf(0)
      const result = before?.nodeId === nodeId ? await work(broker) : undefined
      if (before?.nodeId === nodeId && store.leaderOf(0)?.term === before.term) return result as T
      assert.ok(attempts < 50, `broker ${nodeId} does not stay the leader`)
    }
  }

  /** The offset of the group after the broker has looked for old ones, so many days ahead. */
  async offsetAt(nodeId: number, days = 0): Promise<unknown> {
    await this.at(nodeId).advanceTime(days * DAY_MS)
    return await this.asLeader(nodeId, async broker => {
      await broker.advanceTime(0)
      return await committed(broker.address, 'reports', 'orders')
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map(broker => broker.close()))
    await rm(this.#directory, { recursive: true })
  }
}
