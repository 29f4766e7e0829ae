/**
 * Goal: the checked extents and ranges of all requests share one hidden class each. Else the code
 * that reads them misses V8's caches for every one.
 * Method: asks V8.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { checkCompactObjects } from '../../../src/main/api/rewrite-request.ts'
import { Router } from '../../../src/main/api/router.ts'

setFlagsFromString('--allow-natives-syntax')
const haveSameShape = new Function('a', 'b', 'return %HaveSameMap(a, b)')

test('checked extents and ranges keep their shape from request to request', () => {
  const router = new Router(1)
  const topicPartition = { topicId: randomUUID(), partition: 0 }
  const check = (): object[] => {
    const extents = [
      { topicPartition, baseOffset: 0, lastOffset: 9, maxTimestamp: 1, position: 0, sizeBytes: 5 },
    ]
    const cleanedRanges = [{ baseOffset: 0, lastOffset: 9, hasTombstones: false }]
    const [part] = checkCompactObjects(router, {
      objects: [{ objectId: randomUUID(), footerPosition: 5, sizeBytes: 9, extents }],
      updates: [
        {
          topicPartition,
          expectedEpoch: 0,
          cleanedAt: 1,
          cleanedRanges,
          removedTombstoneRanges: [],
        },
      ],
    }).values()
    return [part.objects[0].extents[0], part.partitions[0].cleanedRanges[0]]
  }
  const [before, last] = Array.from({ length: 100 }, check).slice(-2)
  assert.deepEqual(
    last.map((one, i) => haveSameShape(one, before[i])),
    [true, true],
  )
})
