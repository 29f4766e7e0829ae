/** Goal: a set of ids stays within its bound, loses no id, and keeps distant ones apart. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IdRanges } from '../../../src/main/storage/id-ranges.ts'

function idAt(ms: number): string {
  const hex = ms.toString(16).padStart(12, '0')
  return `${hex.slice(0, 8)}-${hex.slice(8)}-7000-8000-000000000000`
}

test('beyond the bound, the nearest ids are joined', () => {
  const near = Array.from({ length: 10_000 }, (_, i) => 5e9 + ((i * 7919) % 10_000))
  const far = Array.from({ length: 1000 }, (_, i) => i * 1e6)
  const ids = new IdRanges()
  for (const ms of [...far, ...near, ...far]) ids.add(idAt(ms))
  const ranges = ids.list()
  const has = (id: string): boolean => ranges.some(([first, last]) => first <= id && id <= last)
  assert.ok(ranges.length <= 2048)
  assert.ok(ranges.slice(1).every(([first], i) => first > ranges[i][1]))
  assert.ok([...far, ...near].every(ms => has(idAt(ms))))
  assert.ok(far.every(ms => !has(idAt(ms + 1))))
})
