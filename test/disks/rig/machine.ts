/** The disks and processes of one test, which end with it. */
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { skipFor } from '../../../broker/test/peers.ts'
import type { MetastoreOptions } from '../../../src/index.ts'
import { freePorts } from '../../support/free-ports.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { Disk, type DiskOptions } from './disk.ts'
import { FILE_SYSTEMS, type FileSystem, Namespace, whyNoDisks } from './namespace.ts'
import { Ledger, Nodes } from './nodes.ts'

const TEST_MS_MAX = 600_000
const HOST = '127.0.0.1'

export class Machine {
  readonly ledger: Ledger = new Ledger()
  readonly namespace: Namespace
  readonly type: FileSystem
  /** Outside all images. */
  readonly folder: string
  readonly #disks: Disk[] = []
  readonly #processes: Nodes[] = []

  constructor(namespace: Namespace, type: FileSystem, folder: string) {
    this.namespace = namespace
    this.type = type
    this.folder = folder
  }

  /** A disk without a file system, for a clone. */
  blankDisk(): Disk {
    const path = join(this.folder, `disk-${this.#disks.length + 1}`)
    const disk = new Disk(this.namespace, this.type, path)
    this.#disks.push(disk)
    return disk
  }

  async disk(options: DiskOptions = {}): Promise<Disk> {
    const disk = this.blankDisk()
    await disk.format(options)
    return disk
  }

  /** A new process, in which no node is open yet. */
  process(): Nodes {
    const nodes = new Nodes(this.namespace, this.ledger)
    this.#processes.push(nodes)
    return nodes
  }

  /** The options of a node on each of these disks. Several nodes are a cluster. */
  async optionsFor(disks: Disk[], more: Partial<MetastoreOptions> = {}) {
    const ports = await freePorts(disks.length)
    const members = ports.map((port, i) => ({ nodeId: i + 1, host: HOST, port }))
    const clusterId = randomUUID()
    return members.map(
      ({ nodeId, host, port }): MetastoreOptions => ({
        dataDir: join(disks[nodeId - 1].path, `node-${nodeId}`),
        objectStore: `file:${join(this.folder, 'bucket')}`,
        ...{ shards: 2, workers: 1, ioThreads: { min: 1, max: 1 } },
        ...(disks.length > 1 && {
          clusterId,
          cluster: { nodeId, listen: { host, port }, members },
        }),
        ...more,
      }),
    )
  }

  async close(): Promise<void> {
    await Promise.all(this.#processes.map(nodes => nodes.kill()))
    try {
      for (const disk of this.#disks) await disk.unmount()
    } finally {
      await this.namespace[Symbol.asyncDispose]()
      await rm(this.folder, { recursive: true })
    }
  }
}

/** Defines a test for each file system. It is skipped, with the reason, where it cannot run. */
export function testOnDisks(
  name: string,
  run: (machine: Machine) => Promise<void>,
  types: readonly FileSystem[] = FILE_SYSTEMS,
): void {
  for (const type of types) {
    const options = { skip: skipFor(whyNoDisks(type)), timeout: TEST_MS_MAX }
    test(`${type}: ${name}`, options, async t => {
      const machine = new Machine(await Namespace.open(), type, await temporaryDirectory())
      t.after(() => machine.close())
      await run(machine)
    })
  }
}
