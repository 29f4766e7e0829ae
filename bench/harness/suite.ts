/** A suite, and one run of it: its folder, its figures and its report. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { runAgainst } from './against.ts'
import { Build } from './build.ts'
import { killChildren } from './child.ts'
import { type CommonValues, type Usage, UsageError } from './flags.ts'
import { htmlReport } from './html-report.ts'
import { type Case, type Figure, measure, WAYMARK } from './measure.ts'
import {
  buildsLegend,
  figureLines,
  machine,
  type SetUp,
  setUpHead,
  type Tool,
  targetSummary,
} from './report.ts'

export interface Suite<Values extends object = object> extends Usage<Values> {
  /** Variables that the process needs from its start. */
  readonly env?: Readonly<Record<string, string>>
  /** The last words of the report. */
  readonly closing?: string
  run(run: Run, flags: CommonValues & Values): Promise<void>
}

/** One run of a suite. */
export interface Run {
  /** Sizes for the tests. */
  readonly isSmall: boolean
  /** The run's own folder, which is deleted at its end. */
  readonly directory: string
  /** False where builds are compared: each is to have the same process. */
  readonly hasPeers: boolean
  wants(workload: string): boolean
  /** Names a store or a tool in the set-up. */
  uses(tool: Tool): void
  /** Names one that cannot be measured, and says why. */
  lacks(name: string, reason: string): void
  /** Measures and reports cases of one workload. Those given together take turns and are compared. */
  measure(...cases: Case[]): Promise<Figure[]>
  /** Adds fields to the JSON file, and replaces the page of --html. */
  attach(fields: object, page: string): void
}

export const HUGE_PAGES = { GLIBC_TUNABLES: 'glibc.malloc.hugetlb=1' }

/** Infers the values of the flags. */
export function defineSuite<Values extends object>(suite: Suite<Values>): Suite<Values> {
  return suite
}

export async function runSuite(
  name: string,
  suite: Suite,
  flags: CommonValues & { stores?: string; against?: readonly Build[] },
): Promise<void> {
  const { only, cases: endings, rounds, small: isSmall, json, html, directory, ...own } = flags
  // Now, so that a wrong path does not cost the figures of a long run.
  for (const file of [json, html]) if (file) mkdirSync(dirname(file), { recursive: true })
  const setUp: SetUp = {
    ...{ ...machine(), suite: name, rounds, isSmall, options: own },
    ...{ stores: [], missing: [] },
  }
  const figures: Figure[] = []
  let attached: { fields: object; page: string } | undefined
  const isChosen = ({ variant }: Case): boolean =>
    endings.length === 0 || endings.some(ending => endsLike(variant, ending))

  const run: Run = {
    isSmall,
    // Beside the large stores of a suite that has any, because hard links stay in a file system.
    directory: folderUntilExit(directory ?? flags.stores ?? tmpdir()),
    hasPeers: true,
    wants: workload => only.includes(workload),
    uses(tool) {
      setUp.stores.push(tool)
      if (!tool.name.startsWith(WAYMARK)) console.log(`  ${tool.name} ${tool.version}`)
    },
    lacks(name, reason) {
      setUp.missing.push({ name, reason })
      console.log(`  ${name} is NOT MEASURED: ${reason}`)
    },
    async measure(...all) {
      const cases = all.filter(isChosen)
      if (cases.length === 0) return []
      const [{ workload, roundCount = rounds }] = cases
      const title = suite.workloads[workload]
      if (figures.at(-1)?.workload !== workload) console.log(`\n${workload}: ${title}`)
      else console.log()
      const measured = await measure(title, roundCount, cases)
      figures.push(...measured)
      console.log(figureLines(measured).join('\n'))
      return measured
    },
    attach(fields, page) {
      attached = { fields, page }
    },
  }
  console.log(setUpHead(setUp))
  for (const value of Object.values(own).flat()) if (value instanceof Build) await value.prepare()
  const { against = [], ...plain } = flags
  if (against.length > 0) await runAgainst(run, against, { suite: name, flags: plain })
  else await suite.run(run, flags)
  if (figures.length === 0 && endings.length > 0) {
    throw new UsageError(`--cases fits no case of ${only.join(', ')}`)
  }

  const closing = suite.closing ?? targetSummary(figures)
  for (const text of [buildsLegend(figures), closing]) if (text !== '') console.log(`\n${text}`)
  const results = { setUp, figures, ...attached?.fields }
  if (json !== undefined) writeFileSync(json, `${JSON.stringify(results, null, 2)}\n`)
  if (html !== undefined) writeFileSync(html, attached?.page ?? htmlReport(setUp, figures))
}

/** @param ending `*` in it stands for any text, such as the commas that a LIST cannot have */
export function endsLike(text: string, ending: string): boolean {
  const parts = ending.split('*').map(part => part.replace(/\W/g, '\\$&'))
  return new RegExp(`${parts.join('.*')}$`).test(text)
}

/** The folder and all children go when the process ends, also by an error or by Ctrl-C. */
function folderUntilExit(parent: string): string {
  mkdirSync(parent, { recursive: true })
  const folder = mkdtempSync(join(parent, 'waymark-bench-'))
  process.on('exit', () => {
    killChildren()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  })
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  return folder
}
