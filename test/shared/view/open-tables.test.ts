/**
 * Goal: a scan of records merges only tables that overlap.
 * Method: made-up tables that have a range of keys and nothing else.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TableDescription } from '../../../src/codec/bucket/manifest.ts'
import { RecordsPlace } from '../../../src/shared/memtable/records-place.ts'
import type { TableHandle } from '../../../src/shared/tables/table-handle.ts'
import { OpenTables } from '../../../src/shared/view/open-tables.ts'

const place = new RecordsPlace(new Uint8Array(20), Uint8Array.of(107))

/** @returns the positions of the tables in each source */
function sourcesOf(...ranges: [level: number, from: number, to: number][]): number[][] {
  const keyOf = (key: number): Uint8Array => place.rowKey(Uint8Array.of(key)).slice()
  const descriptions = ranges.map(
    ([level, from, to]) =>
      ({ level, smallestKey: keyOf(from), greatestKey: keyOf(to) }) as TableDescription,
  )
  const handleOf = (description: TableDescription): TableHandle =>
    ({ description, mayHoldPrefix: () => true, isPast: () => false }) as unknown as TableHandle
  return OpenTables.of(descriptions, handleOf, 0)
    .sourcesOfRecords(place)
    .map(source => [source].flat().map(({ description }) => descriptions.indexOf(description)))
}

test('tables of several levels that do not overlap are one source, in the order of keys', () => {
  assert.deepEqual(sourcesOf([0, 30, 39], [0, 10, 19], [2, 0, 9], [2, 20, 29]), [[2, 1, 3, 0]])
})

test('tables that may share a key stay apart, the newest first', () => {
  assert.deepEqual(sourcesOf([0, 9, 19], [1, 0, 9]), [[0], [1]])
  assert.deepEqual(sourcesOf([0, 3, 4], [1, 0, 9], [1, 10, 19]), [[0], [1, 2]])
})
