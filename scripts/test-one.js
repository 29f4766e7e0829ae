/**
 * `npm run test:one -- <path or word>... [--name <pattern>] [--watch]` compiles what has changed,
 * and runs the test files that fit (test/runner/choose.ts). It neither lints nor checks types.
 * With --watch it does so again after each change of a source, until Ctrl-C.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { sourceStamps } from './compile.js'

const WATCH_INTERVAL_MS = 300

const isWatching = process.argv.includes('--watch')
const args = process.argv.slice(2).filter(arg => arg !== '--watch')
let child

/** @returns the exit code */
async function node(...command) {
  child = spawn(process.execPath, command, { stdio: 'inherit' })
  const [code] = await once(child, 'exit')
  return code ?? 1
}

if (args.length === 0) {
  console.error('npm run test:one -- <path or word>... [--name <pattern>] [--watch]')
  process.exit(2)
}
process.on('SIGTERM', () => {
  child?.kill()
  process.exit(1)
})
do {
  const stamps = sourceStamps()
  process.exitCode =
    (await node('scripts/build.js', 'changed')) || (await node('.build/test/run.js', ...args))
  if (isWatching) console.log('Waits for a change of a source. Ctrl-C ends it.')
  while (isWatching && isDeepStrictEqual(sourceStamps(), stamps)) await sleep(WATCH_INTERVAL_MS)
} while (isWatching)
