/**
 * `--against`: a suite runs once for each build, each in a process of its own (run-build.ts), so
 * that builds share no heap and no compiled code. The processes go from one measurement to the next
 * together, and this one tells them whose round it is.
 *
 * The earlier build runs twice. Its ratio to itself shows what no interval over rounds can: how much
 * two processes with the same code differ.
 */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { Answers } from './answers.ts'
import { BUILD_FLAG, Build } from './build.ts'
import { CHECKOUT_VARIABLE } from './build-modules.ts'
import { Child } from './child.ts'
import { type Flag, ROUNDS_AGAINST } from './flags.ts'
import { type Case, type Figure, LIMIT, type Round } from './measure.ts'
import type { Run } from './suite.ts'
import { needsNoPeer } from './targets.ts'

const PROGRAM = new URL('./run-build.js', import.meta.url)

/** A suite that has this flag as `against` takes Waymark's classes from measured-store.ts. */
export const AGAINST_FLAG: Flag<readonly Build[]> = {
  about: `commits or built checkouts to compare with, in place of the peers, in ${ROUNDS_AGAINST} rounds`,
  value: 'LIST',
  byDefault: [],
  parse: text => text.split(',').map(BUILD_FLAG.parse),
}

/** The settings of run-build.ts. */
export interface BuildSettings {
  readonly suite: string
  readonly flags: object
  readonly directory: string
}

/** A case without its functions. */
export type Outline = Omit<Case, 'prepare' | 'run' | 'finish'>

/** Where a build's suite waits: at a measurement of these cases, or without any at its end. */
export interface Stop {
  readonly cases: readonly Outline[] | undefined
  /** The calls of Run since the stop before. */
  readonly lacks: readonly [name: string, reason: string][]
}

/** Run a round of a case, which is answered by a SentRound; or go on to the next Stop. */
export type Order = { readonly at: number; readonly round: number } | { readonly figures: Figure[] }

export type SentRound = Omit<Round, 'answers'> & { readonly checked: number; readonly hash: number }

interface Side {
  readonly name: string
  readonly child: Child
}

export async function runAgainst(
  run: Run,
  earlier: readonly Build[],
  settings: Omit<BuildSettings, 'directory'>,
): Promise<void> {
  const [first, ...others] = earlier
  const builds = [first, first, ...others, new Build()]
  const sides: Side[] = []
  for (const [at, build] of builds.entries()) {
    const isRepeated = builds.slice(0, at).some(({ name }) => name === build.name)
    const name = isRepeated ? `${build.name} again${at > 1 ? ` (${at})` : ''}` : build.name
    const directory = join(run.directory, `build-${at}`)
    await mkdir(directory)
    const env = { ...process.env, [CHECKOUT_VARIABLE]: build.checkout }
    const child = new Child(PROGRAM, { ...settings, directory }, { env, serialization: 'advanced' })
    sides.push({ name, child })
    const { VERSION: version } = await build.versions()
    if (!isRepeated) run.uses({ name, version, settings: 'a build of Waymark' })
  }
  let stops = await Promise.all(sides.map(side => answerOf<Stop>(side, { figures: [] })))
  for (;;) {
    for (const [name, reason] of stops[0].lacks) run.lacks(name, reason)
    if (stops.every(({ cases }) => cases === undefined)) break
    const figures = await run.measure(...casesOf(sides, stops))
    const goOn = (side: Side): Promise<Stop> =>
      answerOf(side, { figures: figures.filter(({ build }) => build === side.name) })
    stops = await Promise.all(sides.map(goOn))
  }
  await Promise.all(sides.map(({ child }) => child.disconnect()))
}

/** The builds of one case are neighbours, so that their rounds follow each other. */
function casesOf(sides: readonly Side[], stops: readonly Stop[]): Case[] {
  const cases = sides.flatMap((side, i) =>
    (stops[i].cases ?? []).map(
      (outline, at): Case => ({
        ...outline,
        build: outline.store === LIMIT ? undefined : side.name,
        // Targets are for this build, and those beside a peer cannot be judged.
        targets: side === sides.at(-1) ? outline.targets?.filter(needsNoPeer) : undefined,
        async run(_, round) {
          const { checked, hash, ...sent } = await answerOf<SentRound>(side, { at, round })
          return { ...sent, answers: Answers.from(checked, hash) }
        },
      }),
    ),
  )
  const variants = cases.map(({ variant }) => variant)
  // A limit is the same for all builds.
  const once = cases.filter((one, at) => one.build || variants.indexOf(one.variant) === at)
  return once.sort((a, b) => variants.indexOf(a.variant) - variants.indexOf(b.variant))
}

async function answerOf<T>({ name, child }: Side, order: Order): Promise<T> {
  try {
    return await child.ask<T>(order)
  } catch (cause) {
    throw new Error(`the build ${name} has failed`, { cause })
  }
}
