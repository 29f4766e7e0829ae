/**
 * Goal: the invariants of map-concurrent.ts, and the time limits of waits.ts.
 * Method: work that takes random turns of the event loop; a clock that only the sleeps move.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import fc from 'fast-check'
import { pollUntil, waitUntil } from '../../../src/main/base/waits.ts'
import { clock } from '../../../src/shared/clock.ts'
import { mapConcurrent } from '../../../src/shared/map-concurrent.ts'

test('items begin in order within the limit, and none is in flight at the end', async () => {
  const runs = fc.record({
    // An item of no turns returns or throws without a promise.
    items: fc.array(fc.record({ turns: fc.nat(3), fails: fc.nat(9).map(n => n === 5) })),
    step: fc.integer({ min: 1, max: 3 }),
    spare: fc.nat(3),
    keepGoing: fc.boolean(),
    pauses: fc.boolean(),
  })
  const property = fc.asyncProperty(runs, async ({ items, step, spare, keepGoing, pauses }) => {
    const limit = step + spare
    const [begun, failed]: number[][] = [[], []]
    let inFlight = 0
    const end = (i: number): number => {
      inFlight--
      if (!items[i].fails) return -i
      failed.push(i)
      throw i
    }
    const options = { limit, step, keepGoing, pause: () => (pauses ? nextTurn() : undefined) }
    const breaches: string[] = []
    const outcome = await mapConcurrent(items, options, ({ turns }, i) => {
      begun.push(i)
      if (++inFlight > limit) breaches.push(`${i} is above the limit`)
      if (failed.length > 0 && !keepGoing) breaches.push(`${i} has begun after a failure`)
      if (turns === 0) return end(i)
      return (async () => {
        for (let turn = 0; turn < turns; turn++) await nextTurn()
        return end(i)
      })()
    }).catch(error => error)
    assert.deepEqual([breaches, inFlight], [[], 0])
    assert.deepEqual(outcome, failed[0] ?? items.map((_, i) => -i))
    const isWhole = keepGoing || failed.length === 0
    assert.deepEqual(begun, [...(isWhole ? items : begun).keys()])
  })
  await fc.assert(property, { numRuns: 300 })
})

test('a step begins when it has room as a whole, after a pause, until it is over', async () => {
  const events: unknown[] = []
  const pause = async (): Promise<void> => void events.push('pause')
  const options = { limit: 2, step: 2, pause, isOver: () => events.includes('end 3') }
  const mapping = mapConcurrent([0, 1, 2, 3, 4], options, async item => {
    events.push(item)
    await nextTurn()
    events.push(`end ${item}`)
    return item
  })
  assert.deepEqual(events, [0, 1])
  assert.deepEqual(await mapping, [0, 1, 2, 3])
  assert.deepEqual(events, [0, 1, 'end 0', 'end 1', 'pause', 2, 3, 'end 2', 'end 3', 'pause'])
})

test('a poll doubles its pauses, and looks once more when the time is over', async t => {
  let now = 0
  t.mock.method(clock, 'monotonicMs', () => now)
  t.mock.method(clock, 'setTimeout', (run: () => void, delayMs: number) => {
    now += delayMs
    return setImmediate(run)
  })
  const looks: unknown[] = []
  const never = (isLast: boolean): void => void looks.push(isLast ? `last at ${now}` : now)
  assert.equal(await pollUntil(never, { everyMs: 1, everyMsMax: 4, timeoutMs: 10 }), undefined)
  assert.deepEqual(looks, [0, 1, 3, 7, 'last at 11'])
  assert.equal(await pollUntil(() => now > 20 && now, { everyMs: 5 }), 21)
  const signal = AbortSignal.abort(new Error('ended'))
  await assert.rejects(pollUntil(never, { everyMs: 1, signal }), /ended/)
})

test('a wait tells whether the work has ended in time, and passes on its error', async () => {
  const later = clock.monotonicMs() + 3_600_000
  assert.equal(await waitUntil(later, nextTurn()), true)
  assert.equal(await waitUntil(0, new Promise(() => {})), false)
  await assert.rejects(waitUntil(later, Promise.reject(new Error('failed'))), /failed/)
})
