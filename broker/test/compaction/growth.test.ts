/** Goal: compaction gets past batches that grow when they are compressed again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeLz4 } from '../../src/compression/lz4-encoder.ts'
import { RecordBatch } from '../../src/protocol/record-batch.ts'
import { clean } from '../../src/upkeep/compaction/cleaning.ts'
import { KeyMap } from '../../src/upkeep/compaction/key-map.ts'
import { batchBytes } from '../batches.ts'
import { noise } from '../frames.ts'

test('a batch of LZ4 whose repetitions are too far apart for gzip stays LZ4', () => {
  const values = ['gone', noise(40_000).repeat(10)]
  const codec = [3, encodeLz4] as const
  const bytes = batchBytes({ timestamps: [1, 1], keys: ['a', 'a'], values, codec })
  const sentBytes = bytes.length
  const map = new KeyMap({ keys: 2, sizeBytesMax: 65_536 })
  map.set(Buffer.from('a'), 1)
  const extents = [{ baseOffset: 0, lastOffset: 1, maxTimestamp: 1, bytes }]
  const limits = { bound: 2, lastOffset: 1, dirtyFrom: 0, batchBytesMax: 2 ** 20 }
  const cleaned = clean({ kind: 'clean', extents, aborts: [], removable: [], ...limits }, map)
  const kept = new RecordBatch(Buffer.concat(cleaned.extents[0].pieces))
  assert.deepEqual([kept.compression, kept.recordCount], [3, 1])
  assert.ok(kept.bytes.length < 2 * sentBytes)
})
