/** Members of Waymark, each a process on its own host, with TLS and otherwise the default options. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { S3Options } from '../../../src/index.ts'
import { type Cluster, eventually, MEMBERS, PEER_PORT } from './cluster.ts'
import type { MemberCalls, MemberSettings } from './member-process.ts'
import { frontAddress, type Network, peerAddress } from './network.ts'

export const KAFKA_PORT = 9092
const PROGRAM = fileURLToPath(new URL('./member-process.js', import.meta.url))

export interface WaymarkSettings {
  /** A built checkout. Default: this build. */
  readonly checkout?: string | undefined
  readonly members?: readonly number[]
  /** The name by which the others reach a member. Default: its address. */
  readonly nameOf?: (member: number) => string
  readonly electionTimeoutMs?: number
  /** Default: the bucket is a directory. */
  readonly s3?: S3Options
  readonly isBroker?: boolean
}

interface Reply {
  readonly id: number
  readonly value: never
  readonly error?: string
}

export class WaymarkCluster implements Cluster {
  readonly #network: Network
  readonly #settings: WaymarkSettings
  readonly #processes: ChildProcess[] = []
  readonly #waiting = new Map<number, (reply: Reply) => void>()
  #calls = 0
  #nextOffset = 0

  private constructor(network: Network, settings: WaymarkSettings) {
    this.#network = network
    this.#settings = settings
  }

  static async open(network: Network, settings: WaymarkSettings): Promise<WaymarkCluster> {
    const cluster = new WaymarkCluster(network, settings)
    const { members = MEMBERS } = settings
    for (const member of members) await cluster.start(member)
    for (const member of members) {
      const isSettled = () => cluster.call(member, 'hasPreferredLeaders')
      assert.ok((await isSettled()) || (await eventually(isSettled)), 'the leaders do not settle')
    }
    return cluster
  }

  /** A node that is not among the members is stateless. */
  async start(nodeId: number, host: number = nodeId): Promise<void> {
    const { checkout, members = MEMBERS, nameOf = peerAddress, s3 } = this.#settings
    const { electionTimeoutMs, isBroker } = this.#settings
    const shared = {
      members: members.map(id => ({ nodeId: id, host: nameOf(id), port: PEER_PORT })),
      secret: 'the secret of a network without a way out',
      ...(electionTimeoutMs !== undefined && { electionTimeoutMs }),
    }
    const listen = { host: peerAddress(host), port: PEER_PORT }
    const settings: MemberSettings = {
      checkout,
      kafka: isBroker ? { host: frontAddress(host), port: KAFKA_PORT } : undefined,
      options: {
        dataDir: `node-${nodeId}`,
        clusterId: '22222222-2222-4222-8222-222222222222',
        ...(s3 ? { objectStore: 's3://bucket', s3 } : { objectStore: 'file:./bucket' }),
        ...(members.includes(nodeId)
          ? { cluster: { ...shared, nodeId, listen } }
          : { stateless: shared }),
      },
    }
    const command = [process.execPath, '--no-warnings', PROGRAM, JSON.stringify(settings)]
    const child = this.#network.spawn(host, command, ['ignore', 'inherit', 'inherit', 'ipc'])
    child.on('message', (reply: Reply) => this.#waiting.get(reply.id)?.(reply))
    child.on('exit', code => assert.ok(child.killed, `member ${nodeId} has ended with ${code}`))
    this.#processes[nodeId] = child
    await once(child, 'spawn')
  }

  async kill(member: number): Promise<void> {
    this.#processes[member].kill('SIGKILL')
    await once(this.#processes[member], 'exit')
  }

  async call<Name extends keyof MemberCalls>(
    member: number,
    name: Name,
    ...args: Parameters<MemberCalls[Name]>
  ): Promise<Awaited<ReturnType<MemberCalls[Name]>>> {
    const id = this.#calls++
    this.#processes[member].send([id, name, args])
    const { value, error } = await new Promise<Reply>(resolve => this.#waiting.set(id, resolve))
    this.#waiting.delete(id)
    if (error !== undefined) throw new Error(`member ${member}: ${error}`)
    return value
  }

  put(member: number, key: string, sizeBytes: number, shard = 0): Promise<unknown> {
    return this.call(member, 'put', key, sizeBytes, shard)
  }

  has(member: number, key: string): Promise<boolean> {
    return this.call(member, 'has', key)
  }

  newId(member: number): Promise<string> {
    return this.call(member, 'newId')
  }

  commit(member: number, id: string): Promise<unknown> {
    return this.call(member, 'commit', id, this.#nextOffset++)
  }

  terms(member: number): Promise<number> {
    return this.call(member, 'terms')
  }
}
