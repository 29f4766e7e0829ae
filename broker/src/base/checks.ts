/** Checks of the broker's options and of the arguments of its calls, built on the store's. */
import { types } from 'node:util'
import { MetastoreError } from 'waymark'
import {
  type Check,
  checkNumber,
  checkObject as expectObject,
  type Fields,
  readFields,
  show,
} from 'waymark/internal'

export {
  type Check,
  checkBoolean as boolean,
  optional,
  show,
  withDefault,
} from 'waymark/internal'

/** A longer timer would end at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1
export const MS: Check<number> = integer(0, TIMER_MS_MAX)

/** An absent object is one without fields. */
export function object<T extends object>(checks: Fields<T>): Check<T> {
  return (value = {}, name) => readFields(value, name, checks)
}

export function checkObject(value: unknown, name: string): Record<string, unknown> {
  expectObject(value, name)
  return value as Record<string, unknown>
}

export function integer(least: number, most = Number.MAX_SAFE_INTEGER): Check<number> {
  return (value, name) => checkNumber(value, name, most, least)
}

export function text(value: unknown, name: string): string {
  if (typeof value === 'string' && value !== '') return value
  throw invalid(`${name} must be a name or address, not ${show(value)}`)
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

export function invalid(message: string): MetastoreError {
  return new MetastoreError('INVALID_REQUEST', message)
}

/** Gets a mistake in a config with which an earlier release has served safely. */
export type OnFlaw = (message: string) => void

/** For `--check`. A start only warns. @throws MetastoreError INVALID_REQUEST */
export function refuseFlaw(message: string): void {
  throw invalid(message)
}
