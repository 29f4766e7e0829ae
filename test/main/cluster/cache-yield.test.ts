/** Goal: a slow bucket makes the cache yield no more than the log needs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { cacheYield } from '../../../src/main/cluster/cache-yield.ts'

test('attempts during one check yield once, and not at all if the disk has space again', async () => {
  for (const isStillFull of [true, false]) {
    const checks: (() => void)[] = []
    const yielded: number[] = []
    const onDiskFull = cacheYield({
      checkBucket: () => new Promise(resolve => checks.push(resolve)),
      isNeeded: () => isStillFull,
      yieldSpace: sizeBytes => yielded.push(sizeBytes),
    })
    for (let i = 0; i < 10; i++) onDiskFull(100)
    assert.deepEqual([checks.length, yielded], [1, []])
    checks[0]()
    await turn()
    assert.deepEqual(yielded, isStillFull ? [100] : [])
  }
})
