/**
 * Goal: retries stop where they must (success, final errors, attempts, deadline, abort) and pause
 * as long as backoff and jitter say.
 * Method: a virtual clock, so no test waits. Some tests use the real defaults.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { getEventListeners } from 'node:events'
import { describe, type TestContext, test } from 'node:test'
import fc from 'fast-check'
import { type ErrorCode, MetastoreError } from '../../../src/codec/errors.ts'
import { putBatches } from '../../../src/shared/bucket/put-tail.ts'
import { type RetryOptions, withRetry } from '../../../src/shared/bucket/retry.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { clock, sleep } from '../../../src/shared/clock.ts'

/**
 * Lets `clock` jump to its earliest timer once nothing else is left to do.
 * @returns the time, and the delays of the timers that have fired
 */
function virtualTime(t: TestContext): { nowMs: number; fired: number[] } {
  const time = { nowMs: 0, fired: [] as number[] }
  const timers = new Set<{ at: number; delayMs: number; run(): void }>()
  function advance(): void {
    const next = [...timers].toSorted((a, b) => a.at - b.at)[0]
    if (next === undefined) return
    timers.delete(next)
    time.nowMs = next.at
    time.fired.push(next.delayMs)
    next.run()
    setImmediate(advance)
  }
  t.mock.method(clock, 'monotonicMs', () => time.nowMs)
  t.mock.method(clock, 'clear', (timer: never) => timers.delete(timer))
  t.mock.method(clock, 'setTimeout', (run: () => void, delayMs: number) => {
    const timer = { at: time.nowMs + delayMs, delayMs, run }
    timers.add(timer)
    setImmediate(advance)
    return timer
  })
  return time
}

function failing(code: ErrorCode): () => Promise<never> {
  return () => Promise.reject(new MetastoreError(code, `it is ${code}`))
}

function never(): Promise<never> {
  return new Promise(() => {})
}

