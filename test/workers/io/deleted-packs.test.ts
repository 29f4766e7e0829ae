/**
 * Goal: a compaction that passes packs of deletes without a merge keeps exactly what is seen.
 * Method: logs are truncated in several tables, with holes, second deletes, replacements and rows
 * between their keys. Jobs have random snapshots, cuts, deeper tables and table sizes. Their rows
 * are compared with the model's, and their bytes with those of a merge, which a snapshot above all
 * sequences brings about.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { tableKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { compareBytes } from '../../../src/codec/bytes.ts'
import { EXTENT_KEY_BYTES, keyNumber, putU64be } from '../../../src/codec/keys.ts'
import { BlockCursor } from '../../../src/codec/table/block-cursor.ts'
import type { KeyRange } from '../../../src/shared/bucket/io-tasks.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { type FinishedTable, TableOutput } from '../../../src/shared/tables/table-output.ts'
import { CacheFiles } from '../../../src/workers/io/cache-files.ts'
import { type CompactionInput, compactTables } from '../../../src/workers/io/compact-tables.ts'
import { appendedLog, deleteOf, replacedOf } from '../../codec/table/extent-rows.ts'
import { Random } from '../../support/random.ts'
import { LAYOUTS, type Layout, PACKED } from '../../support/rows/tables.ts'
import { compareVersions, type Version } from '../../support/rows/versions.ts'
import { fileOf, NAMING, rowsIn, seenVersions, type TableFile, textOf } from './table-files.ts'

const NO_CACHE = '/no/such/cache'
/** The logs have lower sequences, and each table above them has so many. */
const TABLE_SEQUENCES = 100_000
const ABOVE_ALL = Number.MAX_SAFE_INTEGER
const LOGS = [appendedLog(0, 130), appendedLog(1, 40)]

/** @param files newest first */
async function compact(
  files: readonly TableFile[],
  rest: Partial<CompactionInput>,
  bytesMax?: number,
): Promise<FinishedTable[]> {
  const bucket = new MemoryObjectStore()
  for (const { description, bytes } of files) await bucket.put(tableKey(description), bytes)
  const inputs = files.map(({ description }) => description)
  const job = { ...NAMING, inputs, outputLevel: 1, below: [], snapshots: [], ...rest }
  const cache = new CacheFiles(NO_CACHE)
  const tables: FinishedTable[] = []
  await compactTables(
    { bucket, cache, cacheDirectory: NO_CACHE, deadlineMs: 60_000 },
    job,
    async table => void tables.push({ ...table, bytes: table.bytes.slice() }),
    () => undefined,
    new TableOutput(job, 1, 4096, bytesMax),
  )
  return tables
}

function nextKeyOf(key: Uint8Array): Uint8Array {
  const next = key.slice()
  putU64be(next, EXTENT_KEY_BYTES - 8, keyNumber(key) + 1)
  return next
}

/** An extent's key, one just behind it, or a part of it. */
function someBound(random: Random): Uint8Array {
  const log = LOGS[random.below(4) === 0 ? 1 : 0]
  const { key } = log[random.below(log.length)]
  const bounds = [key, key, nextKeyOf(key), Uint8Array.of(...key, 0)]
  return bounds[random.below(5)] ?? key.slice(0, 1 + random.below(EXTENT_KEY_BYTES))
}

/** A table above the logs: mostly a truncation, else a few replacements. */
function changesOf(random: Random, firstSequence: number): Version[] {
  const isTruncation = random.below(3) > 0
  const rows = LOGS.flatMap(log => {
    const from = random.below(2) * random.below(log.length)
    return log.slice(from, from + 1 + random.below(log.length)).flatMap((row, i): Version[] => {
      const sequence = firstSequence + (i >> 4)
      const event = random.below(isTruncation ? 60 : 20)
      if (event === 0) return [{ ...replacedOf(row), sequence }]
      if (event === 1) return [deleteOf({ ...row, key: nextKeyOf(row.key) }, sequence)]
      return isTruncation && event > 2 ? [deleteOf(row, sequence)] : []
    })
  })
  // After an extent of one record, the next key is that of the next extent.
  return rows.filter((row, i) => i === 0 || compareBytes(rows[i - 1].key, row.key) !== 0)
}

function someRange(random: Random): KeyRange {
  const [smallest, greatest] = [someBound(random), someBound(random)].sort(compareBytes)
  return { smallest, greatest }
}

test('packs of deletes keep what is seen, beside snapshots, third sources and cuts', async () => {
  await fc.assert(
    fc.asyncProperty(fc.integer(), async seed => {
      const random = new Random(seed)
      const some = <T>(countMax: number, one: () => T): T[] =>
        Array.from({ length: random.below(countMax + 1) }, one)
      const someLayout = (): Layout => LAYOUTS[random.below(6)] ?? PACKED
      const tableCount = 1 + random.below(3)
      const layers = Array.from({ length: tableCount }, (_, i) =>
        changesOf(random, (tableCount - i) * TABLE_SEQUENCES),
      )
      if (random.below(4) > 0) layers.push(LOGS.flat())
      const files = layers
        .filter(rows => rows.length > 0)
        .map(rows => fileOf(rows, 0, 256 << random.below(6), 'none', someLayout()))
      const someSequence = () => random.below(4) * TABLE_SEQUENCES + random.below(8)
      const snapshots = random.below(4) === 0 ? some(2, someSequence) : []
      const below = some(2, () => someRange(random))
      const cuts = some(2, () => someBound(random)).sort(compareBytes)
      const { version = 7, packRows } = someLayout()
      const job = { snapshots, below, cuts, tableVersion: version, ...(packRows && { packRows }) }
      const bytesMax = random.below(3) === 0 ? 500 + random.below(1500) : undefined

      const tables = await compact(files, job, bytesMax)
      const isBottom = (key: Uint8Array): boolean =>
        below.every(
          one => compareBytes(key, one.smallest) < 0 || compareBytes(one.greatest, key) < 0,
        )
      const seen = seenVersions(layers.flat().sort(compareVersions), snapshots, isBottom)
      assert.deepEqual(tables.flatMap(({ bytes }) => rowsIn(bytes)).map(textOf), seen.map(textOf))
      if (snapshots.length > 0) return
      assert.deepEqual(tables, await compact(files, { ...job, snapshots: [ABOVE_ALL] }, bytesMax))
    }),
    { numRuns: 120 },
  )
})

test('a truncation takes a few steps of the merge for each pack', async t => {
  const log = appendedLog(0, 960)
  const deletes = log.slice(0, 768).map(row => deleteOf(row, TABLE_SEQUENCES))
  const [upper, lower] = [deletes, log].map(rows => fileOf(rows, 0, 8192, 'none', PACKED))
  const deeper = [{ smallest: log[0].key, greatest: log[959].key }]
  const steps = t.mock.method(BlockCursor.prototype, 'next')
  for (const [files, below, rows] of [
    [[upper, lower], [], 192],
    [[upper, lower], deeper, 960],
    [[upper], deeper, 768],
  ] as const) {
    steps.mock.resetCalls()
    const [{ description }] = await compact(files, { below })
    assert.equal(description.rows, rows)
    assert.ok(steps.mock.callCount() < 40, `${steps.mock.callCount()} steps`)
  }
})
