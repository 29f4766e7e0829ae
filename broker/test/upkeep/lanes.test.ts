/** Goal: upkeep's work on many partitions leaves room for clients. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { clock } from 'waymark/internal'
import { inLanes, LANES } from '../../src/upkeep/lanes.ts'

const ITEMS = Array.from({ length: 100 }, (_, i) => i)

test('few items are under way, and the results keep their order', async () => {
  let [underWay, most] = [0, 0]
  const results = await inLanes(ITEMS, async item => {
    most = Math.max(most, ++underWay)
    for (let turns = item % 3; turns >= 0; turns--) await nextTurn()
    underWay--
    return -item
  })
  assert.deepEqual(
    results,
    ITEMS.map(item => -item),
  )
  assert.equal(most, LANES)
})

test('items that never wait let the event loop turn', async t => {
  let [now, done, doneAtTurn] = [0, 0, 0]
  t.mock.method(clock, 'monotonicMs', () => now)
  setImmediate(() => {
    doneAtTurn = done
  })
  await inLanes(ITEMS, async () => {
    now += 0.1
    done++
  })
  assert.equal(doneAtTurn, LANES)
})

test('no item begins after a failure', async () => {
  let begun = 0
  const work = async (item: number): Promise<void> => {
    begun++
    if (item === 0) throw new Error('the first item has failed')
    await nextTurn()
  }
  await assert.rejects(inLanes(ITEMS, work), /the first item/)
  for (const _ of ITEMS) await nextTurn()
  assert.equal(begun, LANES)
})
