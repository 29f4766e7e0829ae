/** Makes the content of a message from the few fields that matter, and the others' defaults. */
import { atOnce, type Walk } from '../base/in-slices.ts'
import type { Fields } from './schema.ts'

/** The content of a message, in which any field may be missing. */
export type Sketch<T> = T extends Uint8Array
  ? T
  : T extends readonly (infer Element)[]
    ? readonly Sketch<Element>[]
    : T extends object
      ? { readonly [Name in keyof T]?: Sketch<T[Name]> }
      : T

/** A sketch whose lists of structs may come from lazyMap(). */
export type LazySketch<T> = T extends Uint8Array
  ? T
  : T extends readonly (infer Element)[]
    ? Element extends object
      ? Iterable<LazySketch<Element>>
      : readonly Element[]
    : T extends object
      ? { readonly [Name in keyof T]?: LazySketch<T[Name]> }
      : T

type Struct = Record<string, unknown>

/** As items.map(), but each element is made when it is needed. */
export function lazyMap<T, R>(items: Iterable<T>, make: (item: T) => R): Iterable<R> {
  return {
    *[Symbol.iterator]() {
      for (const item of items) yield make(item)
    },
  }
}

/** @param fields of the message whose content is T */
export function complete<T>(fields: Fields, sketch: Sketch<T>): T {
  return atOnce(completing<T>(fields, sketch as LazySketch<T>))
}

/** As complete(), for a sketch of any size. */
export function* completing<T>(fields: Fields, sketch: LazySketch<T>): Walk<T> {
  const content: Struct = {}
  for (const name in fields) {
    const { absent, fields: inner, name: type } = fields[name]
    const value = (sketch as Struct)[name]
    if (value === undefined) content[name] = absent
    else if (value === null || inner === undefined || type !== '[]') content[name] = value
    else {
      const elements: Struct[] = []
      for (const element of value as Iterable<Struct>) {
        elements.push(yield* completing<Struct>(inner, element))
        yield
      }
      content[name] = elements
    }
  }
  return content as T
}
