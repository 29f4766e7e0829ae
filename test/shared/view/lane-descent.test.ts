/**
 * Goal: lookups that go down side by side find the nodes that a search finds. A wrong node would
 * only make batches slow, which no other test sees.
 * Method: appended extents, in lists of no, one and several lanes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { OffsetLookup } from '../../../src/shared/tables/offset-lookup.ts'
import { descendLanes } from '../../../src/shared/view/lane-descent.ts'

/** Extents of ten offsets in each partition; the first two lists have no lanes. */
const COUNTS = [0, 3, 12, 500, 40_000]

test('each lookup of a batch comes to the node of its extent', () => {
  const memtable = new Memtable(new SharedArrayBuffer(8 * 1024 * 1024))
  const keys = new KeyBuilder()
  const places = COUNTS.map((count, i) => {
    const tp = new Uint8Array(20).fill(i)
    for (let extent = 0; extent < count; extent++) {
      const key = keys.extent(tp, extent * 10)
      assert.ok(memtable.insert(key, 0, key.length, 1, false, key, 0, 1))
    }
    return new ExtentsPlace(tp)
  })
  for (let step = 0; step < 5000; step++) {
    const offsets = COUNTS.map(count => (step * 83) % Math.max(1, count * 10))
    const lookups = places.map((place, i) => new OffsetLookup(place, offsets[i]))
    descendLanes(memtable, lookups)
    assert.deepEqual(
      lookups.map(({ near }) => (near === 0 ? undefined : memtable.nodes.keyWord(near, 1))),
      offsets.map((offset, i) => (i < 2 ? undefined : offset - (offset % 10))),
    )
  }
})
