/**
 * npm run dev -- test:mutants: runs every suite on every mutant and says which suite kills which.
 *   --write       also writes the results as tables, to .build/mutants.md
 *   --first       stops at the first suite that kills a mutant, beginning with the quickest
 *   --only words  only mutants with these words in their names
 */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { type Ending, Workshop } from '../../../mutants/workshop.ts'
import { projectRoot } from '../../../support/project-root.ts'
import { changeOf, type Mutant } from './mutant.ts'
import { mutantPage, survivors } from './mutant-table.ts'
import { CHAPTERS } from './mutants.ts'
import { type Suite, suitesIn } from './suites.ts'

const PROCESSES_MAX = 2
/** A program may take this long, and this many times as long as on the unchanged core. */
const LIMIT_MS = 20_000
const LIMIT_FACTOR = 5

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

/** At most PROCESSES_MAX at a time; results in the order of the items. */
async function each<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = []
  const rest = items.entries()
  const one = async (): Promise<void> => {
    for (const [i, item] of rest) results[i] = await work(item)
  }
  await Promise.all(Array.from({ length: PROCESSES_MAX }, one))
  return results
}

/** Runs the suite's programs until one does not pass. */
async function runSuite(workshop: Workshop, suite: Suite, limitMs: number): Promise<Ending> {
  for (const path of suite.programs) {
    const ending = await workshop.run({ path, limitMs, environment: suite.environment })
    if (ending !== 'passed') return ending
  }
  return 'passed'
}

/** @returns the endings up to the first suite that does not pass */
async function untilKilled(
  suites: readonly Suite[],
  run: (suite: Suite) => Promise<Ending>,
): Promise<Ending[]> {
  const endings: Ending[] = []
  for (const suite of suites) {
    endings.push(await run(suite))
    if (endings.at(-1) !== 'passed') break
  }
  return endings
}

/** How long each suite may take. @throws Error when one fails on the unchanged core */
async function limits(workshop: Workshop, suites: readonly Suite[]): Promise<Map<Suite, number>> {
  const limitOf = new Map<Suite, number>()
  await each(suites, async suite => {
    const start = performance.now()
    const ending = await runSuite(workshop, suite, 600_000)
    if (ending !== 'passed') throw new Error(`${suite.name} ${ending} on the unchanged core`)
    limitOf.set(suite, LIMIT_MS + LIMIT_FACTOR * (performance.now() - start))
  })
  return limitOf
}

async function runMutants(root: string, workshop: Workshop): Promise<void> {
  const { values } = parseArgs({
    options: {
      write: { type: 'boolean', default: false },
      first: { type: 'boolean', default: false },
      only: { type: 'string', default: '' },
    },
  })
  if (values.write && values.first) throw new Error('--write needs all suites: leave out --first')
  const mutants = CHAPTERS.flatMap(chapter => chapter.mutants).filter(({ name }) =>
    name.includes(values.only),
  )
  const suites = suitesIn(root, workshop.folder)
  const limitOf = await limits(workshop, suites)
  const limitFor = (suite: Suite): number => limitOf.get(suite) ?? LIMIT_MS
  const run = (suite: Suite): Promise<Ending> => runSuite(workshop, suite, limitFor(suite))
  if (values.first) suites.sort((a, b) => limitFor(a) - limitFor(b))
  say(`${mutants.length} mutants; suites: ${suites.map(({ name }) => name).join(', ')}`)
  const endings = new Map<Mutant, Ending[]>()
  for (const mutant of mutants) {
    const all = await workshop.with(changeOf(mutant), () =>
      values.first ? untilKilled(suites, run) : each(suites, run),
    )
    endings.set(mutant, all)
    const by = all.flatMap((ending, i) =>
      ending === 'passed' ? [] : [`${suites[i].name}${ending === 'late' ? ' (late)' : ''}`],
    )
    say(`${by.length === 0 ? 'SURVIVES' : 'killed'}  ${mutant.name}: ${by.join(', ') || 'by none'}`)
  }
  if (values.write && values.only === '') {
    const page = join(root, '.build/mutants.md')
    await writeFile(page, mutantPage(CHAPTERS, suites, endings))
  }
  const alive = survivors(endings)
  say(`${endings.size - alive.length} killed, ${alive.length} survive`)
  for (const { name } of alive) say(`survives: ${name}`)
  process.exitCode = alive.length > 0 ? 1 : 0
}

await runMutants(projectRoot, await Workshop.open(projectRoot))
