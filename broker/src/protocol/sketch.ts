/** Makes the content of a message from the few fields that matter, and the others' defaults. */
import type { Fields } from './schema.ts'

/** The content of a message, in which any field may be missing. */
export type Sketch<T> = T extends Uint8Array
  ? T
  : T extends readonly (infer Element)[]
    ? readonly Sketch<Element>[]
    : T extends object
      ? { readonly [Name in keyof T]?: Sketch<T[Name]> }
      : T

/** @param fields of the message whose content is T */
export function complete<T>(fields: Fields, sketch: Sketch<T>): T {
  const entries = Object.entries(fields).map(([name, { absent, fields: inner }]) => {
    const value = (sketch as Record<string, unknown>)[name]
    if (value === undefined) return [name, absent]
    const hasStructs = inner !== undefined && Array.isArray(value)
    return [name, hasStructs ? value.map(element => complete(inner, element)) : value]
  })
  return Object.fromEntries(entries) as T
}
