/**
 * Goal: each shard has one turn per interval, the turns are spread, and many shards need few timers.
 * Under a light load they come together.
 * Method: mocked timers, advanced by one millisecond at a time.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { startShardTurns, togetherWhileLight } from '../../../src/main/storage/shard-turns.ts'
import { mockClock } from '../../support/mock-clock.ts'

const INTERVAL_MS = 500

for (const shards of [1, 8, 500]) {
  test(`each of ${shards} shards has one turn per interval`, async context => {
    mockClock(context)
    const turns = Array.from({ length: shards }, (): number[] => [])
    const onTurn = (shard: number): number => turns[shard].push(Date.now())
    const loops = startShardTurns(shards, INTERVAL_MS, onTurn, assert.ifError)
    for (let ms = 0; ms < 2 * INTERVAL_MS; ms++) {
      context.mock.timers.tick(1)
      await nextTurn()
    }
    await Promise.all(loops.map(loop => loop.close()))

    for (const times of turns) assert.deepEqual(times, [times[0], times[0] + INTERVAL_MS])
    const starts = [...new Set(turns.map(([first]) => first))].sort((a, b) => a - b)
    assert.equal(starts.length, Math.min(shards, 16))
    assert.equal(loops.length, starts.length)
    const gapMsMin = INTERVAL_MS / starts.length / 2
    for (let i = 1; i < starts.length; i++) assert.ok(starts[i] - starts[i - 1] >= gapMsMin)
  })
}

test('light shards take their turns together, and no change of the load makes one late', () => {
  let written = 0
  let served: number[] = []
  const onTurn = togetherWhileLight(
    3,
    () => written,
    shard => served.push(shard),
  )
  /** @returns the shards that are served in each turn of an interval with so many new bytes */
  const interval = (sizeBytes: number): string[] => {
    written += sizeBytes
    return [0, 1, 2].map(shard => {
      served = []
      onTurn(shard)
      return served.join('')
    })
  }
  const [light, heavy] = [500_000, 5_000_000]
  assert.deepEqual(interval(light), ['012', '', ''])
  assert.deepEqual(interval(heavy), ['012', '1', '2'])
  assert.deepEqual(interval(heavy), ['0', '1', '2'])
  assert.deepEqual(interval(light), ['012', '', ''])
  assert.deepEqual(interval(0), ['012', '', ''])
})
