/** Tells from the changes of a bucket which writes it must have. */
import { tailOfKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { entryOf } from '../history/collections.ts'
import type { Change } from './noted-bucket.ts'

/** A shipment may bring only what was committed when the one before it began. */
const SHIPMENTS_TO_BE_SURE = 3

/** The bucket has every write that any shard had acknowledged before this time. */
export function shippedUntil(changes: readonly Change[], shards: number): number {
  const timesByTerm = new Map<string, number[]>()
  const byShard = new Map<string, number>()
  for (const { key, object, time } of changes) {
    const tail = object && tailOfKey(key)
    if (tail === undefined) continue
    const times = entryOf(timesByTerm, `${tail.shard} ${tail.epoch}`, () => [])
    times.push(time)
    const sure = times.at(-SHIPMENTS_TO_BE_SURE)
    if (sure !== undefined) byShard.set(tail.shard, Math.max(sure, byShard.get(tail.shard) ?? sure))
  }
  return byShard.size < shards ? Number.NEGATIVE_INFINITY : Math.min(...byShard.values())
}
