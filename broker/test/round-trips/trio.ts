/** Three brokers with three shards. Broker n leads shard n - 1. */
import { freePorts } from '../../../test/support/free-ports.ts'
import type { Broker } from '../../src/index.ts'
import { shardOfGroup, shardOfTransaction } from '../../src/transactions/rows.ts'
import { create } from '../cluster/calls.ts'
import type { Topic } from '../model/calls.ts'
import { type Stage, until } from '../support/kit.ts'
import { countMessages } from '../support/wire-client.ts'
import { OLD, WireProducer } from '../transactions/calls.ts'

export const SHARDS = [0, 1, 2]
const HOST = '127.0.0.1'
const PARTITIONS = 12

export interface SpreadTopic extends Topic {
  /** By shard. */
  readonly partitions: readonly number[][]
}

export class Trio {
  /** By the shard that each leads. */
  readonly brokers: readonly Broker[]
  readonly #stage: Stage

  private constructor(stage: Stage, brokers: readonly Broker[]) {
    this.#stage = stage
    this.brokers = brokers
  }

  /** @param routeTo gives the port by which the others reach a member's own port */
  static async start(
    stage: Stage,
    releases: readonly (typeof Broker)[],
    routeTo = async (port: number): Promise<number> => port,
  ): Promise<Trio> {
    const [ports, clusterId] = [await freePorts(SHARDS.length), crypto.randomUUID()]
    const routes = await Promise.all(ports.map(routeTo))
    const members = routes.map((port, i) => ({ nodeId: i + 1, host: HOST, port }))
    const starts = releases.map((release, i) => {
      const listen = { host: HOST, port: ports[i] }
      const cluster = { nodeId: i + 1, listen, members, electionTimeoutMs: 10_000 }
      const metastore = stage.metastore({ clusterId, shards: SHARDS.length, cluster })
      return stage.start({ metastore, uploadIntervalMs: 0 }, release)
    })
    const brokers = await Promise.all(starts)
    await until('each broker leads its shard', () =>
      brokers.every(({ store }) => SHARDS.every(i => store.leaderOf(i)?.nodeId === i + 1)),
    )
    return new Trio(stage, brokers)
  }

  /** Resolves when all brokers know the topic. */
  async topic(name: string): Promise<SpreadTopic> {
    const [{ address, store }] = this.brokers
    const topic = await create(address, name, PARTITIONS)
    await countMessages(address, name)
    const shards = store.shardsOfTopic(topic.topicId, PARTITIONS)
    const partitions = SHARDS.map(shard => [...shards.keys()].filter(i => shards[i] === shard))
    return { ...topic, partitions }
  }

  groupIn(shard: number): string {
    return this.#nameIn(shard, shardOfGroup)
  }

  async producerIn(shard: number, versions = OLD): Promise<WireProducer> {
    const id = this.#nameIn(shard, shardOfTransaction)
    const producer = await WireProducer.start(this.brokers[shard].address, id, versions)
    this.#stage.defer(() => producer[Symbol.dispose]())
    return producer
  }

  #nameIn(shard: number, shardOf: typeof shardOfGroup): string {
    for (;;) {
      const name = crypto.randomUUID()
      if (shardOf(this.brokers[0].store, name) === shard) return name
    }
  }
}
