/**
 * Tells whether a figure meets its targets. A workload writes a target into the name of a detail or
 * of a case: `(must: 5)` is a least value, `(must: at most 5)` a greatest one. A case's target is
 * for its ratio to the baseline, unless it ends with `ms` or `a second`.
 */
import type { Figure } from '../../bench/measure.ts'

const TARGET = /\(must: (at most )?([\d.]+)( ms| a second)?\)/

export function verdictOf(isMet: boolean): string {
  return isMet ? 'met' : 'MISSED'
}

/** One line for each target. */
export function targetLines({ variant, ratio, median, roundMs, details = {} }: Figure): string[] {
  const unit = TARGET.exec(variant)?.[3]
  const ofCase = unit === undefined ? ratio : unit === ' ms' ? roundMs : median
  return [[variant, ofCase] as const, ...Object.entries(details)].flatMap(([name, value]) => {
    const [, atMost, limit] = TARGET.exec(name) ?? []
    if (limit === undefined || value === undefined) return []
    const isMet = atMost === undefined ? value >= Number(limit) : value <= Number(limit)
    return `  ${verdictOf(isMet)}: ${name} is ${value.toFixed(2)}`
  })
}
