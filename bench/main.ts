/** `npm run bench -- <suite> [options]`: the one program of all benchmarks (docs/run/benchmarks.md). */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { parseFlags, UsageError } from './harness/flags.ts'
import { runSuite } from './harness/run-suite.ts'
import { SUITES } from './suites.ts'

const HELP = `Usage: npm run bench -- <suite> [options]

Measures Waymark on this machine, and checks every answer.

Suites:
${Object.entries(SUITES)
  .map(([name, [about]]) => `  ${name.padEnd(12)}${about}`)
  .join('\n')}

Examples:
  npm run bench                               the suite quick
  npm run bench -- store --help               the workloads and options of a suite
  npm run bench -- store --only get,commit    some of its workloads
  npm run bench -- broker --small             shows that a suite works, measures nothing

Options without a suite are those of store. docs/run/benchmarks.md has figures to compare with.`

async function main(args: string[]): Promise<void> {
  const [first = 'quick'] = args
  if (['--help', '-h', 'help'].includes(first)) return console.log(HELP)
  const [name, rest] = first.startsWith('-') ? ['store', args] : [first, args.slice(1)]
  if (!Object.hasOwn(SUITES, name)) {
    throw new UsageError(`the suite must be of ${Object.keys(SUITES).join(', ')}, not '${name}'`)
  }
  const [about, load] = SUITES[name]
  const { suite } = await load()
  const flags = parseFlags(name, about, suite, rest)
  const lacking = Object.entries(suite.env ?? {}).filter(([variable]) => !(variable in process.env))
  if (lacking.length > 0 && !flags.small) await startAgain(Object.fromEntries(lacking))
  else await runSuite(name, suite, flags)
}

/** The C library reads its variables only when a process starts. */
async function startAgain(env: NodeJS.ProcessEnv): Promise<void> {
  const args = [...process.execArgv, ...process.argv.slice(1)]
  const child = spawn(process.execPath, args, { stdio: 'inherit', env: { ...process.env, ...env } })
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => child.kill(signal))
  const [code] = await once(child, 'exit')
  process.exitCode = code ?? 1
}

try {
  await main(process.argv.slice(2))
} catch (error) {
  console.error(error instanceof UsageError ? `error: ${error.message}` : error)
  // Open stores and threads would keep the process alive.
  process.exit(1)
}
