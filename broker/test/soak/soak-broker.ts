/** The broker's process in a soak, and what can be measured of it. Needs Linux's /proc. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { MetastoreError, type TopicPartition } from '../../../src/index.ts'
import { AdminClient } from '../../../src/main/admin/admin-client.ts'
import { freePorts } from '../../../test/support/free-ports.ts'
import type { BrokerOptions } from '../../src/index.ts'
import { BrokerNode } from '../chaos/broker-node.ts'
import type { Journal } from '../chaos/journal.ts'
import type { Sample } from './samples.ts'

const HOST = '127.0.0.1'
const TOKEN = 'the token of the soak'
/** As the files in deploy/ have it. */
const MALLOC = { MALLOC_ARENA_MAX: '2', MALLOC_MMAP_THRESHOLD_: '1048576' }
/** The unit of processor times in /proc. */
const TICKS_A_SECOND = 100
/** The load fills all caches of this size in the first quarter of an hour. */
const MEMORY_BYTES = 128 * 1024 * 1024

export class SoakBroker implements AsyncDisposable {
  readonly node: BrokerNode
  readonly address: string
  readonly #adminPort: number
  readonly #bucket: string

  private constructor(directory: string, scale: number, journal: Journal, ports: number[]) {
    const [port, adminPort] = ports
    this.address = `${HOST}:${port}`
    this.#adminPort = adminPort
    this.#bucket = join(directory, 'bucket')
    const periodMs = Math.round(10_000 * scale)
    const config = (): BrokerOptions => ({
      listen: { host: HOST, port },
      admin: { host: HOST, port: adminPort, token: TOKEN },
      autoCreateTopics: false,
      memoryBytesMax: MEMORY_BYTES,
      upkeep: { intervalMs: Math.max(1000, Math.round(3000 * scale)) },
      metastore: {
        ...{ dataDir: join(directory, 'data'), objectStore: `file:${this.#bucket}`, shards: 4 },
        ...{ flushIntervalMs: periodMs, garbageIntervalMs: periodMs, garbageDelayMs: periodMs },
      },
    })
    this.node = new BrokerNode(1, { directory, config, execArgv: [], env: MALLOC }, journal)
  }

  /** @param scale up to 1: shrinks the periods of upkeep and of the metastore */
  static async start(directory: string, scale: number, journal: Journal): Promise<SoakBroker> {
    const broker = new SoakBroker(directory, scale, journal, await freePorts(2))
    await broker.node.start()
    return broker
  }

  /** @param partitions all that exist */
  async measure(
    partitions: readonly TopicPartition[],
  ): Promise<Omit<Sample, 'seconds' | 'batches'>> {
    const aliveBytes = await this.#bytesOf(partitions)
    const [status, stat] = ['status', 'stat'].map(file =>
      readFileSync(`/proc/${this.node.pid}/${file}`, 'utf8'),
    )
    const residentBytes = 1024 * Number(/^VmRSS:\s*(\d+)/m.exec(status)?.[1])
    // The user and system time follow the name of the program, which may have spaces.
    const [user, system] = stat.slice(stat.lastIndexOf(')')).split(' ').slice(12).map(Number)
    const own = process.cpuUsage()
    const cpuSeconds = (user + system) / TICKS_A_SECOND + (own.user + own.system) / 1e6
    return { residentBytes, aliveBytes, cpuSeconds, ...sizeOf(this.#bucket) }
  }

  async #bytesOf(partitions: readonly TopicPartition[]): Promise<number> {
    const admin = await AdminClient.connect({ host: HOST, port: this.#adminPort, token: TOKEN })
    const bytesOfOne = async (tp: TopicPartition): Promise<number> => {
      try {
        return (await admin.call('partition', { tp })).sizeBytes
      } catch (error) {
        // The partition has had no record yet, or its topic was just deleted.
        if (error instanceof MetastoreError && error.code === 'MISSING_PARTITION') return 0
        throw error
      }
    }
    try {
      return (await Promise.all(partitions.map(bytesOfOne))).reduce((a, b) => a + b, 0)
    } finally {
      await admin.close()
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.node.close()
  }
}

/** All files below a directory. Hard links to one file count once. */
export function sizeOf(directory: string): Pick<Sample, 'objects' | 'bucketBytes'> {
  const sizes = new Map<number, number>()
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const stats = statSync(join(directory, name), { throwIfNoEntry: false })
    if (stats?.isFile()) sizes.set(stats.ino, stats.size)
  }
  return { objects: sizes.size, bucketBytes: [...sizes.values()].reduce((a, b) => a + b, 0) }
}
