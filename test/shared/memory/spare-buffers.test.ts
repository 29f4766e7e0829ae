/** Goal: spare buffers are used again, within their limit, and are freed when nobody takes them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock } from '../../../src/shared/clock.ts'
import { SpareBuffers } from '../../../src/shared/memory/spare-buffers.ts'

const MIB = 1024 * 1024

test('a buffer serves the sizes of its step, until it has been idle', t => {
  let sweep = () => {}
  t.mock.method(clock, 'setInterval', (task: () => void) => {
    sweep = task
    return { unref: () => undefined }
  })
  const spares = new SpareBuffers(4)
  const { buffer } = spares.take(MIB + 1)
  assert.equal(buffer.byteLength, 1.25 * MIB)
  spares.give(buffer)
  sweep()
  assert.notEqual(spares.take(MIB).buffer, buffer)
  assert.equal(spares.take(1.25 * MIB).buffer, buffer)
  spares.give(buffer)
  sweep()
  sweep()
  assert.notEqual(spares.take(1.25 * MIB).buffer, buffer)
})

test('no more than 96 MiB are kept', () => {
  const spares = new SpareBuffers(1)
  const take = () => Array.from({ length: 4 }, () => spares.take(32 * MIB).buffer)
  const first = take()
  for (const buffer of first) spares.give(buffer)
  assert.equal(take().filter(buffer => first.includes(buffer)).length, 3)
  assert.equal(first[3].byteLength, 0, 'the buffer beyond the limit is freed at once')
  spares.clear()
})

test('the smallest spare is taken that is not too large', () => {
  const spares = new SpareBuffers(4)
  for (const size of [3, 2.5, 1.25]) spares.give(spares.take(size * MIB).buffer)
  const sizes = [1, 2, 2, 2].map(growth => spares.take(1.5 * MIB, growth).buffer.byteLength / MIB)
  assert.deepEqual(sizes, [1.5, 2.5, 3, 1.5])
  spares.clear()
})

test('the spares of a past load make room for those of the present one', () => {
  const spares = new SpareBuffers(1)
  spares.bytesMax = 7 * MIB
  const [past, recent, present] = [2, 1, 4].map(size => spares.take(size * MIB).buffer)
  const second = spares.take(MIB).buffer
  for (const buffer of [past, recent, second, present]) spares.give(buffer)
  assert.deepEqual([past.byteLength, recent.byteLength], [0, MIB])
  assert.equal(spares.take(4 * MIB).buffer, present)
  spares.clear()
})
