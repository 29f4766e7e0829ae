/**
 * Goal: a slow request is repeated, within a budget, and only if that is safe; the caller gets the
 * first answer, and nothing is left running.
 * Method: a store whose requests take scripted times, on a simulated clock.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { putCallerObject } from '../../../src/shared/bucket/caller-objects.ts'
import { putOnce } from '../../../src/shared/bucket/conditional-put.ts'
import type { LentGetOptions } from '../../../src/shared/bucket/lent-get.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { type Repeatable, RepeatingStore } from '../../../src/shared/bucket/repeating-store.ts'
import { newPaceWords, RequestPaces } from '../../../src/shared/bucket/request-paces.ts'
import { MeasuredObjectStore } from '../../../src/shared/bucket/stores/measured-object-store.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { clock, sleep } from '../../../src/shared/clock.ts'
import { GetTarget } from '../../../src/shared/memory/lent-memory.ts'
import { simulateClock } from '../../support/simulated-clock.ts'

const MIB = 1024 * 1024
const BODY = Uint8Array.of(1, 2, 3)
const RETRIES = { deadlineMs: 30_000 }

/** The fate of one request. It takes effect after `ms`, and is answered `answerMs` later. */
interface Fate {
  ms: number
  answerMs?: number
  fails?: boolean
  /** Bytes move every 10 ms. */
  moves?: boolean
}

function newScene(context: TestContext) {
  const finish = simulateClock(context)
  const inner = new MemoryObjectStore()
  const script: Fate[] = []
  const sent: { method: string; atMs: number; options: LentGetOptions }[] = []
  const scripted =
    (method: keyof ObjectStore) =>
    async (...call: unknown[]) => {
      const options = call.at(-1) as LentGetOptions
      const { ms, answerMs = 0, fails, moves } = script.shift() ?? { ms: 30 }
      sent.push({ method, atMs: clock.monotonicMs(), options })
      for (let leftMs = ms; leftMs > 0; leftMs -= moves ? 10 : ms) {
        await sleep(moves ? 10 : ms, options)
        if (moves) options.onProgress?.()
      }
      if (fails) throw new Error(`request ${sent.length} has failed`)
      const answer = await Reflect.apply(inner[method as 'get'], inner, call)
      await sleep(answerMs, options)
      return answer
    }
  const methods = ['put', 'get', 'head', 'list', 'delete'] as const
  const store = Object.fromEntries(methods.map(method => [method, scripted(method)]))
  const failed: string[] = []
  const measured = new MeasuredObjectStore(store as unknown as ObjectStore, request => {
    if (request.isFailed) failed.push(request.name)
  })
  const paces = new RequestPaces(newPaceWords())
  const bucket = (repeatable: Repeatable = 'reads and puts') =>
    new RepeatingStore(measured, paces, repeatable)
  /** Makes a call whose requests have these fates. @returns when each was sent, from the first */
  const play = async (call: () => Promise<unknown>, ...fates: Fate[]): Promise<number[]> => {
    script.splice(0, Infinity, ...fates)
    sent.length = 0
    await finish(call())
    return sent.map(({ atMs }) => atMs - sent[0].atMs)
  }
  const usually = async (call: () => Promise<unknown>, ms = 30, times = 60): Promise<void> => {
    for (let i = 0; i < times; i++) assert.deepEqual(await play(call, { ms }), [0])
  }
  let keys = 0
  const put = (body: Uint8Array = BODY) => bucket().put(`k${keys++}`, body, { ifNoneMatch: true })
  const get = () => bucket().get('k0', { offset: 0, length: 3 })
  return { inner, sent, failed, paces, bucket, play, usually, finish, put, get }
}

const SLOW: Fate = { ms: 8000 }

test('every read and conditional put is repeated, and the loser is aborted', async context => {
  const { bucket, sent, failed, paces, play, usually, put, get } = newScene(context)
  const calls = [
    put,
    () => bucket().put('k0', BODY, { ifMatch: 'other' }),
    get,
    () => bucket().get('k0'),
    () => bucket().head('k0'),
    () => bucket().list(''),
  ]
  for (const call of calls) {
    await usually(call)
    assert.deepEqual(await play(call, SLOW), [0, 100])
    assert.deepEqual(
      sent.map(({ options }) => options.signal?.aborted),
      [true, false],
    )
  }
  assert.equal(paces.repeats, calls.length)
  assert.deepEqual(failed, [])
})

test('a request that could undo a later change, or is in parts, is sent once', async context => {
  const { bucket, play, put } = newScene(context)
  const calls = [
    () => bucket().put('a', BODY, {}),
    () => bucket().delete(['a'], {}),
    () => bucket('reads').put('b', BODY, { ifNoneMatch: true }),
    () => put(new Uint8Array(16 * MIB + 1)),
  ]
  for (const call of calls) assert.deepEqual(await play(call, { ms: 60_000 }), [0])
})

test('slow repeats are repeated after longer waits, and the first request still counts', async context => {
  const { sent, play, usually, put } = newScene(context)
  await usually(put)
  assert.deepEqual(await play(put, SLOW, SLOW), [0, 100, 300])
  assert.deepEqual(await play(put, SLOW, SLOW, SLOW, SLOW), [0, 100, 300, 700])
  assert.deepEqual(
    sent.map(({ options }) => options.signal?.aborted),
    [false, true, true, true],
  )
})

