/**
 * Goal: a compaction copies the blocks and packs that nothing overlaps, and its tables tell what
 * tables tell that were built row by row. Method: tables with whole blocks of extents and objects,
 * among which some rows are replaced, deleted or kept for a snapshot; the output is compared with a
 * table of the rows that are seen.
 * @slow
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tableKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { ByteWriter, compareBytes, toHex } from '../../../src/codec/bytes.ts'
import { KeyBuilder, putU32be, TP_BYTES } from '../../../src/codec/keys.ts'
import { encodeExtent, extentTimestamp } from '../../../src/codec/rows.ts'
import { wholeBlock } from '../../../src/codec/table/block-cursor.ts'
import { TableCursor } from '../../../src/codec/table/table-cursor.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { type FinishedTable, TableOutput } from '../../../src/shared/tables/table-output.ts'
import { CacheFiles } from '../../../src/workers/io/cache-files.ts'
import { type CompactionInput, compactTables } from '../../../src/workers/io/compact-tables.ts'
import { appendedLog, cursorOf, deleteOf } from '../../codec/table/extent-rows.ts'
import { TableReader } from '../../codec/table/table-reader.ts'
import { Random } from '../../support/random.ts'
import { LAYOUTS, PACKED, PLAIN } from '../../support/rows/tables.ts'
import type { Version } from '../../support/rows/versions.ts'
import { fileOf, NAMING, rowsIn, seenVersions, type TableFile, textOf } from './table-files.ts'

const BLOCK_BYTES = 8192
const PARTITIONS = 2
const NO_CACHE = '/no/such/cache'
const keys = new KeyBuilder()

function extent(partition: number, number: number, sequence: number): Version {
  const tp = new Uint8Array(TP_BYTES)
  putU32be(tp, 16, partition)
  const value = encodeExtent(new ByteWriter(), {
    lastOffset: number * 10 + 9,
    maxTimestamp: (sequence * 7919) % 10_007,
    position: 0,
    sizeBytes: 100,
    objectId: new Uint8Array(16).fill(number),
    footerPosition: 100,
    objectSizeBytes: 200,
    logBytes: 0,
    logExtents: 0,
  })
  return { key: keys.extent(tp, number * 10).slice(), sequence, isDelete: false, value }
}

function object(number: number, sequence: number): Version {
  const id = new Uint8Array(16)
  putU32be(id, 4, number)
  const value = new Uint8Array(40).fill(sequence)
  return { key: keys.object(id).slice(), sequence, isDelete: false, value }
}

/** The next `count` extents of each partition and as many objects, as the `flush`-th flush has them. */
function appended(flush: number, count: number): Version[] {
  return Array.from({ length: count }, (_, i) => {
    const [number, sequence] = [flush * count + i, flush * 10_000 + i + 1]
    const extents = Array.from({ length: PARTITIONS }, (_, of) => extent(of, number, sequence))
    return [...extents, object(number, sequence)]
  }).flat()
}

function sorted(versions: readonly Version[]): Version[] {
  return versions.toSorted((a, b) => compareBytes(a.key, b.key) || b.sequence - a.sequence)
}

const plainFile = (versions: readonly Version[]): TableFile =>
  fileOf(versions, 0, BLOCK_BYTES, 'lz4', PLAIN)
const packedFile = (versions: readonly Version[]): TableFile =>
  fileOf(versions, 0, BLOCK_BYTES, 'lz4', PACKED)

/** @param files newest first */
async function compact(
  files: readonly TableFile[],
  options: Partial<CompactionInput> = {},
  bytesMax = 2 ** 26,
): Promise<FinishedTable[]> {
  const bucket = new MemoryObjectStore()
  for (const { description, bytes } of files) await bucket.put(tableKey(description), bytes)
  const inputs = files.map(({ description }) => description)
  const job = { ...NAMING, inputs, outputLevel: 1, below: [], snapshots: [], ...options }
  const outputs: FinishedTable[] = []
  await compactTables(
    { bucket, cache: new CacheFiles(NO_CACHE), cacheDirectory: NO_CACHE, deadlineMs: 20_000 },
    job,
    async table => void outputs.push(table),
    () => undefined,
    new TableOutput(job, 1, 4096, bytesMax),
  )
  return outputs
}

function readerOf(bytes: Uint8Array): TableReader {
  const read = (offset: number, length: number): Uint8Array =>
    bytes.subarray(offset, offset + length)
  return TableReader.open({ sizeBytes: bytes.length, read }, 'table')
}

function blocksOf({ bytes }: { bytes: Uint8Array }): string[] {
  const reader = readerOf(bytes)
  return Array.from({ length: reader.blockCount }, (_, i) => toHex(reader.readBlock(i)))
}

