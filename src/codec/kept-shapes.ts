/**
 * V8 lays out a field by the numbers that it has had. When a field of small integers gets a larger
 * number, or one from a Float64Array, V8 gives up the shape of all literals with these fields. But
 * compiled code goes on making the old shape, and each object is converted when it is first read.
 * That takes as long as a lookup. A field that has once had null takes all numbers.
 */

/** V8 forgets a shape that no object has. */
const kept: object[] = []

/** Fixes the shape of all literals that have the fields of this one, in the same order. */
export function keepShape<T>(literal: { [K in keyof T]: null }): void {
  kept.push(literal)
}
