/**
 * Goal: main handles the responses after every ring, and polls for them only while that pays.
 * Method: the test is the worker, on the same thread. It counts how often main looks.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ResponsePump } from '../../../src/main/shard/response-pump.ts'
import { clock, nextTurn } from '../../../src/shared/clock.ts'
import { Doorbell } from '../../../src/shared/threads/doorbell.ts'
import { createRing, RingConsumer, RingProducer } from '../../../src/shared/threads/ring.ts'

/** More than main ever polls. */
const LATE_TURNS = 100

/** @returns a function that answers, waits so many turns, and tells how often main looked in vain */
function startPump(t: TestContext): (turns: number) => Promise<number> {
  const doorbell = Doorbell.ofMain(Doorbell.memoryFor(0))
  let [responses, looksInVain] = [0, 0]
  const pump = new ResponsePump(doorbell, {
    isAwaited: () => true,
    handleResponses: () => {
      const count = responses
      responses = 0
      if (count === 0) looksInVain++
      return count
    },
  })
  pump.start()
  t.after(() => pump.stop())
  return async turns => {
    responses = 1
    doorbell.ring()
    while (responses > 0) await nextTurn()
    looksInVain = 0
    for (let i = 0; i < turns; i++) await nextTurn()
    return looksInVain
  }
}

test('main polls while the answers come soon', async t => {
  const answerAndWait = startPump(t)
  for (let i = 0; i < 100; i++) assert.ok((await answerAndWait(10)) > 5)
})

test('after polling in vain, main sleeps at once, and tries again later', async t => {
  const answerAndWait = startPump(t)
  const looks: number[] = []
  for (let i = 0; i < 100; i++) looks.push(await answerAndWait(LATE_TURNS))
  const polls = looks.filter(count => count > 0).length
  assert.ok(polls >= 2 && polls <= 5, String(looks))
})

test('main takes all responses of one ring of the doorbell, however many they are', async t => {
  const doorbell = Doorbell.ofMain(Doorbell.memoryFor(0))
  const ring = createRing(1 << 20)
  const [producer, consumer] = [new RingProducer(ring), new RingConsumer(ring)]
  let handled = 0
  const pump = new ResponsePump(doorbell, {
    isAwaited: () => false,
    handleResponses: () => consumer.drain(() => handled++),
  })
  pump.start()
  t.after(() => pump.stop())
  for (let i = 0; i < 5000; i++) assert.ok(producer.push(new Uint8Array(8)))
  producer.publish()
  doorbell.ring()
  while (handled === 0) await nextTurn()
  for (let i = 0; i < LATE_TURNS; i++) await nextTurn()
  assert.equal(handled, 5000)
})

test('main polls for a call that soon follows a response, and still hears every ring', async t => {
  let nowMs = 0
  t.mock.method(clock, 'monotonicMs', () => nowMs)
  const doorbell = Doorbell.ofMain(Doorbell.memoryFor(0))
  let [responses, looks, isAwaited] = [0, 0, false]
  const pump = new ResponsePump(doorbell, {
    isAwaited: () => isAwaited,
    handleResponses: () => {
      const count = responses
      looks++
      responses = 0
      if (count > 0) isAwaited = false
      return count
    },
  })
  pump.start()
  t.after(() => pump.stop())
  const looksUntilAnswer = async (pauseMs: number, turns: number): Promise<number> => {
    nowMs += pauseMs
    looks = 0
    isAwaited = true
    pump.expectResponse()
    for (let i = 0; i < turns; i++) await nextTurn()
    const before = looks
    responses = 1
    doorbell.ring()
    while (responses > 0) await nextTurn()
    for (let i = 0; i < 3; i++) await nextTurn()
    return before
  }
  assert.equal(await looksUntilAnswer(10, 10), 0)
  assert.ok((await looksUntilAnswer(0.3, 10)) > 5)
  assert.equal(await looksUntilAnswer(1, 10), 0)
  assert.ok((await looksUntilAnswer(0.3, LATE_TURNS)) < LATE_TURNS)
  assert.equal(await looksUntilAnswer(0.3, 10), 0, 'the last poll was in vain')
})
