/**
 * Goal: the invariants of id-stock.ts.
 * Method: the test ends each refill, and moves the clock.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { MetastoreError } from '../../../src/index.ts'
import { IdStock } from '../../../src/main/api/id-stock.ts'
import { clock } from '../../../src/shared/clock.ts'
import { mockClock } from '../../support/mock-clock.ts'

const TTL_MS = 1000
const OUTAGE = new MetastoreError('UNAVAILABLE', 'no leader')

/** An id is the number of its refill and its position there. */
function stockOf(t: TestContext) {
  mockClock(t)
  const refills: { count: number; succeed(): void; fail(error: Error): void }[] = []
  const preregister = (count: number) =>
    new Promise<string[]>((resolve, fail) => {
      const ids = Array.from({ length: count }, (_, i) => `${refills.length}.${i}`)
      refills.push({ count, succeed: () => resolve(ids), fail })
    })
  const stock = new IdStock(preregister, TTL_MS)
  const take = (callers: number, reserve = 10) => {
    const taking = Array.from({ length: callers }, () => stock.take(reserve))
    for (const { succeed } of refills.toReversed()) succeed()
    return Promise.all(taking)
  }
  return { stock, refills, take }
}

test('no id is given twice, whatever the callers and their reserves', async t => {
  const { take, refills } = stockOf(t)
  const ids: string[] = []
  for (const reserve of [1, 100, 2, 7]) {
    for (const callers of [1, 300, 3]) ids.push(...(await take(callers, reserve)))
  }
  assert.equal(new Set(ids.filter(Boolean)).size, 4 * 304)
  assert.ok(refills.reduce((sum, { count }) => sum + count, 0) <= ids.length + 7)
})

test('a refill is sent ahead of need, and none while nobody takes an id', async t => {
  const { stock, take, refills } = stockOf(t)
  await take(4)
  assert.equal(refills.length, 1)
  for (let i = 4; i < 9; i++) assert.equal(await stock.take(10), `0.${i}`)
  t.mock.timers.tick(100 * TTL_MS)
  await turn()
  assert.deepEqual(
    refills.map(({ count }) => count),
    [10, 5],
  )
})

test('an id has half of its lifetime left, by either clock', async t => {
  const { stock, take, refills } = stockOf(t)
  await take(1)
  t.mock.timers.tick(TTL_MS / 2)
  assert.deepEqual(await take(1), ['0.1'])
  t.mock.timers.tick(1)
  assert.deepEqual(await take(1), ['1.0'])
  clock.wallMs = () => Date.now() + TTL_MS
  const slow = stock.take(10)
  clock.wallMs = () => 0
  t.mock.timers.tick(TTL_MS / 2 + 1)
  refills[2].succeed()
  await assert.rejects(slow, { code: 'UNAVAILABLE', message: /preregistrationTtlMs \(1000\)/ })
})

test('takeNow() gives only ids that have arrived and are fresh, and refills as take()', async t => {
  const { stock, take, refills } = stockOf(t)
  const waiting = stock.take(10)
  assert.equal(stock.takeNow(10), undefined)
  assert.deepEqual([...(await take(1)), await waiting], ['0.1', '0.0'])
  for (let i = 2; i < 10; i++) assert.equal(stock.takeNow(10), `0.${i}`)
  assert.equal(stock.takeNow(10), undefined)
  assert.deepEqual(await take(1), ['1.0'])
  assert.equal(stock.takeNow(10), '1.1')
  const sent = refills.length
  t.mock.timers.tick(TTL_MS / 2 + 1)
  assert.equal(stock.takeNow(10), undefined)
  assert.equal(refills.length, sent)
})

test('a failed refill fails only the callers that have waited for all of it', async t => {
  const { stock, take, refills } = stockOf(t)
  const first = stock.take(10)
  t.mock.timers.tick(1)
  const later = stock.take(10)
  refills[0].fail(OUTAGE)
  await assert.rejects(first, OUTAGE)
  refills[1].succeed()
  assert.equal(await later, '1.0')
  for (let i = 0; i < 4; i++) await stock.take(10)
  refills[2].fail(OUTAGE)
  await turn()
  assert.deepEqual((await take(6)).slice(-2), ['1.9', '3.0'])
})

test('a rejected id empties the stock once, and other errors do not', async t => {
  const { stock, take } = stockOf(t)
  const reject = (text: string) => stock.noteFailure(new MetastoreError('CONFLICT', text))
  assert.deepEqual(await take(2), ['0.0', '0.1'])
  stock.noteFailure('aborted')
  reject('object 0.0 is already committed')
  reject('object 7.7 is not preregistered')
  assert.deepEqual(await take(1), ['0.2'])
  reject('the preregistration of object 0.0 has expired')
  assert.deepEqual(await take(1), ['1.0'])
  reject('the preregistration of object 0.1 has expired')
  assert.deepEqual(await take(1), ['1.1'])
})
