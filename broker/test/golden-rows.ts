/** Stored rows look like this for ever: a later format needs another first byte. */
import assert from 'node:assert/strict'
import type { RowFormat } from '../src/topics/rows.ts'

/** @param golden the row in hex, with any spaces */
export function checkRow<T>(format: RowFormat<T>, content: T, golden: string): void {
  const hex = golden.replaceAll(/\s/g, '')
  assert.equal(Buffer.from(format.encode(content)).toString('hex'), hex)
  assert.deepEqual(format.decode(Buffer.from(hex, 'hex')), content)
}
