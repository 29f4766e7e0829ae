/** Nodes as processes of this machine, over loopback, with one directory as their bucket. */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterOptions, MetastoreOptions } from '../../../src/index.ts'
import { freePorts } from '../../../test/support/free-ports.ts'
import { ChildPool } from '../../harness/child-pool.ts'
import { SHARDS } from '../support/stores.ts'

import type { NodeRequests, NodeResponse, RequestName } from './node-requests.ts'

const PROCESSES = new ChildPool(new URL('./cluster-node.js', import.meta.url))
const ELECTION_TIMEOUT_MS = 1000
/** The small mode runs beside other tests, and a load fails when a leader changes. */
const PATIENT_MS = 4000
const HOST = '127.0.0.1'
const CLUSTER_ID = '5b1f2c3d-0000-4000-8000-000000000001'
/** Large enough that nothing is flushed. */
const MEMTABLE_BYTES_MAX: number = 128 * 1024 * 1024
/** How often settled() asks the nodes within an election timeout. */
const LOOKS_A_TIMEOUT = 50
const TRANSFER_ATTEMPTS = 10
const SETTLE_TIMEOUT_MS = 60_000

type Settings = Partial<Omit<MetastoreOptions, 'cluster'>> & { cluster?: Partial<ClusterOptions> }

export class BenchCluster implements AsyncDisposable {
  readonly electionTimeoutMs: number
  readonly #directory: string
  readonly #ports: readonly number[]
  readonly #settings: Settings
  /** By node id. */
  readonly #nodes = new Map<number, NodeProcess>()

  private constructor(
    directory: string,
    ports: readonly number[],
    settings: Settings,
    isSmall: boolean,
  ) {
    this.electionTimeoutMs = isSmall ? PATIENT_MS : ELECTION_TIMEOUT_MS
    this.#directory = directory
    this.#ports = ports
    this.#settings = settings
  }

  /**
   * Resolves when all shards are led, as spreadLeaders() has it.
   * @param settings overrule the bench's own
   * @param nodes one is no cluster
   */
  static async start(
    { isSmall }: { readonly isSmall: boolean },
    directory: string,
    settings: Settings = {},
    nodes = 3,
  ): Promise<BenchCluster> {
    const ports = await freePorts(nodes)
    const cluster = new BenchCluster(directory, ports, settings, isSmall)
    try {
      await Promise.all(cluster.nodeIds.map(nodeId => cluster.open(nodeId)))
      await cluster.spreadLeaders()
    } catch (error) {
      await cluster[Symbol.asyncDispose]()
      throw error
    }
    return cluster
  }

  get nodeIds(): number[] {
    return this.#ports.map((_, i) => i + 1)
  }

  get members(): ClusterOptions['members'] {
    return this.#ports.map((port, i) => ({ nodeId: i + 1, host: HOST, port }))
  }