function copiedCount(inputs: readonly TableFile[], outputs: readonly FinishedTable[]): number {
  const before = new Set(inputs.flatMap(blocksOf))
  return outputs.flatMap(blocksOf).filter(block => before.has(block)).length
}

/** Description, filters and starts are those of a table built row by row; the index leads to each row. */
function expectAsBuilt({ description, bytes }: FinishedTable): void {
  const built = fileOf(rowsIn(bytes), 1, BLOCK_BYTES)
  const { epoch, id, sizeBytes, checksum } = description
  assert.deepEqual(description, { ...built.description, epoch, id, sizeBytes, checksum })
  const [reader, expected] = [readerOf(bytes), readerOf(built.bytes)]
  for (const part of ['keyFilter', 'prefixFilter', 'extentStarts'] as const) {
    assert.deepEqual(reader.parts[part]?.section, expected.parts[part]?.section, part)
  }
  const cursor = new TableCursor(reader, block => wholeBlock(reader.readBlock(block)))
  for (let block = 0; block < reader.blockCount; block++) {
    const timestamps: number[] = []
    for (cursor.seekBlock(block); cursor.valid; cursor.inBlock.next()) {
      const key = cursor.keyBytes.slice(0, cursor.keyLength)
      const found = reader.findBlock(key)
      assert.ok(found === block || (found < block && reader.parts.index.isSeparator(found, key)))
      const timestamp = extentTimestamp(key, cursor.value())
      if (timestamp !== undefined) timestamps.push(timestamp)
    }
    const bounds = [...reader.parts.timestamps.subarray(2 * block, 2 * block + 2)]
    assert.deepEqual(bounds, [Math.min(...timestamps), Math.max(...timestamps)])
  }
}

test('most blocks of appended rows are copied, and stored as the job says', async () => {
  const flushes = [2, 1, 0].map(flush => sorted(appended(flush, 700)))
  const sizes: number[] = []
  for (const [from, to] of [
    ['lz4', 'lz4'],
    ['none', 'lz4'],
    ['lz4', 'none'],
  ] as const) {
    const files = flushes.map(versions => fileOf(versions, 0, BLOCK_BYTES, from, PLAIN))
    const [table] = await compact(files, { compression: to, tableVersion: 6 })
    assert.deepEqual(rowsIn(table.bytes).map(textOf), sorted(flushes.flat()).map(textOf))
    expectAsBuilt(table)
    const [copied, all] = [copiedCount(files, [table]), blocksOf(table).length]
    assert.ok(copied > all * 0.6, `${copied} of ${all} blocks`)
    sizes.push(table.bytes.length)
  }
  assert.equal(sizes[0], sizes[1])
  assert.ok(sizes[2] > sizes[0] * 1.5)
})

test('copies leave the blocks four fifths full when the runs are little more than a block', async () => {
  const flushes = Array.from({ length: 20 }, (_, flush) => sorted(appended(19 - flush, 190)))
  const [table] = await compact(flushes.map(plainFile), { tableVersion: 6 })
  const least = blocksOf(plainFile(sorted(flushes.flat()))).length
  assert.ok(blocksOf(table).length <= least * 1.25, `${blocksOf(table).length} for ${least} blocks`)
})

test('no copy keeps a row that has to go, or reaches over a cut', async () => {
  let copied = 0
  for (let seed = 1; seed <= 12; seed++) {
    const random = new Random(seed)
    const older = sorted(appended(0, 700))
    const first = plainFile(older)
    const reader = readerOf(first.bytes)
    const cursor = new TableCursor(reader, block => wholeBlock(reader.readBlock(block)))
    /** Mostly the first key of a block, or the last one of the block before. */
    const someKey = (): Uint8Array => {
      cursor.seekBlock(1 + random.below(reader.blockCount - 1))
      for (let steps = [0, 1, 30][random.below(3)]; steps > 0; steps--) cursor.prev()
      return cursor.keyBytes.slice(0, cursor.keyLength)
    }
    const change = (sequence: number): Version => {
      const key = someKey()
      if (random.below(2) === 0) return { key, sequence, isDelete: true, value: new Uint8Array(0) }
      return { ...extent(0, 1, sequence), key }
    }
    // The first two are in the table of the versions that they hide.
    const lower = sorted([...older, change(5001), change(5002)])
    const upper = sorted([...appended(1, 700), change(15_001), change(15_002)])
    const files = [upper, lower].map(plainFile)
    const cuts = [someKey()]
    const outputs = await compact(
      files,
      { cuts, tableVersion: 6 },
      seed % 2 === 0 ? 2 ** 26 : 40_000,
    )
    const seen = sorted([...upper, ...lower]).filter(
      ({ key, isDelete }, i, all) =>
        !isDelete && (i === 0 || compareBytes(all[i - 1].key, key) < 0),
    )
    assert.deepEqual(outputs.flatMap(({ bytes }) => rowsIn(bytes)).map(textOf), seen.map(textOf))
    for (const table of outputs) {
      const { smallestKey, greatestKey } = table.description
      assert.ok(compareBytes(greatestKey, cuts[0]) <= 0 || compareBytes(smallestKey, cuts[0]) > 0)
      if (seed <= 2) expectAsBuilt(table)
    }
    copied += copiedCount(files, outputs)
  }
  assert.ok(copied > 50, `${copied} blocks`)
})

