/** Brokers that are started one by one, as processes are, and that can be cut off from each other. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { ClusterOptions, MetastoreOptions } from 'waymark'
import { FAIR, TcpProxy } from '../../../test/programs/chaos/tcp-proxy.ts'
import { freePorts } from '../../../test/support/free-ports.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { TestBucket } from '../../../test/support/test-bucket.ts'
import { Broker, type BrokerOptions } from '../../src/index.ts'

const HOST = '127.0.0.1'
const FOUNDERS = [1, 2, 3]
const IDS_MAX = 6

export class Members implements AsyncDisposable {
  readonly bucket: TestBucket = new TestBucket()
  readonly directory: string
  /** By id, from 1 on. */
  readonly #ports: readonly number[]
  readonly #clusterId = crypto.randomUUID()
  readonly #starts: Promise<Broker>[] = []
  /** The ways to and from broker 1, by the ids at their ends. */
  readonly #ways = new Map<string, { port: number; proxy: TcpProxy }>()

  private constructor(directory: string, ports: readonly number[]) {
    this.directory = directory
    this.#ports = ports
  }

  /** @param canCut broker 1 and the other founders talk through proxies */
  static async open(canCut = false): Promise<Members> {
    const ports = await freePorts(IDS_MAX + 4)
    const members = new Members(await temporaryDirectory(), ports)
    for (const [i, way] of canCut ? ['1 2', '1 3', '2 1', '3 1'].entries() : []) {
      const port = ports[IDS_MAX + i]
      const proxy = await TcpProxy.start(members.member(Number(way[2])).port, port)
      members.#ways.set(way, { port, proxy })
    }
    return members
  }

  member(nodeId: number): { nodeId: number; host: string; port: number } {
    return { nodeId, host: HOST, port: this.#ports[nodeId - 1] }
  }

  metastoreOf(nodeId: number, own: Partial<ClusterOptions> = {}): MetastoreOptions {
    const members = FOUNDERS.map(id => {
      const member = this.member(id)
      return { ...member, port: this.#ways.get(`${nodeId} ${id}`)?.port ?? member.port }
    })
    const listen = { host: HOST, port: this.member(nodeId).port }
    return {
      ...{ dataDir: join(this.directory, String(nodeId)), objectStore: this.bucket },
      ...{ clusterId: this.#clusterId, workers: 1, durability: 'os' },
      cluster: { nodeId, listen, members, electionTimeoutMs: 300, ...own },
    }
  }

  /** The broker is closed with this object. */
  start(nodeId: number, options: BrokerOptions = {}): Promise<Broker> {
    const starting = Broker.start({
      metastore: this.metastoreOf(nodeId),
      uploadIntervalMs: 5,
      ...options,
    })
    this.#starts.push(starting)
    return starting
  }

  /** Cuts broker 1 off from the others, or connects it again. Clients still reach it. */
  cut(isCut: boolean): void {
    for (const { proxy } of this.#ways.values()) proxy.weather = { ...FAIR, isCut }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const starts = await Promise.allSettled(this.#starts)
    const brokers = starts.flatMap(start => (start.status === 'fulfilled' ? [start.value] : []))
    await Promise.all(brokers.map(({ store }) => store.close({ abrupt: true })))
    await Promise.all(brokers.map(broker => broker.close()))
    for (const { proxy } of this.#ways.values()) await proxy.close()
    await rm(this.directory, { recursive: true })
  }
}
