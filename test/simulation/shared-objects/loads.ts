/** Dumps and loads on simulated machines. After a killed load, the operator first starts a node. */
import assert from 'node:assert/strict'
import type { RestorePoint } from '../../../src/api.ts'
import { type Logger, SILENT } from '../../../src/main/base/logger.ts'
import { DataDir } from '../../../src/main/bootstrap/data-dir.ts'
import { openCluster } from '../../../src/main/bootstrap/open-cluster.ts'
import { readState } from '../../../src/main/cli/offline/dump.ts'
import { loadDump } from '../../../src/main/cli/offline/load.ts'
import type { CheckedOptions } from '../../../src/main/options/options.ts'
import type { IoRunner } from '../../../src/main/threads/io-pool.ts'
import { linesOf } from '../../main/cli/offline/dumping.ts'
import type { Cluster } from './cluster.ts'

function loggerInto(warnings: string[]): Logger {
  return { ...SILENT, warn: (_, text) => void warnings.push(text) }
}

export class Dump {
  readonly source: Cluster
  readonly at: RestorePoint
  #lines: string[] | undefined

  constructor(source: Cluster, at: RestorePoint = 'latest') {
    this.source = source
    this.at = at
  }

  /** The first call that succeeds makes the dump. */
  async lines(io: IoRunner): Promise<string[]> {
    if (this.#lines !== undefined) return this.#lines
    const state = await readState(io, { clusterId: this.source.file.clusterId, at: this.at })
    const lines = await linesOf(io, state)
    this.#lines = lines
    return lines
  }
}

/** It is forced, so its warnings have what would refuse it. */
export class Load {
  readonly dump: Dump
  readonly factor: number
  readonly warnings: string[] = []
  refusedStarts = 0
  acceptsMissing = false
  #hasReadRows = false

  constructor(dump: Dump, factor: number) {
    this.dump = dump
    this.factor = factor
  }

  get hasMissedObjects(): boolean {
    return /the bucket lacks \d+ object/.test(String(this.warnings))
  }

  /** One attempt, in one life of the machine. */
  async run(io: IoRunner, options: CheckedOptions): Promise<void> {
    if (this.#hasReadRows) {
      await this.#expectNoStart(io, options)
      await this.#expectNoStart(io, { ...options, dataDir: `${options.dataDir}-of-another` })
    }
    const lines = this.#watched(await this.dump.lines(io))
    const logger = loggerInto(this.warnings)
    await loadDump(io, { ...options, logger }, lines, {
      factor: this.factor,
      isForced: true,
      objectCheck: { acceptsMissing: this.acceptsMissing },
    })
  }

  *#watched([header, ...rows]: string[]): Generator<string> {
    yield header
    this.#hasReadRows = true
    yield* rows
  }

  async #expectNoStart(io: IoRunner, options: CheckedOptions): Promise<void> {
    const dataDir = await DataDir.open(options.dataDir)
    await assert.rejects(openCluster(options, dataDir, io), { code: 'CONFLICT' })
    dataDir.close()
    this.refusedStarts++
  }
}
