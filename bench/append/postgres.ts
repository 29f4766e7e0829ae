/** PostgreSQL as a peer: Debian's server with durable commits, and a pool on its Unix socket. */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Postgres, startPostgres, whyNoPostgres } from '../../broker/test/programs/postgres.ts'
import { freePorts } from '../../test/support/free-ports.ts'
import { cpuUsOf } from '../harness/counts.ts'
import type { Tool } from '../harness/report.ts'
import { sum } from '../harness/statistics.ts'
import { INSTALL_PEERS, isInstalled, versionOf } from '../store/peers/peers.ts'
import type { LogStore } from './log-store.ts'
import { PostgresCalls } from './postgres-calls.ts'
import { CLIENT, Pool } from './postgres-pool.ts'
import { PLANNER, SCHEMA, STATEMENTS, type Statement } from './postgres-schema.ts'

export const POSTGRES = 'PostgreSQL'
/** fsync and synchronous_commit are on by default. All data fits, and no checkpoint is due. */
const SETTINGS = ['shared_buffers=1GB', 'max_wal_size=16GB', 'checkpoint_timeout=1h', ...PLANNER]
/** These keep the socket and all other files in the server's own folder. */
const OWN_FILES = ['unix_socket_directories=.', 'dynamic_shared_memory_type=mmap']

export function whyNoPostgresPeer(): string | undefined {
  const why = whyNoPostgres()
  if (why !== undefined) return `${why}. Run \`.ci/install postgres\`.`
  return isInstalled(CLIENT) ? undefined : `${CLIENT} is not installed. Run \`${INSTALL_PEERS}\`.`
}

export class PostgresStore implements LogStore {
  readonly name = POSTGRES
  readonly calls = new PostgresCalls((name, values) => this.#query(name, values))
  /** How often each statement was sent. */
  readonly statements = new Map<Statement, number>()
  readonly #server: Postgres
  readonly #pool: Pool
  /** For a run that ends by an error or by Ctrl-C. The server is killed before this runs. */
  readonly #removeData = (): void =>
    rmSync(this.#server.directory, { recursive: true, force: true, maxRetries: 5 })

  private constructor(server: Postgres, pool: Pool) {
    this.#server = server
    this.#pool = pool
    process.on('exit', this.#removeData)
  }

  /** @param parent gets the server's folder. Under root, the user nobody must be able to enter it */
  static async start(
    parent: string,
    logFolder: string,
    connections: number,
  ): Promise<PostgresStore> {
    const [port] = await freePorts(1)
    const options = { parent, settings: [...SETTINGS, ...OWN_FILES] }
    const server = await startPostgres(port, join(logFolder, 'postgres.log'), options)
    const store = new PostgresStore(server, new Pool(server.directory, port, connections))
    await store.#pool.connect()
    await store.#pool.query({ text: SCHEMA })
    return store
  }

  /** The server and its client library, for the set-up. */
  async tools(): Promise<Tool[]> {
    const [version] = (await this.setting('server_version')).split(' ')
    return [
      { name: POSTGRES, version, settings: SETTINGS.join(', ') },
      {
        name: CLIENT,
        version: versionOf(CLIENT),
        settings: 'pipelined connections to a Unix socket',
      },
    ]
  }

  async setting(name: string): Promise<string> {
    const [[value]] = await this.#pool.query<[string]>({ text: `SHOW ${name}` })
    return value
  }

  createPartitions: LogStore['createPartitions'] = all => this.calls.createPartitions(all)

  /** Checkpoints and vacuum are not waited for. */
  async settle(): Promise<void> {}

  serverCpuUs(): number {
    const { pid } = this.#server
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').match(/\d+/g) ?? []
    return sum([pid, ...children.map(Number)].map(cpuUsOf))
  }

  #query<Row>(name: Statement, values: unknown[]): Promise<Row[]> {
    this.statements.set(name, (this.statements.get(name) ?? 0) + 1)
    return this.#pool.query({ name, text: STATEMENTS[name], values })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#pool.end()
    await this.#server[Symbol.asyncDispose]()
    process.off('exit', this.#removeData)
  }
}
