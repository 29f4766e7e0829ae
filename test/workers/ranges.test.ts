/** Goal: only a scan reads ahead. Method: misses in a made-up table with blocks of one size. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Carried } from '../../src/shared/tables/carried.ts'
import { ColdRead } from '../../src/shared/tables/cold-read.ts'
import type { TableHandle } from '../../src/shared/tables/table-handle.ts'
import { Ranges } from '../../src/workers/cold/ranges.ts'

const placeOf = (block: number) => ({ offset: block * 1000, storedBytes: 1000, rawBytes: 1000 })
const table = {
  number: 1,
  memory: { blockCount: 10_000 },
  indexOf: () => ({ placeOf }),
} as unknown as TableHandle

/** How many blocks each miss fetches. */
function fetchedBy(blocks: number[]): number[] {
  const ranges = new Ranges(() => false)
  return blocks.map(block => {
    const miss = new ColdRead(table, block, false, placeOf(block))
    return ranges.of([miss], {} as Carried, 0)[0].parts.size
  })
}

test('a scan fetches four times as much each time, in either direction', () => {
  assert.deepEqual(fetchedBy([500, 501, 505, 521]), [1, 4, 16, 64])
  assert.deepEqual(fetchedBy([500, 499, 495, 479]), [1, 4, 16, 64])
})

test('two neighbours that are missed again and again fetch no more than the first time', () => {
  assert.deepEqual(fetchedBy([500, 501, 500, 501, 500, 501]), [1, 4, 1, 4, 1, 4])
})
