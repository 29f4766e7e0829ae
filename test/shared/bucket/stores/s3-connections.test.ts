/**
 * Goal: the S3 store works with a service that closes connections without announcing it.
 * Method: a mock that resets a connection at the request after an answer of some status.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { putOnce } from '../../../../src/shared/bucket/conditional-put.ts'
import { probeBucket } from '../../../../src/shared/bucket/probe.ts'
import type { RetryOptions } from '../../../../src/shared/bucket/retry.ts'
import { S3ObjectStore } from '../../../../src/shared/bucket/stores/s3/s3-object-store.ts'
import { failure, MockS3, type Quirks } from '../../../s3/mock-s3.ts'
import { bytes } from './contract.ts'

const FAST: RetryOptions = { deadlineMs: 30_000, attemptsMax: 8, baseDelayMs: 1 }

async function connect(context: TestContext, quirks: Quirks) {
  const mock = await MockS3.listen(quirks)
  const store = new S3ObjectStore(mock.location)
  context.after(async () => {
    await store.close()
    await mock.close()
  })
  return { mock, store }
}

test('no request fails on a service that closes after it has refused a put', async t => {
  const { mock, store } = await connect(t, { closesAfter: status => status >= 400 })
  const once = { ...FAST, attemptsMax: 1 }
  assert.equal(await putOnce(store, 'k', bytes(1), once), 'created')
  assert.equal(await putOnce(store, 'k', bytes(2), once), 'exists')
  assert.equal(await store.put('k', bytes(3), { ifMatch: '"stale"' }), 'changed')
  await probeBucket(store, 'me', once)
  mock.quirks.answer = ({ operation }) => (operation === 'put' ? failure(503, 'Busy') : undefined)
  await assert.rejects(store.put('k', bytes(4)), { message: /503/ })
  assert.deepEqual(await store.get('k'), bytes(1))
})

const closings: [what: string, closesAfter: (status: number) => boolean][] = [
  ['an absent object', status => status === 404],
  ['each answer', () => true],
]
for (const [what, closesAfter] of closings) {
  test(`a retry gets through when the service closes after ${what}`, async t => {
    const { store } = await connect(t, { closesAfter })
    assert.equal(await store.get('k'), null)
    // Each retry asks for the object before it puts it.
    assert.equal(await putOnce(store, 'k', bytes(1), { ...FAST, attemptsMax: 2 }), 'created')
    await probeBucket(store, 'me', { ...FAST, attemptsMax: 20 })
  })
}

test('connections are kept again soon after a reset', async t => {
  const { mock, store } = await connect(t, { closesAfter: status => status === 404 })
  await store.get('k')
  await assert.rejects(store.put('k', bytes(1)), { code: 'UNAVAILABLE' })
  for (let i = 0; i < 30; i++) await store.put('k', bytes(1))
  assert.equal(mock.connections, 10)
})
