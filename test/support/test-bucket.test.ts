/** Goal: the rules of a TestBucket take the calls that they name, and no others. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { TestBucket } from './test-bucket.ts'

const BODY = Uint8Array.of(1)

test('a held call is done when its rule ends, and never if its caller aborts', async () => {
  const bucket = new TestBucket()
  const held = bucket.hold({ method: 'put', key: 'a/' })
  const caller = new AbortController()
  const kept = bucket.put('a/1', BODY)
  const aborted = bucket.put('a/2', BODY, { signal: caller.signal })
  await bucket.put('b/1', BODY)
  await held.reached(2)
  assert.equal(await bucket.head('a/1'), null)
  caller.abort(new Error('too late'))
  await assert.rejects(aborted, /too late/)
  held.end()
  assert.equal(await kept, 'created')
  assert.equal(await bucket.head('a/2'), null)
  assert.deepEqual([bucket.count({ method: 'put' }), bucket.count({ key: /1$/ })], [3, 3])
})

test('a call fails before or after its work, as often as the rule says', async () => {
  const bucket = new TestBucket()
  bucket.fail({ times: 1 })
  bucket.fail({ times: 1, after: true }, new Error('lost'))
  await assert.rejects(bucket.put('before', BODY), { code: 'UNAVAILABLE' })
  await assert.rejects(bucket.put('after', BODY), /lost/)
  assert.deepEqual([await bucket.get('before'), await bucket.get('after')], [null, BODY])
})

test('a delayed call is overtaken, until the bucket is healed', async () => {
  const bucket = new TestBucket()
  const slow = bucket.delay(1, { method: 'put' })
  const putting = bucket.put('a', BODY)
  assert.equal(await bucket.get('a'), null)
  await putting
  bucket.heal()
  await bucket.put('b', BODY)
  assert.equal(slow.count, 1)
})

test('a held call that ignores its abort takes effect late', async () => {
  const bucket = new TestBucket()
  const held = bucket.hold({ key: key => key.endsWith('1'), ignoresAbort: true })
  const late = bucket.put('a1', BODY, { signal: AbortSignal.abort() })
  await bucket.put('a2', BODY)
  const copy = await bucket.copy()
  assert.equal(held.waiting, 1)
  held.end()
  assert.deepEqual([await late, held.waiting], ['created', 0])
  assert.deepEqual([await bucket.storedKeys(), await copy.storedKeys()], [['a1', 'a2'], ['a2']])
})

test('damage changes an answer and not the object', async () => {
  const bucket = new TestBucket()
  await bucket.put('a', Uint8Array.of(1, 2))
  bucket.damage({ times: 1 }, (bytes, { offset = 0 }) => bytes.fill(10 + offset))
  assert.deepEqual(await bucket.get('a', { offset: 1 }), Uint8Array.of(11))
  assert.deepEqual(await bucket.get('a'), Uint8Array.of(1, 2))
  const sizes = bucket.callsOf({ method: 'get' }).map(({ sizeBytes }) => sizeBytes)
  assert.deepEqual(sizes, [1, 2])
})
