/**
 * V8 lays out a field by the numbers that it has had. When a field of small integers gets a larger
 * number, or one from a Float64Array, V8 gives up the object's shape. But the literal goes on
 * making objects of the old shape, and each is converted when it is first read. That takes as long
 * as a lookup. A field that has once had null takes all numbers.
 */

/** V8 forgets a shape that no object has. */
const kept: object[] = []

/** Fixes the shape of the objects that `make` builds from its arguments. Call it at the start. */
export function keepShape(make: (...fields: never[]) => object): void {
  kept.push(make(...(new Array(make.length).fill(null) as never[])))
}
