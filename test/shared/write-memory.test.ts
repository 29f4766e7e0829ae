/** The memory of large writes is used again, and an entry in it keeps its length. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeWrite } from '../../src/shared/writes/parts.ts'
import { WRITE_KIND } from '../../src/shared/writes/write-kinds.ts'
import { giveBack, isLeased } from '../../src/shared/writes/write-memory.ts'

const rows = new Uint8Array(300_000).fill(7)
const newWrite = (): Uint8Array => encodeWrite(WRITE_KIND.records, undefined, out => out.raw(rows))

test('writes that are given back keep their lengths, however many they are', () => {
  const writes = Array.from({ length: 100 }, newWrite)
  assert.equal(new Set(writes.map(({ buffer }) => buffer)).size, 100)
  assert.ok(writes.every(isLeased))
  for (const write of writes) giveBack(write)
  assert.ok(writes.every(write => write.length === rows.length + 2 && !isLeased(write)))
  const { buffer } = newWrite()
  assert.ok(writes.some(write => write.buffer === buffer))
})
