/** Three members and a stateless broker, each in a process that runs the installed package. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { basename, join } from 'node:path'
import { build } from 'esbuild'
import type { Address } from '../../../../examples/leaderless/messages.ts'
import { BUCKET, s3Options } from '../../../../test/s3/s3-server.ts'
import { freePorts } from '../../../../test/support/free-ports.ts'
import { projectRoot } from '../../../../test/support/project-root.ts'
import { Scrape } from '../../../../test/support/scrape.ts'
import { installPackages } from '../../support/installed-package.ts'
import type { Control, Report, Setup } from './broker-process.ts'
import type { Processes } from './processes.ts'

export const MEMBERS: readonly number[] = [1, 2, 3]
export const STATELESS = 4
export const BROKERS: readonly number[] = [...MEMBERS, STATELESS]
const HOST = '127.0.0.1'
const PORTS = ['kafka', 'store', 'status'] as const
/** By default, no object would be deleted within the soak. */
const EARLY_COLLECTION = {
  flushIntervalMs: 20_000,
  garbageDelayMs: 30_000,
  garbageIntervalMs: 10_000,
  preregistrationTtlMs: 120_000,
}

export interface BrokerState {
  readonly residentBytes: number
  readonly metrics: Scrape
}

export class Cluster {
  readonly #processes: Processes
  readonly #directory: string
  readonly #endpoint: string
  readonly #clusterId = randomUUID()
  readonly #live = new Map<number, ChildProcess>()
  readonly #reports = new Map<number, Report>()
  #ports: number[] = []
  #maintains = true

  constructor(processes: Processes, directory: string, endpoint: string) {
    this.#processes = processes
    this.#directory = directory
    this.#endpoint = endpoint
  }

  get servers(): string {
    return BROKERS.map(id => `${HOST}:${this.#addressOf(id, 'kafka').port}`).join()
  }

  /** The CPU time of the brokers' present processes. The servers and clients take the rest. */
  get cpuSeconds(): number {
    return [...this.#reports.values()].reduce((sum, report) => sum + report.cpuSeconds, 0)
  }

  async open(): Promise<void> {
    await installPackages(this.#directory)
    await build({
      entryPoints: [join(projectRoot, 'broker/test/leaderless/soak/broker-process.ts')],
      outfile: join(this.#directory, 'broker.mjs'),
      bundle: true,
      format: 'esm',
      packages: 'external',
      // The checkout's config would resolve the package to its sources.
      tsconfigRaw: {},
    })
    this.#ports = await freePorts(PORTS.length * BROKERS.length)
    await Promise.all(MEMBERS.map(id => this.start(id)))
    await this.start(STATELESS)
  }

  async start(id: number): Promise<void> {
    const program = [join(this.#directory, 'broker.mjs'), JSON.stringify(this.#setupOf(id))]
    const child = this.#processes.start(`broker ${id}`, [process.execPath, ...program])
    this.#reports.delete(id)
    child.on('message', (report: Report) => this.#reports.set(id, report))
    await this.#processes.until(`broker ${id} listens`, () => this.#reports.has(id))
    const loaded = (this.#reports.get(id) as Report).packageUrl
    assert.ok(loaded.includes(`${basename(this.#directory)}/node_modules/waymark/`), loaded)
    this.#live.set(id, child)
    this.#announce()
  }

  async kill(id: number): Promise<void> {
    const child = this.#live.get(id) as ChildProcess
    this.#live.delete(id)
    await this.#processes.kill(child)
    this.#announce()
  }

  setMaintenance(isOn: boolean): void {
    this.#maintains = isOn
    this.#announce()
  }

  /** @returns undefined for a killed broker. The others must serve their metrics in any fault. */
  async stateOf(id: number): Promise<BrokerState | undefined> {
    if (!this.#live.has(id)) return undefined
    try {
      const url = `http://${HOST}:${this.#addressOf(id, 'status').port}/metrics`
      const response = await fetch(url, { headers: { connection: 'close' } })
      const text = await response.text()
      assert.ok(response.ok, text)
      const { residentBytes } = this.#reports.get(id) as Report
      return { residentBytes, metrics: new Scrape(text, 'waymark_broker_') }
    } catch (error) {
      if (this.#live.has(id)) throw error
      return undefined
    }
  }

  #setupOf(nodeId: number): Setup {
    const members = MEMBERS.map(id => this.#addressOf(id, 'store'))
    const listen = { host: HOST, port: this.#addressOf(nodeId, 'store').port }
    return {
      options: {
        dataDir: join(this.#directory, `broker-${nodeId}`),
        objectStore: `s3://${BUCKET}`,
        s3: s3Options(this.#endpoint),
        clusterId: this.#clusterId,
        shards: MEMBERS.length,
        sharedObjects: true,
        ...EARLY_COLLECTION,
        ...(nodeId === STATELESS
          ? { stateless: { members } }
          : { cluster: { nodeId, listen, members } }),
      },
      address: this.#addressOf(nodeId, 'kafka'),
      statusPort: this.#addressOf(nodeId, 'status').port,
      control: this.#control(),
    }
  }

  #addressOf(nodeId: number, use: (typeof PORTS)[number]): Address {
    return {
      nodeId,
      host: HOST,
      port: this.#ports[(nodeId - 1) * PORTS.length + PORTS.indexOf(use)],
    }
  }

  #control(): Control {
    const live = BROKERS.filter(id => this.#live.has(id)).map(id => this.#addressOf(id, 'kafka'))
    return { live, maintains: this.#maintains }
  }

  #announce(): void {
    for (const child of this.#live.values()) child.send(this.#control())
  }
}
