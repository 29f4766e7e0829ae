/** An entry of the list of differences, and the parts that rules are made of. */
import type { ApiName, RequestOf, ResponseOf } from '../../../src/protocol/apis.ts'
import type { Difference, Run } from '../run.ts'

export type Rule = (difference: Difference) => boolean

export interface Known {
  readonly apis: readonly ApiName[]
  /** These four are the entry's row in docs/reference/differences.md. */
  readonly when: string
  readonly kafka: string
  readonly ours: string
  readonly reason: string
  /** The sequences meet it, so the rule holds in all of them. Otherwise only in the example. */
  readonly isCommon?: true
  /** Tells the differences that the entry stands for, and no others. */
  readonly rule: Rule
  /** Must show such a difference in each of the APIs. */
  example(this: Known, run: Run): Promise<void>
}

/** The field has these values. A function tells which ones it may have. */
export function field(name: string, kafka: unknown, ours: unknown): Rule {
  const fits = (value: unknown, wanted: unknown): boolean =>
    typeof wanted === 'function' ? wanted(value) : value === wanted
  return one => one.path.at(-1) === name && fits(one.kafka, kafka) && fits(one.ours, ours)
}

export function codes(kafka: number, ours: number): Rule {
  return field('errorCode', kafka, ours)
}

export function onlyWaits(side: 'kafka' | 'ours'): Rule {
  return difference => difference.path.length === 0 && difference[side] === 'waiting'
}

export function anyOf(...rules: readonly Rule[]): Rule {
  return difference => rules.some(rule => rule(difference))
}

export function isSet(value: unknown): boolean {
  return value !== undefined && value !== null
}

export function isPositive(value: unknown): boolean {
  return Number(value) > 0
}

/** The step of a difference, for a rule that knows its API. The answers have no names. */
export function stepOf<N extends ApiName>({ step }: Difference) {
  return step as unknown as { request: RequestOf<N>; kafka: ResponseOf<N>; ours: ResponseOf<N> }
}
