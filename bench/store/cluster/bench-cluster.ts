/** Nodes as processes of this machine, over loopback, with one directory as their bucket. */

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { MetastoreOptions } from '../../../src/index.ts'
import { freePorts } from '../../../test/support/free-ports.ts'
import { adopt } from '../../harness/child.ts'
import { SHARDS } from '../support/stores.ts'

import type { NodeRequests, NodeResponse, RequestName } from './node-requests.ts'

const PROGRAM = fileURLToPath(new URL('./cluster-node.js', import.meta.url))
const ELECTION_TIMEOUT_MS = 1000
/** The small mode runs beside other tests, and a load fails when a leader changes. */
const PATIENT_MS = 4000
const HOST = '127.0.0.1'
const CLUSTER_ID = '5b1f2c3d-0000-4000-8000-000000000001'
/** Large enough that nothing is flushed. */
const MEMTABLE_BYTES_MAX: number = 128 * 1024 * 1024
const LOOK_MS = 20
const TRANSFER_ATTEMPTS = 10
const SETTLE_TIMEOUT_MS = 60_000

export class BenchCluster implements AsyncDisposable {
  readonly electionTimeoutMs: number
  readonly #directory: string
  readonly #ports: readonly number[]
  readonly #settings: Partial<MetastoreOptions>
  /** By node id. */
  readonly #nodes = new Map<number, NodeProcess>()

  private constructor(
    directory: string,
    ports: readonly number[],
    settings: Partial<MetastoreOptions>,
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
    settings: Partial<MetastoreOptions> = {},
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
    const members = this.#ports.map((port, i) => ({ nodeId: i + 1, host: HOST, port }))
    return {
      dataDir: join(this.#directory, `node-${nodeId}`),
      ...this.source,
      shards: SHARDS,
      memtableBytesMax: MEMTABLE_BYTES_MAX,
      ...this.#settings,
      ...(members.length > 1 && {
        cluster: {
          nodeId,
          listen: { host: HOST, port: this.#ports[nodeId - 1] },
          members,
          electionTimeoutMs: this.electionTimeoutMs,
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
      await sleep(LOOK_MS)
    }
  }

  /** SIGKILL. @returns when, in milliseconds since the epoch */
  kill(nodeId: number): number {
    const node = this.#nodes.get(nodeId)
    this.#nodes.delete(nodeId)
    node?.kill()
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
    for (const nodeId of this.nodeIds) this.kill(nodeId)
    await Promise.all(nodes.map(node => node.exited))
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
  readonly #child: ChildProcess
  readonly exited: Promise<unknown>
  #waiter: { resolve: (answer: unknown) => void; reject: (error: Error) => void } | undefined

  constructor() {
    this.#child = adopt(
      fork(PROGRAM, { serialization: 'advanced', stdio: ['ignore', 2, 2, 'ipc'] }),
    )
    this.exited = once(this.#child, 'exit')
    this.#child.on('message', (response: NodeResponse) => {
      if ('error' in response) this.#waiter?.reject(new Error(`a node says: ${response.error}`))
      else this.#waiter?.resolve(response.answer)
    })
    this.#child.on('exit', code => this.#waiter?.reject(new Error(`a node has ended: ${code}`)))
  }

  async ask<N extends RequestName>(
    name: N,
    ask: NodeRequests[N]['ask'],
  ): Promise<NodeRequests[N]['answer']> {
    const answer = await new Promise((resolve, reject) => {
      this.#waiter = { resolve, reject }
      this.#child.send({ name, ask })
    }).finally(() => {
      this.#waiter = undefined
    })
    return answer as NodeRequests[N]['answer']
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }

  freeze(): void {
    this.#child.kill('SIGSTOP')
  }

  async end(): Promise<void> {
    try {
      // A request is still under way after another node's has failed, and its answer would be
      // taken for that of 'close'.
      if (this.#waiter !== undefined) this.kill()
      else await this.ask('close', undefined)
    } finally {
      if (this.#child.connected) this.#child.disconnect()
      await this.exited
    }
  }
}
