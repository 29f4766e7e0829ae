/**
 * Goal: later releases read the rows and gaps of this one.
 * Method: golden bytes, and the same rows with a greater version.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { markerAt } from '../../src/log/producers/markers.ts'
import { runRow } from '../../src/log/upload/run-ids.ts'
import { ownerRow } from '../../src/restore/owner.ts'
import type { RowFormat } from '../../src/topics/rows.ts'

const idOf = (digit: string): string =>
  'x8-x4-x4-x4-x12'.replace(/x(\d+)/g, (_, n) => digit.repeat(n))
const hexOf = (digit: string): string => digit.repeat(32)

function expectGolden<T>(format: RowFormat<T>, content: T, hex: string): void {
  assert.equal(Buffer.from(format.encode(content)).toString('hex'), hex)
  assert.deepEqual(format.decode(Buffer.from(hex, 'hex')), content)
  const newer = Buffer.from(`02${hex.slice(2)}`, 'hex')
  assert.throws(() => format.decode(newer), { code: 'NEWER_FORMAT' })
}

test('the rows of a run and of the owner have these bytes', () => {
  const clusterId = idOf('c')
  expectGolden(ownerRow, { clusterId }, `01${hexOf('c')}00`)
  const objectIds = [idOf('2'), idOf('1')]
  expectGolden(runRow, { clusterId, objectIds }, `01${hexOf('c')}03${hexOf('2')}${hexOf('1')}00`)
})

test('the marker of a gap has these bytes', () => {
  const header = `0000010000000000 00000042 00000007 02 12b7ad51 0030 00000000 ${'ff'.repeat(30)}`
  const golden = `${header} 00000001 20000000 0800000001 0c000000000000 00`
  assert.equal(markerAt(2 ** 40, 7).toString('hex'), golden.replaceAll(' ', ''))
})