test('older versions of the last key of a copied block are dropped, or kept for a snapshot', async () => {
  const plain = Array.from({ length: 400 }, (_, i) => object(i, 100))
  const { bytes } = fileOf(plain, 0, BLOCK_BYTES)
  const reader = readerOf(bytes)
  const cursor = new TableCursor(reader, block => wholeBlock(reader.readBlock(block)))
  cursor.seekBlock(2)
  cursor.prev()
  const hidden = { ...object(0, 50), key: cursor.keyBytes.slice(0, cursor.keyLength) }
  const file = fileOf(sorted([...plain, hidden]), 0, BLOCK_BYTES)
  for (const snapshots of [[], [60], [100]]) {
    const [table] = await compact([file], { snapshots })
    assert.equal(blocksOf(table)[1], blocksOf(file)[1])
    const kept = sorted(snapshots[0] === 60 ? [...plain, hidden] : plain)
    assert.deepEqual(rowsIn(table.bytes).map(textOf), kept.map(textOf))
    expectAsBuilt(table)
  }
})

/** The number of rows in each pack. */
function packsOf({ bytes }: FinishedTable): number[] {
  const [cursor, counts] = [cursorOf(bytes), [] as number[]]
  for (cursor.seekFirst(); cursor.valid; cursor.next()) {
    const { isPacked, pack } = cursor.inBlock
    if (isPacked && pack.row === 0) counts.push(pack.rowCount)
  }
  return counts
}

test('large packs are copied, and small ones and plain rows are joined', async () => {
  const rows = appendedLog(0, 343)
  const left = [...rows]
  const flushes = [50, 61, 20, 20, 17, 90, 5, 80].map(count => packedFile(left.splice(0, count)))
  const [table] = await compact(flushes.toReversed(), { tableVersion: 7 })
  assert.deepEqual(packsOf(table), [50, 61, 57, 90, 85])
  assert.deepEqual(rowsIn(table.bytes).map(textOf), rows.map(textOf))
  expectAsBuilt(table)
})

test('a compaction packs all extents of an old table, and copies its other blocks', async () => {
  const file = plainFile(sorted(appended(0, 960)))
  const [table] = await compact([file], { tableVersion: 7 })
  assert.deepEqual(packsOf(table), new Array(20).fill(96))
  assert.ok(copiedCount([file], [table]) >= 5)
  assert.deepEqual(rowsIn(table.bytes).map(textOf), rowsIn(file.bytes).map(textOf))
})

test('no pack gets into a table of version 6', async () => {
  const rows = appendedLog(0, 2000)
  const [table] = await compact([packedFile(rows)], { tableVersion: 6 })
  assert.deepEqual(packsOf(table), [])
  assert.deepEqual(rowsIn(table.bytes).map(textOf), rows.map(textOf))
})

test('no copied pack keeps a row that has to go, or reaches over a cut', async () => {
  const log = appendedLog(0, 120)
  for (let seed = 1; seed <= 40; seed++) {
    const random = new Random(seed)
    const changes = (sequence: number): Version[] => {
      const from = random.below(log.length)
      const rows = log.slice(from, from + 1 + random.below(20))
      return rows.map(row => (seed % 3 === 0 ? { ...row, sequence } : deleteOf(row, sequence)))
    }
    const parts = [changes(30_000), changes(20_000), sorted([...log, ...changes(10_000)])]
    const files = parts.map(rows => fileOf(rows, 0, 1000, 'lz4', LAYOUTS[random.below(3)]))
    const [cut, snapshots] = [log[random.below(log.length)].key, [random.below(60_000)]]
    const job = { cuts: [cut], snapshots, tableVersion: 7, packRows: { min: 2, max: 8 } } as const
    const outputs = await compact(files, job)
    const seen = seenVersions(sorted(parts.flat()), snapshots, () => true)
    assert.deepEqual(outputs.flatMap(({ bytes }) => rowsIn(bytes)).map(textOf), seen.map(textOf))
    for (const { smallestKey, greatestKey } of outputs.map(table => table.description)) {
      assert.ok(compareBytes(greatestKey, cut) <= 0 || compareBytes(smallestKey, cut) > 0)
    }
  }
})
