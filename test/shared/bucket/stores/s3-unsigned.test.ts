/**
 * Goal: a large body goes without its SHA-256 only if the service verifies its CRC32 over TLS, and a
 * bucket that demands the hash gets it.
 * Method: the real SDK against a mock that verifies both checksums, behind a gateway with TLS.
 * @slow
 */
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { putOnce } from '../../../../src/shared/bucket/conditional-put.ts'
import type { S3Options } from '../../../../src/shared/bucket/s3-options.ts'
import { S3ObjectStore } from '../../../../src/shared/bucket/stores/s3/s3-object-store.ts'
import { failure, type MockAnswer, type MockCall, MockS3 } from '../../../s3/mock-s3.ts'
import { isUnsigned, startTlsGateway } from '../../../s3/tls-gateway.ts'

const CRC32 = 'x-amz-checksum-crc32'
const LARGE = randomBytes(64 * 1024)
const SOON = { deadlineMs: 60_000, baseDelayMs: 0 }
const DENIED = failure(403, 'AccessDenied')

/** A gzip stream ends with the CRC32 and the length. */
function crc32Of(body: Buffer): string {
  return gzipSync(body, { level: 0 }).subarray(-8, -4).reverse().toString('base64')
}

function verifying(mock: MockS3, call: MockCall): MockAnswer {
  const { [CRC32]: crc, 'x-amz-content-sha256': hash } = call.headers
  if (!isUnsigned(call) && hash !== createHash('sha256').update(call.body).digest('hex')) {
    return failure(400, 'XAmzContentSHA256Mismatch')
  }
  if (crc === undefined) return mock.perform(call)
  if (crc !== crc32Of(call.body)) return failure(400, 'BadDigest')
  const answer = mock.perform(call)
  return { ...answer, headers: { ...answer.headers, [CRC32]: crc } }
}

async function newScene(t: TestContext, more: (mock: MockS3) => S3Options = () => ({})) {
  const mock = await MockS3.listen()
  const gateway = await startTlsGateway(mock.endpoint)
  const options = { ...mock.options, ...gateway.options, ...more(mock) }
  const timeouts = { requestMs: 60_000, connectMs: 60_000 }
  const store = new S3ObjectStore({ ...mock.location, options }, timeouts)
  t.after(async () => {
    await store.close()
    await gateway[Symbol.asyncDispose]()
    await mock.close()
  })
  let count = 0
  const scene = {
    ...{ mock, gateway, store },
    refuse: (_call: MockCall): MockAnswer | undefined => undefined,
    /** Puts so many new objects. @returns how their requests were sent */
    async put(times = 1, body = LARGE): Promise<string> {
      for (let i = 0; i < times; i++) {
        const key = `k${count++}`
        assert.equal(await putOnce(store, key, body, SOON), 'created')
        assert.ok(mock.objects.get(key)?.bytes.equals(body))
      }
      return gateway.puts.splice(0).join(' ')
    },
  }
  mock.quirks.answer = call => scene.refuse(call) ?? verifying(mock, call)
  return scene
}

test('large bodies and parts are unsigned once the service has repeated a CRC32', async t => {
  const { put } = await newScene(t)
  assert.equal(await put(3), 'signed unsigned unsigned')
  assert.equal(await put(1, LARGE.subarray(1)), 'signed')
  assert.equal(await put(1, Buffer.alloc(17 * 2 ** 20, LARGE)), 'unsigned unsigned unsigned')
})

test('an unsigned body that is damaged on its way is refused, and sent again', async t => {
  const { put, gateway, store, mock } = await newScene(t)
  await put()
  gateway.damages = 2
  await assert.rejects(store.put('damaged', LARGE), /BadDigest/)
  assert.equal(mock.objects.has('damaged'), false)
  assert.equal(await put(2), 'unsigned unsigned unsigned unsigned')
})

