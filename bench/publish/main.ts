/** `npm run dev -- bench:publish`: measures all figures of the manual, and writes them into it. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { list } from '../harness/flags.ts'
import { PAGES, withFigures } from './pages.ts'
import { RESULTS_FILE, Results } from './results.ts'
import { argumentsOf, RUN_NAMES, type RunName } from './runs.ts'

const ROOT = join(import.meta.dirname, '../../..')
const BENCH = join(import.meta.dirname, '../main.js')
const ONLY = list<RunName | 'none'>('the runs to measure', RUN_NAMES, [...RUN_NAMES, 'none'])

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

function measure(run: RunName, results: Results, stores: string | undefined): void {
  const folder = mkdtempSync(join(tmpdir(), 'waymark-figures-'))
  try {
    const json = join(folder, 'figures.json')
    const args = [BENCH, ...argumentsOf(run), '--json', json]
    if (run === 'scale' && stores !== undefined) args.push('--stores', stores)
    const { status } = spawnSync(process.execPath, args, { cwd: ROOT, stdio: 'inherit' })
    if (status !== 0) throw new Error(`the run ${run} has failed`)
    results.set(run, JSON.parse(readFileSync(json, 'utf8')))
  } finally {
    rmSync(folder, { recursive: true })
  }
}

const { only, stores } = new Command('npm run dev -- bench:publish')
  .description(`Measures the figures of ${PAGES.join(', ')}, and writes them there.`)
  .option('--only <LIST>', `${ONLY.about}, or none`, RUN_NAMES.join())
  .option('--stores <PATH>', 'keeps the filled stores of the run scale, and reuses them')
  .parse()
  .opts<{ only: string; stores?: string }>()

try {
  const results = new Results(read(RESULTS_FILE))
  for (const run of ONLY.parse(only).filter(name => name !== 'none')) {
    measure(run, results, stores)
    // After each run, so that --only can go on after a failure.
    writeFileSync(join(ROOT, RESULTS_FILE), results.toString())
  }
  const all = results.all()
  const texts = PAGES.map(page => withFigures(read(page), all))
  for (const [i, page] of PAGES.entries()) writeFileSync(join(ROOT, page), texts[i])
} catch (error) {
  console.error(`error: ${(error as Error).message}`)
  process.exitCode = 1
}
