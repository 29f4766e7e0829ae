/** Checks of what a program passes to the broker: its options, and the arguments of its calls. */
import { types } from 'node:util'
import { MetastoreError } from 'waymark'
import { checkFields } from 'waymark/internal'

/** Returns the value that is to be used. @throws MetastoreError INVALID_REQUEST naming the field */
export type Check<T> = (value: unknown, name: string) => T

/** A longer timer would end at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1
export const MS: Check<number> = integer(0, TIMER_MS_MAX)

/** An absent object is one without fields. */
export function object<T>(checks: { readonly [K in keyof T]: Check<T[K]> }): Check<T> {
  const fields = Object.keys(checks) as (keyof T & string)[]
  const known = new Set(fields)
  return (value, name) => {
    const given: Record<string, unknown> = value === undefined ? {} : checkObject(value, name)
    checkFields(given, name, known)
    const prefix = name === 'options' ? '' : `${name}.`
    const checked = {} as T
    for (const field of fields) checked[field] = checks[field](given[field], prefix + field)
    return checked
  }
}

/** The error does not show a string, which may be a secret in the wrong place. */
export function checkObject(value: unknown, name: string): Record<string, unknown> {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
    return value as Record<string, unknown>
  }
  const given = typeof value === 'string' ? 'text' : show(value)
  throw invalid(`${name} must be an object, not ${given}`)
}

export function withDefault<T, D>(absent: D, check: Check<T>): Check<T | D> {
  return (value, name) => (value === undefined ? absent : check(value, name))
}

export function optional<T>(check: Check<T>): Check<T | undefined> {
  return withDefault(undefined, check)
}

export function integer(least: number, most = Number.MAX_SAFE_INTEGER): Check<number> {
  return (value, name) => {
    const number = value as number
    if (Number.isSafeInteger(number) && number >= least && number <= most) return number
    throw invalid(`${name} must be an integer from ${least} to ${most}, not ${show(value)}`)
  }
}

export function text(value: unknown, name: string): string {
  if (typeof value === 'string' && value !== '') return value
  throw invalid(`${name} must be a name or address, not ${show(value)}`)
}

export function boolean(value: unknown, name: string): boolean {
  if (typeof value === 'boolean') return value
  throw invalid(`${name} must be true or false, not ${show(value)}`)
}

export function oneOf<T extends string>(values: readonly T[]): Check<T> {
  return (value, name) => {
    if (values.includes(value as T)) return value as T
    throw invalid(`${name} must be one of ${values.join(', ')}, not ${show(value)}`)
  }
}

/** The fields of an object, or the entries of a Map, but for those that are undefined. */
export function entriesOf(value: unknown, name: string): [string, unknown][] {
  const entries = types.isMap(value) ? [...value] : Object.entries(checkObject(value, name))
  return entries.flatMap(([key, one]) => (one === undefined ? [] : [[String(key), one]]))
}

export function show(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'function') return 'a function'
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value !== 'object' || value === null) return String(value)
  return Array.isArray(value) ? 'an array' : 'an object'
}

export function invalid(message: string): MetastoreError {
  return new MetastoreError('INVALID_REQUEST', message)
}
