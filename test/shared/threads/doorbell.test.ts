/**
 * Goal: every doorbell is its own word, and no ring between looking for work and sleeping is lost.
 * Method: all doorbells of one memory are rung differently and read through other objects; a sleeper
 * waits for a count that has changed, and for one that has not.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Doorbell } from '../../../src/shared/threads/doorbell.ts'

test('doorbells do not disturb one another', () => {
  const memory = Doorbell.memoryFor(3)
  Doorbell.ofMain(memory).ring()
  for (let w = 0; w < 3; w++) {
    assert.equal(Doorbell.ofWorker(memory, w).count(), 0)
    for (let i = 0; i < w + 2; i++) Doorbell.ofWorker(memory, w).ring()
  }
  assert.equal(Doorbell.ofMain(memory).count(), 1)
  for (let w = 0; w < 3; w++) assert.equal(Doorbell.ofWorker(memory, w).count(), w + 2)
})

test('a doorbell keeps the time at work of its own thread, and does not ring for it', () => {
  const memory = Doorbell.memoryFor(2)
  Doorbell.ofWorker(memory, 0).setBusyMs(12.9)
  Doorbell.ofWorker(memory, 1).setBusyMs(2 ** 32 + 5)
  const bells = [Doorbell.ofMain(memory), ...[0, 1].map(w => Doorbell.ofWorker(memory, w))]
  assert.deepEqual(
    bells.map(bell => [bell.busyMs(), bell.count()]),
    [0, 12, 5].map(busyMs => [busyMs, 0]),
  )
})

test('a thread that looked before the ring does not sleep', async () => {
  const bell = Doorbell.ofWorker(Doorbell.memoryFor(1), 0)
  const seen = bell.count()
  bell.ring()
  bell.wait(seen)
  assert.equal(bell.waitAsync(seen), undefined)
  assert.notEqual(bell.count(), seen)
  const waiting = bell.waitAsync(bell.count())
  assert.ok(waiting instanceof Promise)
  bell.ring()
  // A sleeper does not keep the process alive, so a timer has to.
  const deadline = setTimeout(() => {}, 5000)
  assert.equal(await waiting, 'ok')
  clearTimeout(deadline)
})

test('a sleeper wakes after the timeout when no ring comes', () => {
  const bell = Doorbell.ofMain(Doorbell.memoryFor(0))
  const start = performance.now()
  bell.wait(bell.count(), 20)
  assert.ok(performance.now() - start >= 15)
})

test('a doorbell rings on past the overflow of its count', () => {
  const memory = Doorbell.memoryFor(0)
  new Int32Array(memory)[0] = -1
  const bell = Doorbell.ofMain(memory)
  const seen = bell.count()
  bell.ring()
  assert.equal(bell.count(), 0)
  assert.equal(bell.waitAsync(seen), undefined)
})