  /** Starts a node's process; resolves when its member is open. */
  async open(nodeId: number): Promise<void> {
    const node = new NodeProcess()
    this.#nodes.set(nodeId, node)
    await node.ask('open', this.#options(nodeId))
  }

  /** Where it is kept, and as what: all that a restore gets to know. */
  get source(): { objectStore: string; clusterId: string } {
    return { objectStore: `file:${join(this.#directory, 'bucket')}`, clusterId: CLUSTER_ID }
  }

  #options(nodeId: number): MetastoreOptions {
    const { cluster, ...settings } = this.#settings
    const { members } = this
    return {
      dataDir: join(this.#directory, `node-${nodeId}`),
      ...this.source,
      shards: SHARDS,
      memtableBytesMax: MEMTABLE_BYTES_MAX,
      ...settings,
      ...(members.length > 1 && {
        cluster: {
          nodeId,
          listen: { host: HOST, port: this.#ports[nodeId - 1] },
          members,
          electionTimeoutMs: this.electionTimeoutMs,
          ...cluster,
        },
      }),
    }
  }

  ask<N extends RequestName>(
    nodeId: number,
    name: N,
    ask: NodeRequests[N]['ask'],
  ): Promise<NodeRequests[N]['answer']> {
    const node = this.#nodes.get(nodeId)
    if (node === undefined) throw new Error(`node ${nodeId} is not there`)
    return node.ask(name, ask)
  }

  /** The same of all nodes that are there, at the same time. */
  askAll<N extends RequestName>(
    name: N,
    ask: NodeRequests[N]['ask'],
  ): Promise<NodeRequests[N]['answer'][]> {
    return Promise.all([...this.#nodes.values()].map(node => node.ask(name, ask)))
  }

  /**
   * Lets each node lead as many shards as another: the first elections are won by
   * whoever was there first.
   */
  async spreadLeaders(): Promise<number[]> {
    const wanted = (shard: number): number => this.nodeIds[shard % this.nodeIds.length]
    for (let attempt = 0; attempt < TRANSFER_ATTEMPTS; attempt++) {
      const leaders = await this.settled()
      const others = leaders.flatMap((leader, shard) => (leader === wanted(shard) ? [] : [shard]))
      if (others.length === 0) return leaders
      for (const shard of others) {
        // One that does not succeed in time leaves everything as it was.
        await this.ask(wanted(shard), 'lead', { shard }).catch(() => {})
      }
    }
    throw new Error(`leaders could not be spread in ${TRANSFER_ATTEMPTS} attempts`)
  }

  /**
   * The leaders by shard. Waits until all nodes that are there say the same, and have
   * caught up with one another; to be called while nobody writes.
   */
  async settled(): Promise<number[]> {
    const endsAt = performance.now() + SETTLE_TIMEOUT_MS
    for (;;) {
      const [one, ...others] = await this.askAll('shards', undefined)
      const isSettled = one.every(
        ({ leader, sequence }, shard) =>
          this.#nodes.has(leader) &&
          others.every(of => of[shard].leader === leader && of[shard].sequence === sequence),
      )
      if (isSettled) return one.map(({ leader }) => leader)
      if (performance.now() > endsAt) throw new Error('the nodes do not come to agree')
      await sleep(this.electionTimeoutMs / LOOKS_A_TIMEOUT)
    }
  }

  /** SIGKILL. @returns when, in milliseconds since the epoch */
  kill(nodeId: number): number {
    const node = this.#nodes.get(nodeId)
    this.#nodes.delete(nodeId)
    void node?.kill()
    return performance.timeOrigin + performance.now()
  }

  /** SIGSTOP: no connection ends, as when a computer loses its power. To be killed later. */
  freeze(nodeId: number): number {
    this.#nodes.get(nodeId)?.freeze()
    return performance.timeOrigin + performance.now()
  }

  /** SIGKILL of all at once; resolves when they are gone. @returns as kill() */
  async killAll(): Promise<number> {
    const nodes = [...this.#nodes.values()]
    const killedAt = Date.now()
    this.#nodes.clear()
    await Promise.all(nodes.map(node => node.kill()))
    return killedAt
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const endings = [...this.#nodes.values()].map(node => node.end())
    // No node may write to its directory after a failure is reported.
    await Promise.allSettled(endings)
    await Promise.all(endings)
  }
}

/** A forked node, which answers one request after the other. */
class NodeProcess {
  readonly #child = PROCESSES.take({ serialization: 'advanced', stdio: ['ignore', 2, 2, 'ipc'] })
  #isBusy = false

  async ask<N extends RequestName>(
    name: N,
    ask: NodeRequests[N]['ask'],
  ): Promise<NodeRequests[N]['answer']> {
    this.#isBusy = true
    const response = await this.#child.ask<NodeResponse>({ name, ask })
    this.#isBusy = false
    if ('error' in response) throw new Error(`a node says: ${response.error}`)
    return response.answer as NodeRequests[N]['answer']
  }

  /** Resolves when the process is gone. */
  kill(): Promise<void> {
    return this.#child.kill()
  }

  freeze(): void {
    this.#child.freeze()
  }

  async end(): Promise<void> {
    // A request is still in flight after another node's has failed, and its answer would be taken
    // for that of 'close'.
    if (this.#isBusy) return await this.kill()
    try {
      await this.ask('close', undefined)
    } catch (error) {
      await this.kill()
      throw error
    }
    await PROCESSES.release(this.#child)
  }
}
