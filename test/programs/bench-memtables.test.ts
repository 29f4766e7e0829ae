/** Goal: a round of the benchmark `setups` pays for the flushes of its rows, and forces none. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { LogStore } from '../../bench/append/log-store.ts'
import { runWholeMemtables } from '../../bench/append/whole-memtables.ts'
import { Answers } from '../../bench/harness/answers.ts'

/** @param looks the flushed sequences that the store tells, one after the other */
async function roundWith(looks: number[][], call = () => setImmediate()): Promise<string[]> {
  const steps: string[] = []
  const store = {
    flushedSequences: async () => (looks.length > 1 ? looks.shift() : looks[0]),
    awaitCalm: async () => void steps.push(`calm, with ${looks.length} left`),
    settle: async () => void steps.push('flush'),
  } as LogStore
  await runWholeMemtables(store, { inFlight: 2, durationMs: 0 }, new Answers(), call)
  return steps
}

test('a round ends when every shard has flushed by itself', async () => {
  const looks = [
    [1, 1],
    [5, 1],
    [9, 1],
    [9, 7],
    [12, 12],
    [15, 15],
  ]
  assert.deepEqual(await roundWith(looks), ['calm, with 2 left'])
})

test('a store without memtables, or a call that fails, ends the round', async () => {
  assert.deepEqual(await roundWith([[]]), ['calm, with 1 left'])
  await assert.rejects(
    roundWith([[1]], () => Promise.reject(new Error('wrong'))),
    /wrong/,
  )
})
