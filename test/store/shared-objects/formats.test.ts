/** Goal: what data format 5 adds to ids, writes and reads keeps its golden bytes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter, toHex } from '../../../src/codec/bytes.ts'
import { formatUuid, orderedIds, uuidBytes } from '../../../src/codec/uuid.ts'
import { Commit } from '../../../src/main/shard/commit.ts'
import { putRead, putResult } from '../../../src/shared/reads/index.ts'
import { drop, Site, share } from './site.ts'

test('a shared id has the version 8', () => {
  const id = new Uint8Array(16)
  orderedIds(
    () => 0x0123456789ab,
    bytes => bytes.fill(0),
  )(id, true)
  assert.equal(formatUuid(id), '01234567-89ab-8000-888b-32aeb4df9956')
})

test('the question of a collector has its golden bytes', () => {
  const id = new Uint8Array(16).fill(0x11)
  const out = new ByteWriter()
  putRead(out, 'getObjectHolds', [id])
  assert.equal(toHex(out.view()), `1801${toHex(id)}`)
  putResult(out.reset(), 'getObjectHolds', [undefined, { dataBytes: 4, usedBytes: 3 }])
  assert.equal(toHex(out.view()), '0200010403')
})

test('preregistration and release have their golden bytes', async t => {
  const store = await (await Site.of(t)).open()
  const writes: string[] = []
  const { write } = Commit.prototype
  t.mock.method(
    Commit.prototype,
    'write',
    function (this: Commit, ...args: Parameters<typeof write>) {
      writes.push(toHex(args[0]))
      return write.apply(this, args)
    },
  )
  const id = toHex(uuidBytes(await share(store)))
  await drop(store, 0)
  await store.collectGarbage()
  assert.deepEqual(writes.slice(0, 2), ['000e01', `000e00${id}`])
  assert.deepEqual(writes.slice(-2), [`000f${id}`, `000a${id}`])
})
