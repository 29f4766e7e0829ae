/** Goal: dropped shared memory is collected, and memory that is used again costs no collection. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock } from '../../../src/shared/clock.ts'
import { newSharedMemory } from '../../../src/shared/memory/dropped-memory.ts'
import { Loans } from '../../../src/shared/memory/loans.ts'
import { ReturnedMemory } from '../../../src/shared/memory/returned-memory.ts'
import { until } from '../../support/until.ts'

const MIB = 1024 * 1024

test('a thread collects for each 64 MiB of new buffers, and a while after a task', t => {
  const timers: (() => void)[] = []
  t.mock.method(clock, 'setTimeout', (task: () => void) => {
    timers.push(task)
    return { unref: () => ({}) }
  })
  let collections = 0
  const [loans, returned] = [new Loans(), new ReturnedMemory(1000, () => collections++)]
  const lend = (memory: SharedArrayBuffer): void =>
    returned.note(loans.ofGet(new Uint8Array(memory)).everLentBytes)
  const same = new SharedArrayBuffer(8 * MIB)
  for (let i = 0; i < 100; i++) lend(same)
  assert.equal(collections, 0)
  for (let i = 0; i < 15; i++) lend(new SharedArrayBuffer(8 * MIB))
  assert.equal(collections, 2)
  assert.equal(timers.length, 1, 'later tasks have put the collection off')
  timers[0]()
  assert.equal(collections, 3)
  lend(same)
  assert.equal(timers.length, 2)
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
