/**
 * Runs two loads in turns, and swaps their order each time: a machine whose speed drifts then
 * favours neither. A turn before these warms up, and does not count.
 * @returns the results of each load
 */
export async function inTurns<T>(
  turns: number,
  loads: readonly [() => Promise<T>, () => Promise<T>],
): Promise<[T[], T[]]> {
  const results: [T[], T[]] = [[], []]
  for (let turn = 0; turn <= turns; turn++) {
    for (const side of turn % 2 === 0 ? [0, 1] : [1, 0]) {
      const result = await loads[side]()
      if (turn > 0) results[side].push(result)
    }
  }
  return results
}
