/** The stage of the example: three members in one process, and a producer that finds the leader. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore, MetastoreError, type TopicPartition } from '../../src/index.ts'
import { Writer } from './log.ts'

const HOST = '127.0.0.1'

export class Nodes {
  readonly clusterId: string = randomUUID()
  /** The running nodes, by their ids. */
  readonly #stores = new Map<number, Metastore>()
  readonly #place: TopicPartition
  #writer: Writer | undefined

  constructor(place: TopicPartition) {
    this.#place = place
  }

  async start(directory: string, objectStore: string): Promise<void> {
    const ports = await freePorts(3)
    const members = ports.map((port, i) => ({ nodeId: i + 1, host: HOST, port }))
    for (const { nodeId, ...listen } of members) {
      const store = await Metastore.open({
        dataDir: join(directory, `node-${nodeId}`),
        objectStore,
        clusterId: this.clusterId,
        cluster: { nodeId, listen, members },
        shards: 1,
        // A log awaits each write that another depends on, so a cold one need not hold up the rest.
        writeOrder: 'partition',
        // No shipment by the timer comes in time, so the restore has to find the last records.
        tailIntervalMs: 3_600_000,
      })
      this.#stores.set(nodeId, store)
    }
  }

  /** Waits until a node says that it leads the partition's shard. */
  async leader(): Promise<{ nodeId: number; term: number; store: Metastore }> {
    for (const giveUpAt = Date.now() + 30_000; Date.now() < giveUpAt; await sleep(20)) {
      for (const [nodeId, store] of this.#stores) {
        const leader = store.leaderOf(store.shardOf(this.#place))
        if (leader?.nodeId === nodeId) return { nodeId, term: leader.term, store }
      }
    }
    throw new Error('no node has become the leader')
  }

  /** Appends on the leader. A broker would answer NOT_LEADER_OR_FOLLOWER, and its client retry. */
  async produce(records: string[]): Promise<number> {
    for (;;) {
      if (this.#writer === undefined) {
        const { store, term } = await this.leader()
        const { topicId, partition } = this.#place
        this.#writer = new Writer(store, store.partition(topicId, partition), term)
      }
      try {
        return await this.#writer.append(records)
      } catch (error) {
        if (!isOfOldLeader(error)) throw error
        this.#writer = undefined
      }
    }
  }

  /** Ends nodes as a crash does: nothing is handed over or shipped. Default: all of them. */
  async crash(nodeIds: number[] = [...this.#stores.keys()]): Promise<void> {
    await Promise.all(nodeIds.map(nodeId => this.#stores.get(nodeId)?.close({ abrupt: true })))
    for (const nodeId of nodeIds) this.#stores.delete(nodeId)
  }
}

/** The writer's node has ended, or its term has. The append was not committed. */
function isOfOldLeader(error: unknown): boolean {
  if (!(error instanceof MetastoreError)) return false
  const details = error.details as { leaderTerm?: number } | undefined
  return error.code === 'CLOSED' || details?.leaderTerm !== undefined
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, HOST))
  await Promise.all(servers.map(server => once(server, 'listening')))
  const ports = servers.map(server => (server.address() as AddressInfo).port)
  await Promise.all(servers.map(server => once(server.close(), 'close')))
  return ports
}
