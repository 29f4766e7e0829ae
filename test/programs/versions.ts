/**
 * `npm run dev -- test:versions`: runs the first program of the README, the replay example and a
 * store under the permission model on every supported Node version.
 */
import { execFile } from 'node:child_process'
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { snippetsOf } from './docs/snippets.ts'
import { binaryOf, installBinaries, VERSIONS } from './node-binaries.ts'
import { underPermissionModel } from './permission-model.ts'

/** Ten times what a program takes on an idle machine. */
const TIMEOUT_MS = 120_000

const root = join(import.meta.dirname, '../../..')
const execute = promisify(execFile)

/** Below the project, where `import 'waymark'` finds the built package. */
const folderOf = (version: string): string => join(root, '.build/on-node', version)

/** @throws Error with all output, when the program fails or its output ends differently */
async function run(version: string, what: string, args: string[], end: string): Promise<void> {
  const node = binaryOf(version)
  const options = { cwd: folderOf(version), timeout: TIMEOUT_MS, killSignal: 'SIGKILL' } as const
  const ended = await execute(node, args, options).catch(error => error)
  if (!(ended instanceof Error) && ended.stdout.endsWith(end)) return
  const reason = ended.killed ? `did not end within ${TIMEOUT_MS / 1000} s` : 'failed'
  const wanted = `Its output must end with '${end.trim()}', and is:`
  const output = `${ended.stdout}${ended.stderr}`
  throw new Error(`${what} ${reason} on Node ${version}. ${wanted}\n${output}`)
}

const snippets = snippetsOf(await readFile(join(root, 'README.md'), 'utf8'))
const storeAt = snippets.findIndex(({ code }) => code.includes('Metastore.open'))
const [{ code }, { code: printed }] = snippets.slice(storeAt)
const quickStart = ['--input-type=module', '--eval', code]
const trace = join(root, 'examples/replay/data')
const program = join(root, '.build/examples/replay/replay.js')
const replay = [program, '--trace', trace, '--directory', '.', '--quiet', '--lookup-rounds=1']

async function testVersion(version: string): Promise<void> {
  await mkdir(join(folderOf(version), 'own'), { recursive: true })
  await run(version, 'the store of the README', quickStart, printed)
  await run(version, 'the replay example', replay, 'all results match the model\n')
  const restricted = underPermissionModel(version, folderOf(version))
  await run(version, 'a store under the permission model', ...restricted)
  console.log(`Node ${version}: the README, the replay example and the permission model are right`)
}

if (await installBinaries()) {
  // All at once: a replay often waits for the disk.
  for (const result of await Promise.allSettled(VERSIONS.map(testVersion))) {
    if (result.status === 'fulfilled') continue
    console.error(result.reason.message)
    process.exitCode = 1
  }
}
