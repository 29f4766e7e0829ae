/** Debian's PostgreSQL on loopback, with a database of its own that logs its changes. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chown, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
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

export interface Postgres extends AsyncDisposable {
  sql(statements: string): Promise<unknown>
}

export async function startPostgres(port: number, logFile: string): Promise<Postgres> {
  const data = await mkdtemp(join(tmpdir(), 'waymark-postgres-'))
  if (isRoot) await chown(data, NOBODY, NOBODY)
  await execute([...AS_USER, join(HOME, 'initdb'), '--no-sync', '-U', 'postgres', '-D', data])
  const settings = ['wal_level=logical', 'fsync=off', 'unix_socket_directories=']
  const listen = ['-h', '127.0.0.1', '-p', `${port}`]
  const flags = [...listen, '-D', data, ...settings.flatMap(setting => ['-c', setting])]
  const server = new Child([...AS_USER, join(HOME, 'postgres'), ...flags], { logFile, onLine() {} })
  const sql = (statements: string) =>
    execute([join(HOME, 'psql'), ...listen, '-U', 'postgres', '-c', statements])
  const answers = () => sql('select 1').then(Boolean, () => false)
  await eventually(() => 'the start of PostgreSQL', answers)
  return {
    sql,
    async [Symbol.asyncDispose]() {
      // SIGKILL would leave its other processes.
      server.signal('SIGQUIT')
      await server.ended
      await rm(data, { recursive: true })
    },
  }
}
