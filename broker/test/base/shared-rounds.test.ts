/** Goal: the invariants of base/shared-rounds.ts. Method: the test ends each round by hand. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { arrivalMark, SharedRounds } from '../../src/base/shared-rounds.ts'

function scene() {
  const begun: { resolve(): void; reject(error: Error): void }[] = []
  const rounds = new SharedRounds(
    () => new Promise((resolve, reject) => begun.push({ resolve, reject })),
  )
  return { begun, rounds }
}

const isPending = (promise: Promise<void>): Promise<boolean> =>
  Promise.race([promise.then(() => false), setImmediate(true)])

test('a round in flight counts only for requests that arrived before it began', async () => {
  const { begun, rounds } = scene()
  const before = arrivalMark()
  const early = [rounds.after(0, before), rounds.after(0, before)]
  const late = rounds.after(0, arrivalMark())
  assert.equal(begun.length, 2)
  begun[0].resolve()
  assert.deepEqual(await Promise.all([...early, late].map(isPending)), [false, false, true])
})

test('a finished round counts only for requests that arrived before it began', async () => {
  const { begun, rounds } = scene()
  const before = arrivalMark()
  const first = rounds.after(0, before)
  const during = arrivalMark()
  begun[0].resolve()
  await first
  assert.equal(await isPending(rounds.after(0, during)), true)
  assert.equal(await isPending(rounds.after(0, before)), false, 'it waits for no newer round')
  assert.equal(await isPending(rounds.after(1, before)), true, 'another key has its own rounds')
  assert.equal(begun.length, 3)
})

test('a failed round rejects those who wait, and counts for nobody', async () => {
  const { begun, rounds } = scene()
  const before = arrivalMark()
  const waiting = [rounds.after(0, before), rounds.after(0, before)]
  begun[0].reject(new Error('no majority'))
  await Promise.all(waiting.map(one => assert.rejects(one, /no majority/)))
  assert.equal(await isPending(rounds.after(0, before)), true)
  assert.equal(begun.length, 2)
})
