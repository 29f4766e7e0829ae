/**
 * Goal: when a task has ended, no request of it touches the lent memory, and a request that goes on
 * still has the bytes of its object.
 * Method: stores that ignore their signal, and whose first request answers when the test says so.
 */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { getCallerObject, putLentObject } from '../../../src/shared/bucket/caller-objects.ts'
import type { LentGetOptions } from '../../../src/shared/bucket/lent-get.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { RepeatingStore } from '../../../src/shared/bucket/repeating-store.ts'
import { newPaceWords, RequestPaces } from '../../../src/shared/bucket/request-paces.ts'
import { readBody } from '../../../src/shared/bucket/stores/read-body.ts'
import type { GetTarget } from '../../../src/shared/memory/lent-memory.ts'
import { simulateClock } from '../../support/simulated-clock.ts'

const MIB = 1024 * 1024
const SIZE = 64 * 1024
const SOON = { deadlineMs: 20_000, attemptTimeoutMs: 5, baseDelayMs: 0 }
const NOTHING = new Uint8Array(0)

const shared = (sizeBytes: number, byte = 0): Buffer =>
  Buffer.from(new SharedArrayBuffer(sizeBytes)).fill(Buffer.of(byte))
const storeOf = (calls: Partial<ObjectStore>): ObjectStore => calls as ObjectStore
const rangeOf = (into: Buffer) => ({
  key: 'k',
  offset: 0,
  length: into.length,
  inParts: true,
  into,
})

test('a get that answers after its timeout writes nothing', async () => {
  const bodies: PassThrough[] = []
  const get = (_: string, { into }: LentGetOptions = {}): Promise<Uint8Array> => {
    const body = new PassThrough()
    if (bodies.push(body) > 1) body.end(Buffer.alloc(SIZE, 1))
    return readBody(body, SIZE, { into })
  }
  const into = shared(SIZE)
  await getCallerObject(storeOf({ get }), rangeOf(into), SOON)
  bodies[0].end(Buffer.alloc(SIZE, 9))
  await nextTurn()
  assert.ok(into.equals(Buffer.alloc(SIZE, 1)))
  assert.match(String(bodies[0].errored), /the get has ended/)
})

test('a body writes nothing once its signal has aborted', async () => {
  const [body, ending, into] = [new PassThrough(), new AbortController(), shared(SIZE)]
  const get = (_: string, options: LentGetOptions = {}): Promise<Uint8Array> =>
    readBody(body, SIZE, { into: options.into, signal: ending.signal })
  const once = { deadlineMs: 20_000, attemptsMax: 1 }
  const getting = getCallerObject(storeOf({ get }), rangeOf(into), once)
  await nextTurn()
  ending.abort()
  body.write(Buffer.alloc(SIZE, 9))
  await assert.rejects(getting, { code: 'UNAVAILABLE' })
  assert.ok(into.equals(Buffer.alloc(SIZE)))
})

test('neither the next attempt nor the end comes while the system reads', async () => {
  for (const attemptsMax of [1, 1000]) {
    let [gets, hasEnded] = [0, false]
    let endRead = (): void => {}
    let timedOut = (): void => {}
    const timeout = new Promise<void>(resolve => {
      timedOut = resolve
    })
    const get = async (_: string, { into, signal }: LentGetOptions = {}): Promise<Uint8Array> => {
      if (++gets > 1) return Buffer.alloc(SIZE, 1)
      signal?.addEventListener('abort', timedOut)
      await (into as GetTarget).readBy(async memory => {
        await new Promise<void>(resolve => {
          endRead = resolve
        })
        memory.fill(9)
      })
      return NOTHING
    }
    const into = shared(SIZE)
    const store = storeOf({ get, head: async () => null })
    const getting = getCallerObject(store, rangeOf(into), { ...SOON, attemptsMax })
    const ended = Promise.allSettled([getting]).finally(() => {
      hasEnded = true
    })
    await timeout
    for (let turn = 0; turn < 100; turn++) await nextTurn()
    assert.deepEqual([gets, hasEnded], [1, false])
    endRead()
    const [{ status }] = await ended
    assert.equal(status, attemptsMax === 1 ? 'rejected' : 'fulfilled')
    if (status === 'fulfilled') assert.ok(into.equals(Buffer.alloc(SIZE, 1)))
  }
})

test('a get in parts fails only when all its parts have ended', async () => {
  let partsUnderWay = 0
  const get = async (_: string, { offset, length = 0 }: LentGetOptions = {}) => {
    if (offset === 0) return null
    partsUnderWay++
    await nextTurn()
    partsUnderWay--
    return new Uint8Array(length)
  }
  const range = rangeOf(shared(17 * MIB))
  const getting = getCallerObject(storeOf({ get }), range, { deadlineMs: 20_000 })
  await assert.rejects(getting, { code: 'OUT_OF_RANGE' })
  assert.equal(partsUnderWay, 0)
})

test('a put that is held back keeps its bytes, and other bodies are used again', async () => {
  const bodies: Uint8Array[] = []
  const store = storeOf({
    put: (_, body) =>
      bodies.push(body) === 1 ? new Promise(() => {}) : Promise.resolve('created'),
  })
  const bytes = shared(SIZE)
  for (const byte of [1, 2, 3]) {
    await putLentObject(store, 'k', NOTHING, [{ after: 0, bytes: bytes.fill(byte) }], SOON)
  }
  const [heldBack, , second, third] = bodies
  assert.ok(Buffer.alloc(SIZE, 1).equals(heldBack))
  assert.equal(third.buffer, second.buffer)
})

/** Smaller bodies follow, which would fit into the first one's memory. */
async function expectKept(first: Uint8Array): Promise<void> {
  const store = storeOf({ put: async () => 'created' })
  for (const bytes of [shared(first.length, 2), shared(0.75 * first.length, 3)]) {
    await putLentObject(store, 'k', NOTHING, [{ after: 0, bytes }], SOON)
  }
  assert.ok(Buffer.alloc(first.length, 1).equals(first))
}

test('the body of a put that has failed is not used again', async () => {
  let sent: Uint8Array = NOTHING
  const put = async (_: string, body: Uint8Array) => {
    sent = body
    throw new Error('the connection is lost')
  }
  const store = storeOf({ put, head: async () => null })
  const pieces = [{ after: 0, bytes: shared(4 * SIZE, 1) }]
  await assert.rejects(putLentObject(store, 'k', NOTHING, pieces, { ...SOON, attemptsMax: 1 }))
  assert.equal(sent.length, 4 * SIZE)
  await expectKept(sent)
})

test('the body of a put that its repeat has overtaken is not used again', async t => {
  const finish = simulateClock(t)
  const bodies: Uint8Array[] = []
  const slow = storeOf({
    put: (_, body) =>
      bodies.push(body) === 1 ? new Promise(() => {}) : Promise.resolve('created'),
  })
  const store = new RepeatingStore(slow, new RequestPaces(newPaceWords()), 'reads and puts')
  const pieces = [{ after: 0, bytes: shared(16 * SIZE, 1) }]
  await finish(putLentObject(store, 'k', NOTHING, pieces, { deadlineMs: 20_000 }))
  assert.equal(store.hasRepeatedPut, true)
  await expectKept(bodies[0])
})
