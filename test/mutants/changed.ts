/**
 * Chooses the mutants that CI runs. The choice depends only on what is committed, and never on a
 * time measured during the run, so a developer's checkout runs the same mutants as CI.
 */
import { spawnSync } from 'node:child_process'
import type { Costs } from '../runner/costs.ts'
import type { Mutant } from './mutant.ts'

/** A mutant's test starts twice, and without bundles. */
const START_SECONDS = 1.5
const UNRECORDED_SECONDS = 5

/** The most recently changed come first. Undefined when the checkout lacks the commit. */
export function filesChangedSince(root: string, commit: string): string[] | undefined {
  const args = ['log', '--format=', '--name-only', '--no-renames', `${commit}..HEAD`, '--']
  const { status, stdout } = spawnSync('git', args, { cwd: root, maxBuffer: 2 ** 28 })
  return status === 0 ? [...new Set(String(stdout).split('\n').filter(Boolean))] : undefined
}

/**
 * The mutants whose source or test is among the changed files, in the order of these. Each source
 * gets one mutant before any gets its next, so that a budget reaches many sources.
 */
export function mutantsOf(changed: readonly string[], mutants: readonly Mutant[]): Mutant[] {
  const affected = changed.flatMap(path =>
    mutants.filter(({ file, test }) => file === path || test[0] === path),
  )
  const turns: Mutant[][] = []
  const taken = new Map<string, number>()
  for (const mutant of new Set(affected)) {
    const turn = taken.get(mutant.file) ?? 0
    taken.set(mutant.file, turn + 1)
    turns[turn] ??= []
    turns[turn].push(mutant)
  }
  return turns.flat()
}

/** Takes each mutant that still fits. Its cost is estimated by that of its test's whole file. */
export function withinBudget(
  mutants: readonly Mutant[],
  costs: Costs,
  cpuSeconds: number,
): Mutant[] {
  let left = cpuSeconds
  return mutants.filter(({ test: [file] }) => {
    const cost = START_SECONDS + (costs.get(file)?.cpuSeconds ?? UNRECORDED_SECONDS)
    if (cost > left) return false
    left -= cost
    return true
  })
}
