/** Three members and two stateless brokers, each a `waymark-broker` of the installed package. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { BUCKET, s3Options } from '../../../../test/s3/s3-server.ts'
import { freePorts } from '../../../../test/support/free-ports.ts'
import { Scrape } from '../../../../test/support/scrape.ts'
import { installPackages } from '../../support/installed-package.ts'
import { BATCH_BYTES, ORDERS, PARTITIONS, type Topics, UPKEEP_MS } from './plan.ts'
import type { Processes } from './processes.ts'

export const MEMBERS: readonly number[] = [1, 2, 3]
export const STATELESS: readonly number[] = [4, 5]
export const BROKERS: readonly number[] = [...MEMBERS, ...STATELESS]
const HOST = '127.0.0.1'
const PORTS = ['kafka', 'store', 'status'] as const
/** By default, no object would be deleted within the soak. */
const EARLY_COLLECTION = {
  flushIntervalMs: 20_000,
  garbageDelayMs: 30_000,
  garbageIntervalMs: 10_000,
  preregistrationTtlMs: 120_000,
}
/** Node 24 shrinks the young generation in an outage, and regrows it by 130 MB, like a leak. */
const SMALL_YOUNG_GENERATION = '--max-semi-space-size=16'

export interface BrokerState {
  readonly residentBytes: number
  readonly metrics: Scrape
}

export class Cluster {
  readonly #processes: Processes
  readonly #directory: string
  readonly #endpoint: string
  readonly #topics: Topics
  readonly #clusterId = randomUUID()
  readonly #live = new Map<number, ChildProcess>()
  #ports: number[] = []

  constructor(processes: Processes, directory: string, endpoint: string, topics: Topics) {
    this.#processes = processes
    this.#directory = directory
    this.#endpoint = endpoint
    this.#topics = topics
  }

  get servers(): string {
    return BROKERS.map(id => `${HOST}:${this.#portOf(id, 'kafka')}`).join()
  }

  async open(): Promise<void> {
    await installPackages(this.#directory)
    this.#ports = await freePorts(PORTS.length * BROKERS.length)
    await Promise.all(MEMBERS.map(id => this.start(id)))
    await Promise.all(STATELESS.map(id => this.start(id)))
  }

  async start(id: number): Promise<void> {
    const config = join(this.#directory, `broker-${id}.json`)
    await writeFile(config, JSON.stringify(this.#configOf(id)))
    const program = join(this.#directory, 'node_modules/waymark/broker/dist/cli.js')
    const command = [process.execPath, SMALL_YOUNG_GENERATION, program, '--config', config]
    const child = this.#processes.start(`broker ${id}`, [...command, '--log-level', 'warn'])
    createInterface(child.stdout as Readable).on('line', line =>
      this.#processes.note(`broker ${id}: ${line}`),
    )
    await this.#processes.until(`broker ${id} is healthy`, () =>
      this.#get(id, 'healthz').then(Boolean, () => false),
    )
    this.#live.set(id, child)
  }

  async kill(id: number): Promise<void> {
    const child = this.#live.get(id) as ChildProcess
    this.#live.delete(id)
    await this.#processes.kill(child)
  }

  /** @returns undefined for a killed broker. The others must serve their metrics in any fault. */
  async stateOf(id: number): Promise<BrokerState | undefined> {
    if (!this.#live.has(id)) return undefined
    try {
      const metrics = new Scrape(await this.#get(id, 'metrics'), 'waymark_broker_')
      return { residentBytes: metrics.sum('resident_bytes'), metrics }
    } catch (error) {
      if (this.#live.has(id)) throw error
      return undefined
    }
  }

  async #get(id: number, path: string): Promise<string> {
    const url = `http://${HOST}:${this.#portOf(id, 'status')}/${path}`
    const response = await fetch(url, { headers: { connection: 'close' } })
    const text = await response.text()
    assert.ok(response.ok, text)
    return text
  }

  #configOf(nodeId: number): object {
    const members = MEMBERS.map(id => ({ nodeId: id, host: HOST, port: this.#portOf(id, 'store') }))
    const listen = { host: HOST, port: this.#portOf(nodeId, 'store') }
    // Each broker has its own zone, by which load.py gives it a share of the clients.
    const place = { members, rack: `zone-${nodeId}` }
    const topics = Object.entries(this.#topics).map(([name, { limits }]) => {
      const { retentionMs = -1, retentionBytes = -1 } = limits
      return [name, { configs: { 'retention.ms': retentionMs, 'retention.bytes': retentionBytes } }]
    })
    return {
      listen: { host: HOST, port: this.#portOf(nodeId, 'kafka') },
      http: { host: HOST, port: this.#portOf(nodeId, 'status') },
      partitions: PARTITIONS,
      topicDefaults: { 'waymark.leaderless': true, 'max.message.bytes': BATCH_BYTES },
      topics: { ...Object.fromEntries(topics), [ORDERS]: {} },
      upkeep: { intervalMs: UPKEEP_MS },
      metastore: {
        dataDir: `broker-${nodeId}`,
        objectStore: `s3://${BUCKET}`,
        s3: s3Options(this.#endpoint),
        clusterId: this.#clusterId,
        ...EARLY_COLLECTION,
        ...(STATELESS.includes(nodeId)
          ? { stateless: place }
          : { cluster: { ...place, nodeId, listen } }),
      },
    }
  }

  #portOf(nodeId: number, use: (typeof PORTS)[number]): number {
    return this.#ports[(nodeId - 1) * PORTS.length + PORTS.indexOf(use)]
  }
}
