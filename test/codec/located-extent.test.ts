/**
 * Goal: the answer of a lookup has the numbers of its row, of whatever length their varints are.
 * Method: random rows that end where their memory ends, against the decoder of rows.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter } from '../../src/codec/bytes.ts'
import { lastOffsetAt, locateExtent, locateExtentInto } from '../../src/codec/located-extent.ts'
import { encodeExtent } from '../../src/codec/rows.ts'
import { formatUuid } from '../../src/codec/uuid.ts'
import { ExtentColumns } from '../../src/index.ts'
import { Random } from '../support/random.ts'

test('objects and columns have the fields of the row', () => {
  const random = new Random(1)
  const number = () => {
    const power = 2 ** random.below(54)
    return Math.max(0, power - 1 - random.below(2) * random.below(Math.min(power, 2 ** 30)))
  }
  const columns = new ExtentColumns(2)
  const idWords = new Int32Array(columns.objectIds.buffer)
  columns.length = 2
  for (let i = 0; i < 3000; i++) {
    const objectId = Uint8Array.from({ length: 16 }, () => random.below(256))
    const numbers = {
      ...{ lastOffset: number(), maxTimestamp: number(), position: number() },
      ...{ sizeBytes: number(), footerPosition: number(), objectSizeBytes: number() },
    }
    const row = encodeExtent(new ByteWriter(), { ...numbers, objectId, logBytes: 0, logExtents: 0 })
    const view = new DataView(Uint8Array.from([255, ...row]).buffer)
    const expected = { ...numbers, objectId: formatUuid(objectId), baseOffset: 0 }
    assert.equal(lastOffsetAt(view, 1), numbers.lastOffset)
    assert.deepEqual(locateExtent(view, 1, 0), expected)
    locateExtentInto(view, 1, columns, idWords, 1)
    assert.deepEqual(columns.location(1), expected)
  }
})
