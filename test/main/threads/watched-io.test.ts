/**
 * Goal: upkeep that gets nowhere is noticed, and upkeep that is only long causes few trials.
 * Method: tasks that never end, and a manual clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { IoRunner } from '../../../src/main/threads/io-pool.ts'
import { WatchedIo } from '../../../src/main/threads/watched-io.ts'
import { mockClock } from '../../support/mock-clock.ts'

function busyWithUpkeep(): WatchedIo {
  const run = (({ type }: { type: string }) =>
    type === 'list' ? new Promise(() => {}) : Promise.resolve(null)) as IoRunner['run']
  const io = new WatchedIo({ run, close: async () => {} })
  void io.run({ type: 'list', prefix: 'object/' })
  return io
}

test('upkeep waits while no task succeeds', async context => {
  mockClock(context)
  const io = busyWithUpkeep()
  context.mock.timers.tick(3000)
  assert.equal(io.worstMs, 3000)
  await io.run({ type: 'read', key: 'a' })
  assert.equal(io.worstMs, 0)
})

test('each trial that passes makes the wait for the next one longer', context => {
  mockClock(context)
  const io = busyWithUpkeep()
  const trials: number[] = []
  for (let second = 1; second <= 60; second++) {
    context.mock.timers.tick(1000)
    if (io.worstMs < 1000) continue
    trials.push(second)
    io.forget()
  }
  assert.deepEqual(trials, [1, 3, 7, 15, 31, 47])
})
