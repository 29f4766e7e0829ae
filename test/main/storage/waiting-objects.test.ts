/** Goal: a waiting id returns when it is due, seldom before, and takes bounded memory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IdRanges } from '../../../src/main/storage/id-ranges.ts'
import { IdQueue } from '../../../src/main/storage/waiting-objects.ts'

const idOf = (n: number): string => `${String(n).padStart(8, '0')}-0000-7000-8000-000000000000`

function take(queue: IdQueue, key: number): number[] {
  const ranges = new IdRanges(queue.upTo(key)).list()
  queue.dropUpTo(key)
  return ranges.flatMap(range => {
    const [first, last] = range.map(id => Number.parseInt(id, 10))
    return Array.from({ length: last - first + 1 }, (_, i) => first + i)
  })
}

test('ids in any order of keys return when they are due, and few return earlier', () => {
  const queue = new IdQueue()
  const keyOf = (n: number): number => (n * 7919) % 2100
  for (let n = 0; n < 2100; n++) queue.add(idOf(n), keyOf(n))
  for (let key = 299; key < 2100; key += 300) {
    assert.equal(queue.leastKey, key - 299)
    const taken = take(queue, key)
    const early = taken.filter(n => keyOf(n) > key)
    assert.equal(taken.length - early.length, 300)
    assert.ok(early.length < 150, `${early.length}`)
    for (const n of early) queue.add(idOf(n), keyOf(n))
    assert.deepEqual(take(queue, key), [])
  }
  assert.equal(queue.leastKey, null)
})

test('a long backlog takes few ranges, and the queue is exact again after it', () => {
  const queue = new IdQueue()
  for (let n = 0; n < 20_000; n++) queue.add(idOf(n), n)
  assert.ok(queue.upTo(Infinity).length < 16_384)
  assert.equal(take(queue, 20_000).length, 20_000)
  for (const n of [20_001, 20_002]) queue.add(idOf(n), n)
  assert.deepEqual(take(queue, 20_001), [20_001])
})
