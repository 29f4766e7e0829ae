/** The types of a suite and of its run. */
import type { CommonValues, Usage } from './flags.ts'
import type { Case, Figure } from './measure.ts'
import type { Tool } from './report.ts'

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

/** @param ending `*` in it stands for any text, such as the commas that a LIST cannot have */
export function endsLike(text: string, ending: string): boolean {
  const parts = ending.split('*').map(part => part.replace(/\W/g, '\\$&'))
  return new RegExp(`${parts.join('.*')}$`).test(text)
}
