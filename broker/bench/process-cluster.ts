/** Three brokers as processes on loopback, with one directory as their bucket. */
import { randomUUID } from 'node:crypto'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts } from '../../test/support/free-ports.ts'
import { createTopic, leadersOf, metadataOf, until } from '../test/support/wire-client.ts'
import { BrokerProcess, type ProcessStatus } from './broker-process.ts'
import type { BenchFolders, Running, Subject } from './subjects.ts'

export const BROKERS = 3
/** The small mode runs beside other tests, and the load generator fails when a leader changes. */
const PATIENT = { electionTimeoutMs: 2000 }

export class ProcessCluster implements Running {
  /** In the order of their ids, which count from 1. */
  readonly brokers: readonly BrokerProcess[]
  readonly address: string
  readonly #folders: BenchFolders

  private constructor(brokers: readonly BrokerProcess[], folders: BenchFolders) {
    this.brokers = brokers
    this.address = brokers[0].address
    this.#folders = folders
  }

  /** @param bucket far: each request to the directory takes as long as one of S3 */
  static async start(
    { directory: parent, profiles, isSmall }: BenchFolders & { readonly isSmall?: boolean },
    bucket: 'directory' | 'far' = 'directory',
  ): Promise<ProcessCluster> {
    const directory = await mkdtemp(join(parent, 'cluster-'))
    const ports = await freePorts(BROKERS)
    const members = ports.map((port, i) => ({ nodeId: i + 1, host: '127.0.0.1', port }))
    const shared = { members, secret: randomUUID(), ...(isSmall && PATIENT) }
    const farDirectory = join(directory, 'bucket')
    await mkdir(farDirectory)
    const near = bucket === 'directory' && { objectStore: `file:${farDirectory}` }
    const brokers = await Promise.all(
      members.map(({ nodeId, ...listen }) => {
        const metastore = { ...near, cluster: { ...shared, nodeId, listen } }
        const settings = { bucket, farDirectory, shards: BROKERS, metastore }
        return BrokerProcess.start(directory, settings, profiles)
      }),
    )
    const cluster = new ProcessCluster(brokers, { directory, profiles })
    const isWhole = async (): Promise<boolean> =>
      (await metadataOf(cluster.address)).brokers.length === BROKERS
    await until('the brokers know each other', isWhole)
    return cluster
  }

  async newTopic(name: string, partitions: number): Promise<string> {
    await createSpreadTopic(this.address, name, partitions)
    return name
  }

  /** The sums of all brokers. */
  async status(): Promise<ProcessStatus> {
    const all = await Promise.all(this.brokers.map(broker => broker.status()))
    const sum = (name: keyof ProcessStatus): number =>
      all.reduce((n, one) => n + (one[name] ?? 0), 0)
    return {
      cpuMs: sum('cpuMs'),
      residentBytes: sum('residentBytes'),
      peakResidentBytes: sum('peakResidentBytes'),
    }
  }

  async close(): Promise<void> {
    const { directory, profiles } = this.#folders
    // Brokers without a majority are slow to close, but a killed one writes no profile.
    const end = (broker: BrokerProcess): Promise<void> =>
      profiles === undefined ? broker.kill() : broker.close()
    await Promise.all(this.brokers.map(end))
    await rm(directory, { recursive: true })
  }
}

export function threeBrokers(folders: BenchFolders): Subject {
  return { store: undefined, name: 'three brokers', open: () => ProcessCluster.start(folders) }
}

/** Creates a topic with a replica on each broker, and waits until each leads a part of it. */
export async function createSpreadTopic(
  address: string,
  name: string,
  partitions: number,
  configs: Readonly<Record<string, string>> = {},
): Promise<void> {
  await createTopic(address, name, partitions, configs, BROKERS)
  await until(`each broker leads a partition of ${name}`, async () => {
    const leaders = new Set(await leadersOf(address, name))
    return leaders.size === BROKERS && !leaders.has(undefined)
  })
}
