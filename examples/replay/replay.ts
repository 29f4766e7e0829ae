/**
 * Replays a trace of commits and checks every answer; then restores from the bucket, crashes and
 * recovers, checks again, and prints the times. The exit code is 0 only if every answer was right.
 */
import { runCrash } from './crash-run.ts'
import { runMain } from './main-run.ts'
import { Mismatches } from './mismatches.ts'
import { parseOptions, type ReplayOptions, USAGE } from './options.ts'
import { PURPOSE, resultBlocks, setUpBlock } from './report.ts'
import type { RunContext } from './run-context.ts'
import { readAnswers, readTrace } from './trace.ts'
import { Workspace } from './workspace.ts'

function contextOf(options: ReplayOptions): RunContext {
  const { traceFolder, operationsMax, directory, isKept } = options
  return {
    options,
    trace: readTrace(traceFolder, operationsMax),
    answers: readAnswers(traceFolder),
    isWhole: operationsMax === undefined,
    workspace: new Workspace(directory, isKept),
    mismatches: new Mismatches(),
    say: line => process.stdout.write(`  ${line}\n`),
  }
}

/** Resolves with the exit code. */
async function run(options: ReplayOptions): Promise<number> {
  process.stdout.write(`${PURPOSE}\n`)
  const context = contextOf(options)
  process.stdout.write(`${setUpBlock(context)}\nrun 1: replay, reopen, restore\n`)
  const figures = await runMain(context)
  process.stdout.write('\nrun 2: crash\n')
  const crash = await runCrash(context)
  process.stdout.write(`\n${resultBlocks(context, figures, crash)}\n`)
  const { mismatches } = context
  if (mismatches.count === 0) {
    process.stdout.write('all results match the model\n')
    return 0
  }
  process.stdout.write(`${mismatches.count} wrong results\n${mismatches.lines().join('\n')}\n`)
  return 1
}

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2))
  if (options !== undefined) return run(options)
  process.stdout.write(USAGE)
  return 0
}

try {
  process.exitCode = await main()
} catch (error) {
  // process.exit(), because open metastores may keep the process running.
  process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`)
  process.exit(1)
}
