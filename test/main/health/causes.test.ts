/**
 * Goal: a node measures its round trips and the stalls of its event loop, and warns of long ones
 * at a limited rate.
 * Method: the test moves the clock, and responds to the pings.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { SILENT } from '../../../src/main/base/logger.ts'
import { LoopStalls } from '../../../src/main/health/loop-stalls.ts'
import { RoundTrips } from '../../../src/main/health/round-trips.ts'
import { mockClock } from '../../support/mock-clock.ts'

function surroundings(t: TestContext) {
  mockClock(t)
  const warnings: object[] = []
  const logger = { ...SILENT, warn: (details: object) => warnings.push(details) }
  return { warnings, logger }
}

function pinging(t: TestContext, electionTimeoutMs: number) {
  const { warnings, logger } = surroundings(t)
  const pings: { resolve(value: unknown): void; reject(): void }[] = []
  const ping = () => new Promise((resolve, reject) => pings.push({ resolve, reject }))
  const trips = new RoundTrips(electionTimeoutMs, logger, ping)
  trips.watch([2])
  const respondAfter = async (...timesMs: number[]) => {
    for (const ms of timesMs) {
      while (pings.length === 0) trips.tick()
      t.mock.timers.tick(ms)
      pings.shift()?.resolve(undefined)
      await turn()
    }
  }
  return { trips, pings, warnings, respondAfter }
}

test('only a lasting long round trip is too long, and its warning repeats rarely', async t => {
  const { trips, warnings, respondAfter } = pinging(t, 1000)
  await respondAfter(3000, 20, 900, 30, 10)
  assert.deepEqual(trips.list(), [{ nodeId: 2, roundTripMs: 30, isTooLong: false }])
  await respondAfter(600, 600, 600, 600)
  assert.equal(warnings.length, 0)
  await respondAfter(...Array(1000).fill(600))
  assert.deepEqual(trips.list(), [{ nodeId: 2, roundTripMs: 600, isTooLong: true }])
  assert.deepEqual(warnings, [{ member: 2, roundTripMs: 600, electionTimeoutMs: 1000 }])
  await respondAfter(600)
  assert.equal(warnings.length, 2)
})

test('a longer election timeout allows a longer round trip', async t => {
  const { warnings, respondAfter } = pinging(t, 5000)
  await respondAfter(...Array(10).fill(2500))
  assert.deepEqual(warnings, [])
})

test('a silent member has one ping in flight, and a failed or removed one no figure', async t => {
  const { trips, pings, respondAfter } = pinging(t, 1000)
  await respondAfter(5)
  for (let i = 0; i < 50; i++) trips.tick()
  assert.equal(pings.length, 1)
  pings.shift()?.reject()
  await turn()
  assert.deepEqual(trips.list(), [])
  await respondAfter(7)
  trips.watch([2, 3])
  assert.deepEqual(trips.list(), [{ nodeId: 2, roundTripMs: 7, isTooLong: false }])
  trips.watch([3])
  assert.deepEqual(trips.list(), [])
})

test('each stall is counted, and stalls that follow a warning share the next one', t => {
  const { warnings, logger } = surroundings(t)
  const stalls = new LoopStalls(1000, 100, logger)
  const tickAfter = (...timesMs: number[]) => {
    for (const ms of timesMs) {
      t.mock.timers.tick(ms)
      stalls.tick()
    }
  }
  tickAfter(60_000, 100, 599, 3100, 2100, 600)
  assert.deepEqual([stalls.count, stalls.totalMs], [3, 5500])
  assert.deepEqual(warnings.splice(0), [{ stalls: 1, stallMs: 3000 }])
  tickAfter(...Array(300).fill(100))
  assert.deepEqual(warnings, [{ stalls: 2, stallMs: 2000 }])
})
