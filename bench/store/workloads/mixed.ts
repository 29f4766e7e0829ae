/**
 * A call in a program that makes all kinds of calls, against the same in one that makes nothing
 * else. V8 compiles code for the shapes and numbers that it has seen, and never forgets them. So
 * each program is a process of its own, on a copy of a store that this process has filled.
 */
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { Answers } from '../../harness/answers.ts'
import { Child } from '../../harness/child.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import type { Case, Round } from '../../harness/measure.ts'
import { BASELINE } from '../../harness/targets.ts'
import type { BenchContext } from '../context.ts'
import type { ProgramRound, ProgramSettings } from '../mixed/run-program.ts'
import { putRecords, TIMED_CALLS } from '../mixed/timed-calls.ts'
import type { Group } from '../support/committer.ts'
import { LookupExtents } from '../support/lookup-extents.ts'

const PROGRAM = new URL('../mixed/run-program.js', import.meta.url)
/** With more, waits for memory would hide what the code costs. */
const EXTENTS_MAX = 100_000
const FILL_IN_FLIGHT = 16

export async function runMixed(context: BenchContext): Promise<void> {
  const filled = join(context.directory, 'filled')
  const groups = await fill(filled, context)
  const programOf = (name: string, isMixed: boolean): Program => {
    const folder = join(context.directory, name)
    return new Program(filled, groups, { folder, isMixed, isSmall: context.isSmall })
  }
  for (const [at, [call, { unit }]] of Object.entries(TIMED_CALLS).entries()) {
    await using alone = programOf(`alone-${at}`, false)
    await using mixed = programOf(`mixed-${at}`, true)
    const caseOf = (program: Program, how: string): Case => ({
      ...{ workload: 'mixed', variant: `${how}: ${call}`, unit },
      run: () => program.round(call),
    })
    await context.measure(
      { ...caseOf(alone, 'alone'), isBaseline: true },
      { ...caseOf(mixed, 'mixed'), targets: [{ beside: BASELINE, must: 0.9, aim: 1 }] },
    )
  }
}

async function fill(folder: string, context: BenchContext): Promise<readonly Group[]> {
  const rows = Math.min(context.rows, EXTENTS_MAX)
  await using extents = await LookupExtents.open(folder, { ...context, rows }, { durability: 'os' })
  const partitions = extents.groups.flatMap(group => group.partitions)
  await callInFlight(partitions.length, FILL_IN_FLIGHT, i =>
    putRecords(extents.store, partitions[i]),
  )
  return extents.groups
}

/** Its process starts with its first round: --cases may leave it without any. */
class Program implements AsyncDisposable {
  readonly #filled: string
  readonly #groups: readonly Group[]
  readonly #settings: ProgramSettings
  #child: Child | undefined

  constructor(filled: string, groups: readonly Group[], settings: ProgramSettings) {
    this.#filled = filled
    this.#groups = groups
    this.#settings = settings
  }

  async round(call: string): Promise<Round> {
    if (this.#child === undefined) {
      await cp(this.#filled, this.#settings.folder, { recursive: true })
      this.#child = new Child(PROGRAM, this.#settings)
      await this.#child.ask(this.#groups)
    }
    const { checked, hash, ...round } = await this.#child.ask<ProgramRound>(call)
    return { ...round, answers: Answers.from(checked, hash) }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child?.kill()
  }
}
