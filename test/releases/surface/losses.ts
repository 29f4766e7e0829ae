/**
 * Compares two public surfaces. A surface is a list of lines, and each line is a path of steps:
 *
 *   type waymark Metastore .flush (0) .shard number
 *   type waymark Metastore .status () Promise <0> -> waymark MetastoreStatus
 *   command waymark restore --from value
 *
 * `->` leads on to an exported type. Types are compared by what they have, not by their names.
 */

/** The lines that begin alike, by their next step. */
export interface Branch {
  readonly steps: Map<string, Branch>
  readonly leadsTo: Branch[]
}

export function treeOf(lines: readonly string[]): Branch {
  const root: Branch = { steps: new Map(), leadsTo: [] }
  const grow = (path: string): Branch =>
    path.split(' ').reduce((branch, step) => {
      const next = branch.steps.get(step) ?? { steps: new Map(), leadsTo: [] }
      branch.steps.set(step, next)
      return next
    }, root)
  for (const line of lines) {
    const [path, target] = line.split(' -> ')
    const branch = grow(path)
    if (target !== undefined) branch.leadsTo.push(grow(`type ${target}`))
  }
  return root
}

/** Each step that follows one of the branches, also by way of `->`, with where it leads. */
export function stepsAfter(branches: readonly Branch[]): Map<string, Branch[]> {
  const all = new Set(branches)
  const steps = new Map<string, Branch[]>()
  for (const branch of all) {
    for (const target of branch.leadsTo) all.add(target)
    for (const [step, next] of branch.steps) steps.set(step, [...(steps.get(step) ?? []), next])
  }
  return steps
}

/** The paths that `released` has and `present` lacks, each by the shortest way to it. */
export function lossesOf(released: readonly string[], present: readonly string[]): string[] {
  const ids = new Map<Branch, number>()
  const idOf = (branch: Branch): number => ids.get(branch) ?? ids.set(branch, ids.size).size - 1
  const seen = new Set<string>()
  const losses: string[] = []
  const queue = [{ path: '', old: [treeOf(released)], now: [treeOf(present)], isInput: false }]
  for (const { path, old, now, isInput } of queue) {
    const offered = stepsAfter(now)
    for (const [step, next] of stepsAfter(old)) {
      // A result may appear or become certain, but an argument must not become required.
      if (!isInput && ['void', 'undefined', 'null'].includes(step)) continue
      // Code that compiles with `unknown` compiles with `any`, but not the other way round.
      if (step === 'unknown' && offered.has('any')) continue
      const found = offered.get(step) ?? []
      const key = `${next.map(idOf)} ${found.map(idOf)} ${isInput}`
      if (seen.has(key)) continue
      seen.add(key)
      const isArgument = /^\(\d+\)$/.test(step)
      if (found.length === 0) losses.push(path + step)
      else
        queue.push({
          path: `${path}${step} `,
          old: next,
          now: found,
          isInput: isInput !== isArgument,
        })
    }
  }
  return [...new Set(losses)]
}