test('the budget is saved up, has a limit, and is not shared by reads and puts', async context => {
  const { paces, play, usually, put, get } = newScene(context)
  await usually(put, 30, 500)
  await usually(get)
  const counts: number[] = []
  for (let i = 0; i < 12; i++) counts.push((await play(get, SLOW)).length)
  assert.deepEqual(counts, [...Array(11).fill(2), 1])
  assert.deepEqual(await play(put, SLOW), [0, 100])
  // However slow the bucket is, it gets a tenth more requests.
  const before = paces.repeats
  await play(() => Promise.all(Array.from({ length: 200 }, put)), ...Array(300).fill(SLOW))
  assert.equal(paces.repeats - before, 10)
})

test('the limit follows the size, and a bucket that has become slower', async context => {
  const { play, usually, put } = newScene(context)
  assert.deepEqual(await play(put, SLOW), [0, 1001])
  await usually(put)
  const large = new Uint8Array(2 * MIB)
  await usually(() => put(large), 1500, 3)
  assert.deepEqual(await play(put, { ms: 1500 }), [0, 100])
  for (let i = 0; i < 8; i++) await play(put, ...Array(4).fill({ ms: 600 }))
  await usually(put, 600, 10)
})

test('a request whose bytes move has more time, and all it needs at first', async context => {
  const { play, usually, get } = newScene(context)
  assert.deepEqual(await play(get, { ms: 8000, moves: true }), [0])
  await usually(get)
  assert.deepEqual(await play(get, { ms: 8000, moves: true }), [0, 400])
})

test('a bulk transfer on a slow link gets one copy, and another only if both are silent', async context => {
  const { play, usually, put } = newScene(context)
  const putLarge = () => put(new Uint8Array(MIB))
  await usually(putLarge, 30, 20)
  assert.deepEqual(await play(putLarge, { ms: 9000 }, { ms: 9000 }), [0, 100, 4100])
  assert.deepEqual(await play(putLarge, ...Array(4).fill({ ms: 9000, moves: true })), [0, 400])
})

test('tiny puts do not make one of 200 kB on a thin link look slow', async context => {
  const { play, usually, put } = newScene(context)
  await usually(put)
  const putObject = () => put(new Uint8Array(200_000))
  assert.deepEqual(await play(putObject, ...Array(4).fill({ ms: 2400, moves: true })), [0])
})

test('a call fails only when all its requests have, or at its signal', async context => {
  const { bucket, sent, play, usually, finish, get } = newScene(context)
  await usually(get)
  assert.deepEqual(await play(get, { ms: 120, fails: true }), [0, 100])
  assert.deepEqual(await play(get, { ms: 150 }, { ms: 10, fails: true }), [0, 100])
  await assert.rejects(play(get, { ms: 10, fails: true }), /request 1 has failed/)
  await assert.rejects(play(get, { ms: 200, fails: true }, { ms: 10, fails: true }), /failed/)

  const caller = new AbortController()
  clock.setTimeout(() => caller.abort(new Error('enough')), 200)
  const call = () => bucket().get('k0', { offset: 0, length: 3, signal: caller.signal })
  await assert.rejects(play(call, SLOW, SLOW), /enough/)
  assert.deepEqual(
    sent.map(({ options }) => options.signal?.aborted),
    [true, true],
  )
  await assert.rejects(finish(new Promise(() => {})), /no timer runs/)
})

test("only the first request of a get has the caller's memory", async context => {
  const { bucket, sent, play } = newScene(context)
  const into = new GetTarget(new Uint8Array(3))
  await play(() => bucket().get('k0', { offset: 0, length: 3, into }), SLOW)
  assert.deepEqual(
    sent.map(({ options }) => options.into),
    [into, undefined],
  )
})

test('whichever put makes the object, it is not read back', async context => {
  const { inner, bucket, sent, play, usually, put } = newScene(context)
  await usually(put)
  await play(() => putCallerObject(bucket(), 'a', BODY, RETRIES), SLOW)
  assert.deepEqual(
    sent.map(({ method }) => method),
    ['put', 'put'],
  )
  await play(() => putCallerObject(bucket(), 'b', BODY, RETRIES), { ms: 30, answerMs: 8000 })
  assert.deepEqual(
    sent.map(({ method }) => method),
    ['put', 'put', 'head'],
  )
  assert.deepEqual([await inner.get('a'), await inner.get('b')], [BODY, BODY])
})

test('a put knows the object of its twin, also in a store without metadata', async context => {
  const { inner, bucket, play } = newScene(context)
  const put = inner.put.bind(inner)
  inner.put = (key, body, options) => put(key, body, { ...options, metadata: {} })
  const answers: string[] = []
  const create = (body: Uint8Array) => async () =>
    answers.push(await putOnce(bucket(), 'a', body, RETRIES))
  await play(create(BODY), { ms: 30, answerMs: 8000 })
  await play(create(Uint8Array.of(9)), SLOW)
  assert.deepEqual(answers, ['created', 'exists'])
})
