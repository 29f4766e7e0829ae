/**
 * Goal: the soak's verdict tells a leak from a busy machine, and a loss from what may be removed.
 * Method: made-up samples, ledgers and files.
 */
import assert from 'node:assert/strict'
import { linkSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Ledger, type Removal } from './ledger.ts'
import { trendsOf } from './samples.ts'
import { sizeOf } from './soak-broker.ts'

/** Whether the objects level off in 100 samples. @param rateAt batches between two samples */
function levelsOff(objectsAt: (i: number) => number, rateAt = (_: number) => 10): boolean {
  let batches = 0
  const samples = Array.from({ length: 100 }, (_, i) => {
    batches += rateAt(i)
    const flat = { residentBytes: 1, bucketBytes: 1, aliveBytes: 1, cpuSeconds: 0 }
    return { ...flat, seconds: i, batches, objects: objectsAt(i) }
  })
  return trendsOf(samples).every(trend => trend.levelsOff)
}

test('a measure levels off after a start, with teeth and with stalls, but not with a leak', () => {
  const steady = (i: number): number => Math.min(1000, 50 * i) + 20 * (i % 5)
  assert.ok(levelsOff(steady))
  assert.ok(levelsOff(i => steady(i) * (i > 85 ? 3 : 1)))
  assert.ok(!levelsOff(i => steady(i) + 5 * i))
  // The machine was slow in the first half, so the load left less garbage.
  const slowFirst = (i: number): number => (i < 50 ? 5 : 10)
  assert.ok(levelsOff(i => 100 * slowFirst(i), slowFirst))
  assert.ok(!levelsOff(i => 100 * slowFirst(i)))
})

/** Ten batches of 1000 bytes: 160 records. The first three batches are an hour old. */
function needed(removal: Removal): number[] {
  const ledger = new Ledger('topic-0', removal)
  for (let i = 0; i < 10; i++) ledger.onSend(Date.now() - (i < 3 ? 3_600_000 : 0), 1000)
  return [...Array(ledger.sent).keys()].filter(offset => !ledger.mayBeGone(offset))
}

test('retention may remove only what is too old or too much', () => {
  assert.equal(needed({}).length, 160)
  assert.equal(needed({ retentionMs: 1_800_000 })[0], 48)
  assert.equal(needed({ retentionBytes: 2000 })[0], 128)
  assert.equal(needed({ retentionBytes: 2001 })[0], 112)
})

test('compaction may remove all but the values that a map would end up with', () => {
  const ledger = new Ledger('topic-0', { keyDistance: 20 })
  const offsets = new Map<string | null, number>()
  for (let offset = 0; offset < 160; offset++) {
    const { key, value } = ledger.contentAt(offset)
    offsets.delete(key)
    if (value !== null) offsets.set(key, offset)
  }
  assert.deepEqual(needed({ keyDistance: 20 }), [...offsets.values()])
})

test('a missing record and a record of another offset are errors', () => {
  const ledger = new Ledger('topic-0', {})
  ledger.onSend(0, 1000)
  ledger.expectRecord(3, ledger.contentAt(3), 'a reader')
  assert.throws(() => ledger.expectRecord(3, ledger.contentAt(4), 'a reader'), /at 3$/)
  assert.throws(() => ledger.expectGone(3, 5, 'a reader'), /lacks offset 3$/)
})

test('hard links count once in the size of a bucket', async t => {
  const bucket = await temporaryDirectory()
  t.after(() => rmSync(bucket, { recursive: true }))
  mkdirSync(join(bucket, 'shard'))
  writeFileSync(join(bucket, 'shard/table'), 'abc')
  writeFileSync(join(bucket, 'one'), 'de')
  linkSync(join(bucket, 'one'), join(bucket, 'other'))
  assert.deepEqual(sizeOf(bucket), { objects: 2, bucketBytes: 5 })
})
