/**
 * Goal: a flush, which passes runs of extents to the packer without their keys, writes the bytes
 * that a table gets row by row. Method: logs with gaps, deletes, versions and any numbers are
 * flushed at a random sequence, with snapshots, into tables of any layout and size.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { viewOf } from '../../../src/codec/bytes.ts'
import { extentKeyOffset, isExtentKey, keyNumber, ROW_TYPE } from '../../../src/codec/keys.ts'
import { summaryOf } from '../../../src/codec/table/pack.ts'
import { Packer } from '../../../src/codec/table/packer.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { type FinishedTable, TableOutput } from '../../../src/shared/tables/table-output.ts'
import { type FlushJob, flushTables } from '../../../src/workers/io/flush-tables.ts'
import { appendedLog, wildRows } from '../../codec/table/extent-rows.ts'
import { Random } from '../../support/random.ts'
import { insert } from '../../support/rows/row-keys.ts'
import { LAYOUTS } from '../../support/rows/tables.ts'
import type { Version } from '../../support/rows/versions.ts'
import { NAMING, seenVersions } from './table-files.ts'

class CountingOutput extends TableOutput {
  runRows = 0

  override addNextExtent(...row: Parameters<TableOutput['addNextExtent']>): boolean {
    const isTaken = super.addNextExtent(...row)
    if (isTaken) this.runRows++
    return isTaken
  }
}

function memtableOf(versions: readonly Version[]): Memtable {
  const memtable = new Memtable(new SharedArrayBuffer(1_048_576))
  for (const version of versions.toSorted((a, b) => a.sequence - b.sequence)) {
    assert.ok(insert(memtable, version))
  }
  return memtable
}

function storeIn(tables: Uint8Array[]): (table: FinishedTable) => Promise<void> {
  return async ({ bytes }) => void tables.push(bytes.slice())
}

async function rowByRow(versions: readonly Version[], output: TableOutput): Promise<Uint8Array[]> {
  const tables: Uint8Array[] = []
  for (const [i, { key, sequence, isDelete, value }] of versions.entries()) {
    const isNewKey = i === 0 || Buffer.compare(key, versions[i - 1].key) !== 0
    if (isNewKey && output.isFull) await output.finish(storeIn(tables))
    output.add(viewOf(key), key.length, sequence, isDelete, viewOf(value), 0, value.length)
  }
  await output.finish(storeIn(tables))
  return tables
}

test('a flush by runs writes the bytes that single rows give', async () => {
  let runRows = 0
  await fc.assert(
    fc.asyncProperty(fc.integer(), async seed => {
      const random = new Random(seed)
      const versions = wildRows(random)
      const someSequence = () => versions[random.below(versions.length)].sequence
      const { version = 7, packRows } = LAYOUTS[random.below(LAYOUTS.length)]
      const job: FlushJob = {
        ...{ ...NAMING, tableVersion: version, ...(packRows && { packRows }) },
        lastSequence: random.below(2) === 0 ? someSequence() : Number.MAX_SAFE_INTEGER,
        snapshots: Array.from({ length: random.below(3) }, () => random.below(2) || someSequence()),
      }
      const bytesMax = random.below(2) === 0 ? 2000 + random.below(4000) : 2 ** 26
      const output = new CountingOutput(job, 0, 4096, bytesMax)
      const tables: Uint8Array[] = []
      await flushTables(memtableOf(versions), job, storeIn(tables), () => undefined, output)
      const flushed = versions.filter(({ sequence }) => sequence <= job.lastSequence)
      const seen = seenVersions(flushed, job.snapshots, () => false)
      assert.deepEqual(tables, await rowByRow(seen, new TableOutput(job, 0, 4096, bytesMax)))
      runRows += output.runRows
    }),
    { numRuns: 40 },
  )
  assert.ok(runRows > 100, `${runRows} rows in runs`)
})

test('a long log goes in runs, between which the thread gets its turns', async () => {
  const job = { ...NAMING, lastSequence: Number.MAX_SAFE_INTEGER, snapshots: [] }
  const output = new CountingOutput(job, 0, 4096)
  let turns = 0
  await flushTables(memtableOf(appendedLog(0, 1024)), job, storeIn([]), () => void turns++, output)
  assert.deepEqual({ turns, runRows: output.runRows }, { turns: 3, runRows: 1020 })
})

test('a table takes no extent without its key that could be out of order', () => {
  const [first, second] = appendedLog(0, 2)
  const output = new TableOutput(NAMING, 0, 4096)
  const add = ({ key, sequence, value }: Version): void =>
    output.add(viewOf(key), key.length, sequence, false, viewOf(value), 0, value.length)
  const takes = (baseOffset: number): boolean =>
    output.addNextExtent(baseOffset, 1, true, viewOf(first.value), 0, 0)
  const offset = keyNumber(second.key)
  assert.equal(takes(offset), false)
  add(second)
  assert.deepEqual([offset - 1, offset, offset + 1].map(takes), [false, false, true])
  add({ ...first, key: Uint8Array.of(ROW_TYPE.object) })
  assert.equal(takes(offset + 2), false)
})

test("the encoder's summary of a pack is that of its bytes", () => {
  let packs = 0
  fc.assert(
    fc.property(fc.integer(), fc.integer({ min: 1, max: 96 }), (seed, max) => {
      const packer = new Packer(
        {
          row: () => {},
          pack(_key, view, start, _length, summary) {
            assert.deepEqual(summary, summaryOf(view, start))
            packs++
          },
        },
        { min: 1, max },
      )
      for (const { key, sequence, isDelete, value } of wildRows(new Random(seed))) {
        if (!isExtentKey(key[0], key.length)) continue
        packer.advanceTo(viewOf(key))
        packer.add(extentKeyOffset(viewOf(key)), sequence, isDelete, viewOf(value), 0, value.length)
      }
      packer.flush()
    }),
    { numRuns: 30 },
  )
  assert.ok(packs > 30, `${packs} packs`)
})