describe('withRetry', () => {
  test('the first success is the answer', async t => {
    virtualTime(t)
    let calls = 0
    const answer = await withRetry({ deadlineMs: 1000 }, async () => {
      if (++calls < 4) throw new Error('not yet')
      return calls
    })
    assert.equal(answer, 4)
  })

  test('a call that succeeds aborts no signal, and leaves no timer or listener', async t => {
    const abort = t.mock.method(AbortController.prototype, 'abort')
    const timers = () => process.getActiveResourcesInfo().filter(name => name === 'Timeout')
    const [{ signal }, before] = [new AbortController(), timers()]
    await withRetry({ deadlineMs: 60_000, signal }, async () => {})
    assert.equal(abort.mock.callCount(), 0)
    assert.deepEqual([timers(), getEventListeners(signal, 'abort')], [before, []])
  })

  test('pauses are full jitter under a doubling ceiling with a top', async t => {
    const { fired: pauses } = virtualTime(t)
    const rolls = [0.5, 0, 0.999, 1 / 4, 0.5]
    const options: RetryOptions = {
      deadlineMs: 100_000,
      attemptsMax: 6,
      baseDelayMs: 100,
      maxDelayMs: 1000,
      random: () => rolls.shift() ?? 0,
    }
    await assert.rejects(withRetry(options, failing('UNAVAILABLE')), { code: 'UNAVAILABLE' })
    assert.deepEqual(pauses, [50, 0, 0.999 * 400, 200, 500])
  })

  test('final errors are not retried', async t => {
    virtualTime(t)
    for (const code of ['INVALID_REQUEST', 'CONFLICT', 'CLOSED', 'CORRUPTION'] as const) {
      let calls = 0
      const call = withRetry({ deadlineMs: 1000 }, () => {
        calls++
        return failing(code)()
      })
      await assert.rejects(call, { code, message: `it is ${code}` })
      assert.equal(calls, 1)
    }
  })

  test('a refusal of the store is not retried, although it is UNAVAILABLE', async t => {
    virtualTime(t)
    const refused = new MetastoreError('UNAVAILABLE', 'no', { details: { isRefusal: true } })
    let calls = 0
    const call = withRetry({ deadlineMs: 1000 }, () => {
      calls++
      return Promise.reject(refused)
    })
    await assert.rejects(call, error => error === refused)
    assert.equal(calls, 1)
  })

  test('used-up attempts are UNAVAILABLE with the last failure as cause', async t => {
    virtualTime(t)
    let calls = 0
    const options = { deadlineMs: 60_000, attemptsMax: 3 }
    const call = withRetry(options, async () => {
      throw new Error(`failure ${++calls}`)
    })
    await assert.rejects(call, error => {
      assert.ok(error instanceof MetastoreError)
      assert.equal(error.code, 'UNAVAILABLE')
      assert.deepEqual(error.details, { attempts: 3 })
      return error.cause instanceof Error && error.cause.message === 'failure 3'
    })
  })

  test('the deadline is never passed, whatever the call and the dice do', async t => {
    const time = virtualTime(t)
    const attempt = fc.record({
      // Not 0: with a roll of 0 too, virtual time would stand still, and the retries never end.
      takesMs: fc.integer({ min: 1, max: 3000 }),
      roll: fc.double({ min: 0, max: 0.999, noNaN: true }),
    })
    const property = fc.asyncProperty(
      fc.array(attempt, { minLength: 1, maxLength: 10 }),
      fc.integer({ min: 1, max: 5000 }),
      async (attempts, deadlineMs) => {
        time.nowMs = 0
        let at = 0
        const options = { deadlineMs, random: () => attempts[at % attempts.length].roll }
        const call = withRetry(options, async signal => {
          await sleep(attempts[at++ % attempts.length].takesMs, { signal })
          throw new Error('again')
        })
        await assert.rejects(call, { code: 'UNAVAILABLE' })
        assert.ok(time.nowMs <= deadlineMs, `${time.nowMs} of ${deadlineMs}`)
      },
    )
    await fc.assert(property, { numRuns: 50 })
  })

  test('an attempt that does not answer is ended, told so, and followed by another', async t => {
    virtualTime(t)
    const signals: AbortSignal[] = []
    const options = { deadlineMs: 10_000, attemptTimeoutMs: 300 }
    const answer = await withRetry(options, signal => {
      signals.push(signal)
      return signals.length < 3 ? never() : Promise.resolve('third')
    })
    assert.equal(answer, 'third')
    assert.deepEqual(
      signals.map(signal => signal.aborted),
      [true, true, false],
    )
  })

  test('a call that never answers and heeds no signal ends at the deadline', async t => {
    virtualTime(t)
    const call = withRetry({ deadlineMs: 700 }, never)
    await assert.rejects(call, { code: 'UNAVAILABLE' })
    assert.equal(clock.monotonicMs(), 700)
  })

  test('an abort ends an attempt at once, with its reason and no further call', async () => {
    const abort = new AbortController()
    const reason = new Error('closing')
    let calls = 0
    const call = withRetry({ deadlineMs: 60_000, signal: abort.signal }, () => {
      calls++
      return never()
    })
    abort.abort(reason)
    await assert.rejects(call, error => error === reason)
    assert.equal(calls, 1)
  })

  test('an abort ends a pause at once, also with real timers', { timeout: 60_000 }, async () => {
    const abort = new AbortController()
    const reason = new Error('closing')
    const dayMs = 86_400_000
    const options = { deadlineMs: 2 * dayMs, baseDelayMs: dayMs, maxDelayMs: dayMs }
    let pauses = 0
    const random = (): number => {
      pauses++
      setImmediate(() => abort.abort(reason))
      return 0.9
    }
    const call = withRetry({ ...options, random, signal: abort.signal }, failing('UNAVAILABLE'))
    await assert.rejects(call, error => error === reason)
    assert.equal(pauses, 1)
  })

  test('an aborted signal means that nothing is called', async () => {
    const reason = new Error('closed')
    let calls = 0
    const options = { deadlineMs: 1000, signal: AbortSignal.abort(reason) }
    const call = withRetry(options, async () => ++calls)
    await assert.rejects(call, error => error === reason)
    assert.equal(calls, 0)
  })

  test('the caller\u2019s own isRetryable decides', async t => {
    virtualTime(t)
    const options = { deadlineMs: 1000, isRetryable: () => false }
    const failure = new Error('once')
    const call = withRetry(options, () => Promise.reject(failure))
    await assert.rejects(call, error => error === failure)
  })
})

test('no attempt begins after a pause that has lasted beyond the deadline', async t => {
  const time = virtualTime(t)
  clock.monotonicMs = () => time.nowMs + 5000 * time.fired.length
  await assert.rejects(withRetry({ deadlineMs: 1000 }, failing('UNAVAILABLE')), {
    message: 'given up after 1 attempts (deadline 1000 ms): it is UNAVAILABLE',
  })
})

test('a throttled tail is retried within a second', async t => {
  const { fired: pauses } = virtualTime(t)
  const bucket = new MemoryObjectStore()
  const throttled = new MetastoreError('UNAVAILABLE', 'SlowDown', { details: { status: 503 } })
  t.mock.method(bucket, 'put', () => Promise.reject(throttled), { times: 5 })
  await putBatches(
    bucket,
    { clusterId: randomUUID(), createdAt: 1, compression: 'none' },
    { shard: randomUUID(), epoch: 1, first: 1, last: 1, batches: [Uint8Array.of(0)] },
    { deadlineMs: 30_000, random: () => 1 },
  )
  assert.deepEqual(pauses, [50, 400, 800, 1000, 1000])
})
