/** Turns the options of a store into the rule for which earlier writes a read waits. */

/**
 * | order                   | a read waits for the writes           | except                      |
 * | ----------------------- | ------------------------------------- | --------------------------- |
 * | `partition`             | that could change its result          |                             |
 * | `same-partition`        | to its partition's log and records    | lookups, reads of records   |
 * | `same-partition-strict` | to its partition's log and records    |                             |
 * | `shard`                 | to its shard                          | lookups                     |
 * | `shard-strict`          | to its shard                          |                             |
 *
 * The exceptions wait only for the writes that could change their result.
 */
export type ReadOrder =
  | 'partition'
  | 'same-partition'
  | 'same-partition-strict'
  | 'shard'
  | 'shard-strict'

interface OrderOptions {
  readonly readOrder: 'shard' | 'partition' | undefined
  readonly writeOrder: 'shard' | 'partition'
  readonly readPath: 'auto' | 'worker' | 'caller'
}

/**
 * `writeOrder: 'partition'` promises that calls to one partition keep their order, and
 * `readPath: 'worker'` that lookups keep theirs too. Only `readOrder: 'partition'` waives both.
 */
export function readOrderOf({ readOrder, writeOrder, readPath }: OrderOptions): ReadOrder {
  if (readOrder === 'partition') return 'partition'
  const scope = (readOrder ?? writeOrder) === 'shard' ? 'shard' : 'same-partition'
  return readPath === 'worker' ? `${scope}-strict` : scope
}