test('a service that ignores the CRC32 gets the hash', async t => {
  const { put, gateway, mock } = await newScene(t)
  mock.quirks.ignores = [CRC32]
  assert.equal(await put(2), 'signed signed')
  gateway.damages = 1
  assert.equal(await put(), 'signed signed')
})

test('plain HTTP keeps the hash', async t => {
  const { put, mock } = await newScene(t, ({ endpoint }) => ({ endpoint }))
  await put(3)
  assert.deepEqual(mock.calls.map(isUnsigned), [false, false, false])
})

test('a client without checksums keeps the hash', async t => {
  process.env.AWS_REQUEST_CHECKSUM_CALCULATION = 'WHEN_REQUIRED'
  t.after(() => delete process.env.AWS_REQUEST_CHECKSUM_CALCULATION)
  const { put } = await newScene(t)
  assert.equal(await put(3), 'signed signed signed')
})

test('a bucket that refuses unsigned bodies fails no put, and is remembered', async t => {
  const refusals = [
    ...[DENIED, failure(501, 'NotImplemented'), failure(400, 'XAmzContentSHA256Mismatch')],
    ...[failure(403, 'SignatureDoesNotMatch'), { status: 403, body: 'a gateway forbids this' }],
  ]
  for (const refusal of refusals) {
    const scene = await newScene(t)
    scene.refuse = call => (isUnsigned(call) ? refusal : undefined)
    await scene.put()
    assert.equal(await scene.store.put('once', LARGE), 'created')
    assert.equal(await scene.put(2), 'unsigned signed signed signed')
  }
})

test('a condition that fails after the refusal is the answer, and the hash stays', async t => {
  const scene = await newScene(t)
  scene.refuse = call => (isUnsigned(call) ? DENIED : undefined)
  await scene.put()
  assert.equal(await scene.store.put('k0', LARGE, { ifNoneMatch: true }), 'exists')
  assert.equal(await scene.put(), 'unsigned signed signed')
})

test('a refusal of any put is reported, and not remembered', async t => {
  const scene = await newScene(t)
  await scene.put()
  scene.refuse = () => DENIED
  await assert.rejects(scene.put(), /403 AccessDenied/)
  scene.refuse = () => undefined
  assert.equal(await scene.put(), 'unsigned signed unsigned')
})

test('errors that pass by themselves are not taken for a demand of the hash', async t => {
  const date = new Date(Date.now() + 3_600_000).toUTCString()
  const passing = [failure(503, 'SlowDown'), failure(400, 'ExpiredToken')]
  const skewed = [failure(403, 'RequestTimeTooSkewed'), failure(403, 'SignatureDoesNotMatch')]
  for (const error of [...passing, ...skewed]) {
    const scene = await newScene(t)
    await scene.put()
    const errors = [error]
    scene.refuse = call => {
      const answer = errors.pop() ?? verifying(scene.mock, call)
      return skewed.includes(error) ? { ...answer, headers: { ...answer.headers, date } } : answer
    }
    assert.match(await scene.put(2), /^unsigned \w+ unsigned$/)
  }
})

test('renewed credentials are not taken for a demand of the hash', async t => {
  let accessKeyId = 'old'
  // The SDK asks again for keys that expire so soon.
  const expiration = new Date(Date.now() + 240_000)
  const credentials = async () => ({ accessKeyId, secretAccessKey: 'dummy', expiration })
  const scene = await newScene(t, () => ({ credentials }))
  await scene.put()
  scene.refuse = ({ headers }) => {
    accessKeyId = 'new'
    return headers.authorization?.includes('=old/') ? failure(403, 'InvalidAccessKeyId') : undefined
  }
  assert.match(await scene.put(2), /^unsigned \w+ unsigned$/)
})

test('a gateway that resets unsigned bodies fails no put, and gets ever fewer', async t => {
  const { put, gateway } = await newScene(t)
  await put()
  gateway.resetsUnsigned = true
  assert.equal((await put(15)).match(/unsigned/g)?.length, 4)
  gateway.resetsUnsigned = false
  assert.equal(await put(2), 'unsigned unsigned')
})
