/**
 * Goal: a worker remembers the ends of logs between fetches, but none that may be wrong.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FetchPlan } from '../../../src/index.ts'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { CountedShard } from './counted-shard.ts'

function nextOffsetOf(shard: CountedShard, sequence?: number): number {
  const call = { maxBytes: 0, extentsMax: 0 }
  const query = { place: new ExtentsPlace(shard.tp), offset: 0, maxBytes: 0, call }
  return (shard.read('planFetch', [query], sequence).plans[0] as FetchPlan).nextOffset
}

test('a worker remembers the ends of a log until a rebuild', () => {
  const shard = new CountedShard('a memtable')
  shard.append(0, 2)
  assert.equal(nextOffsetOf(shard), 20)
  assert.equal(
    shard.costOf(() => nextOffsetOf(shard)),
    0,
  )
  shard.shard.reset({ id: 2, memtable: new Memtable(new SharedArrayBuffer(2 ** 20)) }, 1)
  // The next leader has used the same sequences for another partition.
  shard.append(0, 2, 1)
  assert.equal(nextOffsetOf(shard), 0)
})

test('a worker learns nothing from a snapshot that lacks rows', () => {
  const shard = new CountedShard('a memtable')
  assert.equal(nextOffsetOf(shard, 2), 0)
  shard.append(0, 1)
  assert.equal(nextOffsetOf(shard), 10)
})
