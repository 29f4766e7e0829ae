/** Debian's PostgreSQL on loopback, with a database of its own. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chown, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { Child } from '../chaos/child.ts'
import { eventually } from '../history/topic-client.ts'

const HOME = '/usr/lib/postgresql/15/bin'
const NOBODY = 65534
const isRoot = process.getuid?.() === 0
/** PostgreSQL refuses to run as root. */
const AS_USER = isRoot
  ? ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups']
  : []

const execute = ([program, ...args]: string[]) => promisify(execFile)(program, args, { cwd: '/' })

export function whyNoPostgres(): string | undefined {
  return existsSync(join(HOME, 'postgres')) ? undefined : "Debian's postgresql-15 is missing"
}

/** The server logs its changes for Debezium, and syncs nothing. */
const FOR_TESTS = ['wal_level=logical', 'fsync=off', 'unix_socket_directories=']

export interface Postgres extends AsyncDisposable {
  /** The parent of all the server's processes. */
  readonly pid: number
  readonly directory: string
  sql(statements: string): Promise<unknown>
}

interface Options {
  /** Gets the server's folder. */
  readonly parent?: string
  readonly settings?: readonly string[]
  /** By name, the texts of further files in that folder, which only the server may read. */
  readonly files?: Readonly<Record<string, string>>
  /** The port of a primary. The server begins with a copy of its folder, and is a standby. */
  readonly standbyOf?: number
}

export async function startPostgres(
  port: number,
  logFile: string,
  { parent = tmpdir(), settings = FOR_TESTS, files = {}, standbyOf }: Options = {},
): Promise<Postgres> {
  const data = await mkdtemp(resolve(parent, 'waymark-postgres-'))
  if (isRoot) await chown(data, NOBODY, NOBODY)
  const source = `host=127.0.0.1 port=${standbyOf} sslmode=disable`
  const create =
    standbyOf === undefined
      ? [join(HOME, 'initdb')]
      : [join(HOME, 'pg_basebackup'), '--checkpoint=fast', '-d', source]
  await execute([...AS_USER, ...create, '--no-sync', '-U', 'postgres', '-D', data])
  const signal = standbyOf === undefined ? {} : { 'standby.signal': '' }
  for (const [name, text] of Object.entries({ ...files, ...signal })) {
    await writeFile(join(data, name), text, { mode: 0o600 })
    if (isRoot) await chown(join(data, name), NOBODY, NOBODY)
  }
  const listen = ['-h', '127.0.0.1', '-p', `${port}`]
  const flags = [...listen, '-D', data, ...settings.flatMap(setting => ['-c', setting])]
  // A standby looks for a client certificate in its home, and fails if it cannot enter that.
  const options = { logFile, onLine() {}, env: { HOME: data } }
  const server = new Child([...AS_USER, join(HOME, 'postgres'), ...flags], options)
  const sql = (statements: string) =>
    execute([join(HOME, 'psql'), ...listen, '-U', 'postgres', '-c', statements])
  const answers = () => sql('select 1').then(Boolean, () => false)
  await eventually(() => 'the start of PostgreSQL', answers)
  return {
    pid: server.pid as number,
    directory: data,
    sql,
    async [Symbol.asyncDispose]() {
      // SIGKILL would leave its other processes.
      server.signal('SIGQUIT')
      await server.ended
      await rm(data, { recursive: true })
    },
  }
}
