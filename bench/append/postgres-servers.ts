/** The server processes of the peer PostgreSQL: a primary, alone or with streaming standbys. */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Postgres, startPostgres } from '../../broker/test/programs/postgres.ts'
import { freePorts } from '../../test/support/free-ports.ts'
import { cpuUsOf } from '../harness/counts.ts'
import { sum } from '../harness/statistics.ts'
import type { Address } from './postgres-pool.ts'
import { PLANNER } from './postgres-schema.ts'

/** fsync and synchronous_commit are on by default. All data fits, and no checkpoint is due. */
export const SETTINGS = [
  'shared_buffers=1GB',
  'max_wal_size=16GB',
  'checkpoint_timeout=1h',
  ...PLANNER,
]
/** These keep the socket and all other files in the server's own folder. */
const OWN_FILES = ['unix_socket_directories=.', 'dynamic_shared_memory_type=mmap']
/** A commit waits for the disks of two of the three servers, as Waymark's does. */
const REPLICATED = ['ssl=on', 'synchronous_standby_names=ANY 1 (*)']
const HOST = '127.0.0.1'
const CERTIFICATES = join(import.meta.dirname, '../../../test/main/net/certificates')

const pem = (name: string): string => readFileSync(join(CERTIFICATES, name), 'utf8')

export class PostgresServers implements AsyncDisposable {
  /** The primary is the first. */
  readonly #all: Postgres[] = []
  /** For a run that ends by an error or by Ctrl-C. The servers are killed before this runs. */
  readonly #removeData = (): void => {
    for (const { directory } of this.#all) {
      rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
    }
  }

  /**
   * With standbys, the clients and the standbys connect over loopback with TLS.
   * @returns the primary's address
   */
  async start(parent: string, logFolder: string, standbys: number): Promise<Address> {
    process.on('exit', this.#removeData)
    const ports = await freePorts(1 + standbys)
    const settings = [...SETTINGS, ...OWN_FILES, ...(standbys > 0 ? REPLICATED : [])]
    const files = { 'server.crt': pem('member.pem'), 'server.key': pem('member.key') }
    const follows = `primary_conninfo=host=${HOST} port=${ports[0]} user=postgres sslmode=require`
    for (const port of ports) {
      const own =
        port === ports[0]
          ? { settings, files }
          : { settings: [...settings, follows], standbyOf: ports[0] }
      const logFile = join(logFolder, `postgres-${port}.log`)
      this.#all.push(await startPostgres(port, logFile, { parent, ...own }))
    }
    if (standbys === 0) return { host: this.#all[0].directory, port: ports[0], ssl: false }
    // The certificate is signed by this authority, but names no host.
    const ssl = { ca: pem('authority.pem'), checkServerIdentity: () => undefined }
    return { host: HOST, port: ports[0], ssl }
  }

  cpuUs(): number {
    const pids = this.#all.flatMap(({ pid }) => {
      const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').match(/\d+/g)
      return [pid, ...(children ?? []).map(Number)]
    })
    return sum(pids.map(cpuUsOf))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#all.map(server => server[Symbol.asyncDispose]()))
    process.off('exit', this.#removeData)
  }
}
