/** Goal: the checksum without the native addon is the same as with it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crc32c } from '@node-rs/crc32'
import fc from 'fast-check'
import { loadCrc32c, portableCrc32c } from '../../../src/shared/system/crc32c.ts'

test('the portable CRC-32C agrees with the addon', () => {
  const portable = portableCrc32c()
  assert.equal(portable(Buffer.from('123456789')), 0xe3069283)
  const bytes = fc.uint8Array({ maxLength: 2000, size: 'max' })
  fc.assert(fc.property(bytes, some => portable(some) === crc32c(some)))
})

test('the addon is used where it loads', () => {
  assert.equal(loadCrc32c(), crc32c)
})
