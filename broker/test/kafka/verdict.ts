/** Decides whether a step may differ as it does, and tells how to see it again. */
import { inspect } from 'node:util'
import type { Known } from './known/entry.ts'
import { KNOWN } from './known/list.ts'
import type { Difference, Run, Step } from './run.ts'

const COMMON = KNOWN.filter(({ isCommon }) => isCommon)
const SHOWN = { depth: null, maxArrayLength: 50, maxStringLength: 200, breakLength: 100 }

export function explains(known: Known, difference: Difference): boolean {
  return known.apis.includes(difference.step.api) && known.rule(difference)
}

/** The differences of a step that are not in the list. @param example the entry being shown */
export function unexplained(step: Step, run: Run, example?: Known): Difference[] {
  const entries = example === undefined ? COMMON : [example, ...COMMON]
  return run.differences(step).filter(one => !entries.some(known => explains(known, one)))
}

/** @param title names the sequence and its seed @throws Error with all that the step has */
export function expectNone(title: string, differences: readonly Difference[]): void {
  if (differences.length === 0) return
  const { number, api, version, request, kafka, ours } = differences[0].step
  const show = (value: unknown): string => inspect(value, SHOWN)
  const lines = [
    `${title}, step ${number}: ${api} ${version} differs`,
    ...differences.map(
      one => `  ${one.path.join(' / ')}: Kafka has ${show(one.kafka)}, we have ${show(one.ours)}`,
    ),
    `request: ${show(request)}`,
    `Kafka's answer: ${show(kafka)}`,
    `our answer: ${show(ours)}`,
  ]
  throw new Error(lines.join('\n'))
}
