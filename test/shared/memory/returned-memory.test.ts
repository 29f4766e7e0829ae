/** Goal: dropped shared memory is collected, and memory that is used again costs no collection. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { newSharedMemory } from '../../../src/shared/memory/dropped-memory.ts'
import { Loans } from '../../../src/shared/memory/loans.ts'
import { ReturnedMemory } from '../../../src/shared/memory/returned-memory.ts'
import { mockClock } from '../../support/mock-clock.ts'
import { until } from '../../support/until.ts'

const MIB = 1024 * 1024

function newBorrower(t: TestContext) {
  mockClock(t)
  const loans = new Loans()
  const borrower = {
    collections: 0,
    lend: (memory: SharedArrayBuffer): void =>
      returned.note(loans.ofGet(new Uint8Array(memory)).everLentBytes),
  }
  const returned = new ReturnedMemory(1000, () => borrower.collections++)
  return borrower
}

test('a thread collects for each 64 MiB of new buffers, and a while after a task', t => {
  const borrower = newBorrower(t)
  const same = new SharedArrayBuffer(8 * MIB)
  for (let i = 0; i < 100; i++) borrower.lend(same)
  assert.equal(borrower.collections, 0)
  for (let i = 0; i < 15; i++) borrower.lend(new SharedArrayBuffer(8 * MIB))
  assert.equal(borrower.collections, 2)
  for (const expected of [3, 4]) {
    t.mock.timers.tick(999)
    assert.equal(borrower.collections, expected - 1)
    t.mock.timers.tick(1)
    assert.equal(borrower.collections, expected)
    borrower.lend(same)
  }
})

test('tasks that never pause put a collection off, but not for ever', t => {
  const borrower = newBorrower(t)
  const same = new SharedArrayBuffer(MIB)
  for (let ms = 0; ms < 25_000; ms += 100) {
    borrower.lend(same)
    t.mock.timers.tick(100)
  }
  assert.equal(borrower.collections, 2)
})

test('new shared memory brings about the collection of what was dropped', async () => {
  let isCollected = false
  const registry = new FinalizationRegistry(() => {
    isCollected = true
  })
  registry.register(newSharedMemory(MIB), 0)
  let allocated = 0
  await until('the memory is collected', () => {
    assert.ok(allocated++ < 200)
    newSharedMemory(8 * MIB)
    return isCollected
  })
  assert.ok(registry)
})
