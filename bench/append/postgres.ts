/** PostgreSQL as a peer: Debian's server with durable commits, and a pool of connections to it. */
import { whyNoPostgres } from '../../broker/test/programs/postgres.ts'
import { pollUntil } from '../../src/main/base/waits.ts'
import type { Tool } from '../harness/report.ts'
import { INSTALL_PEERS, isInstalled, versionOf } from '../store/peers/peers.ts'
import type { LogStore } from './log-store.ts'
import { PostgresCalls } from './postgres-calls.ts'
import { CLIENT, Pool } from './postgres-pool.ts'
import { SCHEMA, STATEMENTS, type Statement } from './postgres-schema.ts'
import { PostgresServers, SETTINGS } from './postgres-servers.ts'

export const POSTGRES = 'PostgreSQL'
const WAITING = { everyMs: 20, timeoutMs: 120_000 }
/** Counts the standbys that a commit may wait for, that use TLS, and that have replayed so far. */
const STANDBYS_AT = `SELECT count(*)::int FROM pg_stat_replication JOIN pg_stat_ssl USING (pid)
  WHERE sync_state = 'quorum' AND ssl AND replay_lsn >= $1`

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
  readonly #servers: PostgresServers
  readonly #pool: Pool
  readonly #standbys: number

  private constructor(servers: PostgresServers, pool: Pool, standbys: number) {
    this.#servers = servers
    this.#pool = pool
    this.#standbys = standbys
  }

  /** @param parent gets the servers' folders. Under root, the user nobody must be able to enter it */
  static async start(
    parent: string,
    logFolder: string,
    connections: number,
    standbys = 0,
  ): Promise<PostgresStore> {
    const servers = new PostgresServers()
    const pool = new Pool(await servers.start(parent, logFolder, standbys), connections)
    const store = new PostgresStore(servers, pool, standbys)
    await pool.connect()
    // Without a standby, the commit of the schema would wait forever.
    await store.awaitCalm()
    await pool.query({ text: SCHEMA })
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
        settings: 'pipelined connections to a Unix socket, or with standbys over TLS',
      },
    ]
  }

  async setting(name: string): Promise<string> {
    const [[value]] = await this.#pool.query<[string]>({ text: `SHOW ${name}` })
    return value
  }

  createPartitions: LogStore['createPartitions'] = all => this.calls.createPartitions(all)

  settle(): Promise<void> {
    return this.awaitCalm()
  }

  /** Waits until the standbys have replayed all commits, but not for checkpoints or vacuum. */
  async awaitCalm(): Promise<void> {
    if (this.#standbys === 0) return
    const [values] = await this.#pool.query<[string]>({ text: 'SELECT pg_current_wal_flush_lsn()' })
    const haveReplayed = async (): Promise<boolean> =>
      (await this.#pool.query<[number]>({ text: STANDBYS_AT, values }))[0][0] === this.#standbys
    if (!(await pollUntil(haveReplayed, WAITING))) {
      throw new Error("PostgreSQL's standbys do not follow their primary")
    }
  }

  async flushedSequences(): Promise<number[]> {
    return []
  }

  serverCpuUs(): number {
    return this.#servers.cpuUs()
  }

  #query<Row>(name: Statement, values: unknown[]): Promise<Row[]> {
    this.statements.set(name, (this.statements.get(name) ?? 0) + 1)
    return this.#pool.query({ name, text: STATEMENTS[name], values })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#pool.end()
    await this.#servers[Symbol.asyncDispose]()
  }
}
