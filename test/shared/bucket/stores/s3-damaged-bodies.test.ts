/**
 * Goal: a real server that gets unsigned bodies stores none that was damaged behind TLS.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { S3ObjectStore } from '../../../../src/shared/bucket/stores/s3/s3-object-store.ts'
import { freshLocation } from '../../../s3/s3-server.ts'
import { startServer, without } from '../../../s3/servers.ts'
import { startTlsGateway } from '../../../s3/tls-gateway.ts'

const TIMEOUTS = { requestMs: 120_000, connectMs: 120_000 }

for (const name of ['minio', 'ceph'] as const) {
  test(`${name} stores no damaged body or part`, { skip: without(name) }, async t => {
    await using server = await startServer(name)
    await using gateway = await startTlsGateway(server.endpoint)
    const location = freshLocation()
    const options = { ...location.options, ...gateway.options }
    const store = new S3ObjectStore({ ...location, options }, TIMEOUTS)
    t.after(() => store.close())
    const body = randomBytes(17 * 2 ** 20)
    const single = body.subarray(0, 100_000)
    await store.put('first', single)
    gateway.damages = 1
    await assert.rejects(store.put('damaged', single), /BadDigest|Mismatch/)
    assert.equal(await store.head('damaged'), null)
    gateway.damages = 1
    await store.put('parts', body)
    assert.ok(body.equals((await store.get('parts')) as Uint8Array))
    t.diagnostic(gateway.puts.join(' '))
    assert.equal(gateway.puts.length, 6, 'the damaged part was sent again')
    assert.deepEqual(gateway.puts.slice(1), Array(5).fill('unsigned'))
  })
}

test('SeaweedFS, which verifies no checksum, gets no unsigned body', {
  skip: without('seaweedfs'),
}, async t => {
  await using server = await startServer('seaweedfs')
  await using gateway = await startTlsGateway(server.endpoint)
  const location = freshLocation()
  const options = { ...location.options, ...gateway.options }
  const store = new S3ObjectStore({ ...location, options }, TIMEOUTS)
  t.after(() => store.close())
  for (const key of ['first', 'second']) await store.put(key, randomBytes(100_000))
  assert.deepEqual(gateway.puts, ['signed', 'signed'])
})
