/**
 * Goal: validate() finds each kind of damage, names its place, and reports nothing else.
 * Method: a sound log, and in each case rows that no write would leave.
 * @slow
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { ByteWriter } from '../../../src/codec/bytes.ts'
import { ROW_TYPE } from '../../../src/codec/keys.ts'
import {
  type CleaningRow,
  decodeObject,
  decodePartition,
  encodeCleaning,
  encodeObject,
  encodePartition,
  encodeTerm,
  OBJECT_STATE,
  type ObjectRow,
  type PartitionRow,
} from '../../../src/codec/rows.ts'
import { uuidBytes } from '../../../src/codec/uuid.ts'
import type { AnomalyType } from '../../../src/index.ts'
import { keys, LogFixture, type Row } from './log-fixture.ts'

type Anomaly = readonly [type: AnomalyType, offset?: number, objectOfExtentAt?: number]

/** Extents [0, 9], [10, 19] and [20, 29] of 100 bytes; cleaned up to 14. */
class SoundLog extends LogFixture {
  constructor() {
    super()
    this.append(
      [100, 100, 100],
      [
        [1, 0],
        [2, 10],
      ],
    )
    this.clean([
      { baseOffset: 0, lastOffset: 4, hasTombstones: true },
      { baseOffset: 5, lastOffset: 9, hasTombstones: false },
      { baseOffset: 10, lastOffset: 14, hasTombstones: true },
    ])
  }

  partitionWith(change: Partial<PartitionRow>): Row {
    const key = keys.partition(this.tp).slice()
    const row = decodePartition(key, this.row(key))
    return [key, encodePartition(new ByteWriter(), { ...row, ...change })]
  }

  withoutExtent(baseOffset: number): Row {
    return [keys.extent(this.tp, baseOffset).slice(), undefined]
  }

  objectAt(baseOffset: number): string {
    const extent = this.extents.find(extent => extent.baseOffset === baseOffset)
    return extent?.objectId ?? assert.fail(`no extent at ${baseOffset}`)
  }

  objectWith(baseOffset: number, change: Partial<ObjectRow>): Row {
    const key = keys.object(uuidBytes(this.objectAt(baseOffset))).slice()
    const row = decodeObject(key, this.row(key))
    return [key, encodeObject(new ByteWriter(), { ...row, ...change })]
  }

  withoutObject(baseOffset: number): Row {
    return [keys.object(uuidBytes(this.objectAt(baseOffset))).slice(), undefined]
  }

  term(term: number, startOffset: number | undefined): Row {
    const value =
      startOffset === undefined ? undefined : encodeTerm(new ByteWriter(), { startOffset })
    return [keys.term(this.tp, term).slice(), value]
  }

  /** Ranges as [base, last]. */
  cleaning(cleaned: [number, number][], tombstones: [number, number][] = []): Row {
    const rangeOf = ([baseOffset, lastOffset]: [
      number,
      number,
    ]): CleaningRow['cleaned'][number] => {
      return { baseOffset, lastOffset }
    }
    const row = {
      cleaned: cleaned.map(rangeOf),
      tombstones: tombstones.map(range => ({ ...rangeOf(range), cleanedAt: 1000 })),
    }
    return [keys.cleaning(this.tp).slice(), encodeCleaning(new ByteWriter(), row)]
  }

  get withoutCleaning(): Row {
    return [keys.cleaning(this.tp).slice(), undefined]
  }
}

const two = { extentCount: 2, sizeBytes: 200 }
const none = { extentCount: 0, sizeBytes: 0 }

const CASES: Record<string, [damage: (log: SoundLog) => Row[], found: Anomaly[]]> = {
  'an extent is missing': [
    log => [log.withoutExtent(10), log.partitionWith(two)],
    [['extent_gap', 10]],
  ],
  'an extent has lost its end': [
    log => [log.extentWith(0, { lastOffset: 6 })],
    [['extent_gap', 7]],
  ],
  'an extent ends before it begins': [
    log => [log.extentWith(10, { lastOffset: 3 })],
    [['extent_gap', 10]],
  ],
  'an extent reaches into the next one': [
    log => [log.extentWith(10, { lastOffset: 24 })],
    [['extent_overlap', 20]],
  ],
  'a replaced extent is still there': [
    log => [log.extentWith(0, { lastOffset: 19 })],
    [['extent_overlap', 10]],
  ],
  'nextOffset is behind the last extent': [
    log => [log.partitionWith({ nextOffset: 35 })],
    [['next_offset_mismatch', 35]],
  ],
  'nextOffset is inside the last extent': [
    log => [log.partitionWith({ nextOffset: 25 })],
    [['next_offset_mismatch', 25]],
  ],
  'all extents are missing': [
    log => [...[0, 10, 20].map(at => log.withoutExtent(at)), log.partitionWith(none)],
    [['next_offset_mismatch', 30]],
  ],
  'the first extent is missing': [
    log => [log.withoutExtent(0), log.partitionWith(two)],
    [['start_offset_mismatch', 10]],
  ],
  'an extent is left below the start': [
    log => [log.partitionWith({ startOffset: 12 }), log.withoutCleaning],
    [['start_offset_mismatch', 0]],
  ],
  'the partition counts other bytes': [
    log => [log.partitionWith({ sizeBytes: 301 })],
    [['size_mismatch']],
  ],
  'the partition counts other extents': [
    log => [log.partitionWith({ extentCount: 4 })],
    [['size_mismatch']],
  ],
  'an object has no row': [log => [log.withoutObject(10)], [['object_not_found', 10, 10]]],
  'an object was never committed': [
    log => [log.objectWith(20, { state: OBJECT_STATE.preregistered })],
    [['object_preregistered', 20, 20]],
  ],
  'an object counts no extents': [
    log => [log.objectWith(0, { liveExtents: 0 })],
    [['object_accounting', 0, 0]],
  ],
  'an object counts other bytes': [
    log => [log.objectWith(0, { removedDataBytes: 1 })],
    [['object_accounting', 0, 0]],
  ],
  'an object counts fewer bytes for two extents than one has': [
    log => [log.objectWith(0, { liveExtents: 2, removedDataBytes: 1 })],
    [['object_accounting', 0, 0]],
  ],
  'an extent has another size of its object': [
    log => [log.extentWith(10, { objectSizeBytes: 601 })],
    [['object_accounting', 10, 10]],
  ],
  'a term starts with the one before it': [log => [log.term(2, 0)], [['term_ordering', 0]]],
  'the first term starts after the log': [log => [log.term(1, 4)], [['term_ordering', 4]]],
  'the last term starts at the end': [log => [log.term(2, 30)], [['term_ordering', 30]]],
  'there is no term': [
    log => [log.term(1, undefined), log.term(2, undefined)],
    [['term_ordering', 0]],
  ],
  'a range below the start was cleaned': [
    log => {
      log.truncate(10)
      return [log.cleaning([[5, 14]], [[10, 14]])]
    },
    [['compaction_range_below_start', 5]],
  ],
  'a range past the end was cleaned': [
    log => [log.cleaning([[5, 30]])],
    [['compaction_range_above_next', 5]],
  ],
  'tombstones overlap': [
    log => [
      log.cleaning(
        [[0, 14]],
        [
          [0, 4],
          [4, 8],
        ],
      ),
    ],
    [['compaction_tombstone_overlap', 4]],
  ],
  'tombstones are where nothing was cleaned': [
    log => [log.cleaning([[0, 9]], [[8, 12]])],
    [['compaction_tombstone_outside_cleaned', 8]],
  ],
  'something was cleaned, and nothing ever was': [
    log => [log.partitionWith({ cleaningEpoch: 0 })],
    [['compaction_state_unexpected', 0]],
  ],
  'a cleaning state is empty': [log => [log.cleaning([])], [['compaction_state_unexpected', 0]]],
  'cleaned ranges touch': [
    log => [
      log.cleaning([
        [0, 4],
        [5, 9],
      ]),
    ],
    [['compaction_state_unexpected', 5]],
  ],
}

/** The report of several calls, each of which goes on where the last one stopped. */
async function validateBySteps(
  log: LogFixture,
  maxExtents: number,
  all: number,
): Promise<unknown[]> {
  const found: unknown[] = []
  let resumeAtOffset: number | null = 0
  let extents = 0
  while (resumeAtOffset !== null) {
    const report = await log.validate({ resumeAtOffset, maxExtents })
    assert.ok(report.extentsValidated <= maxExtents)
    extents += report.extentsValidated
    resumeAtOffset = report.resumeAtOffset
    found.push(...report.anomalies.map(({ type, offset }) => [type, offset]))
  }
  assert.equal(extents, all)
  return found
}

describe('validate() finds that', () => {
  for (const [name, [damage, expected]] of Object.entries(CASES)) {
    test(name, async () => {
      const log = new SoundLog()
      assert.deepEqual((await log.validate()).anomalies, [])
      const objects = new Map(log.extents.map(extent => [extent.baseOffset, extent.objectId]))
      const rows = damage(log)
      // Counted before the damage: listExtents() leaves out extents below the start.
      const deleted = rows.filter(([key, value]) => key[0] === ROW_TYPE.extent && !value)
      const extents = log.extents.length - deleted.length
      log.damage(rows)
      const { anomalies, extentsValidated, resumeAtOffset } = await log.validate()
      assert.deepEqual(
        anomalies.map(({ type, offset, objectId }) => ({ type, offset, objectId })),
        expected.map(([type, offset, at]) => {
          return { type, offset, objectId: at === undefined ? undefined : objects.get(at) }
        }),
      )
      assert.deepEqual([extentsValidated, resumeAtOffset], [extents, null])
      // Sizes are only compared by a call that reads the whole log.
      const bySteps = expected.filter(([type]) => type !== 'size_mismatch')
      assert.deepEqual(
        await validateBySteps(log, 1, extents),
        bySteps.map(([type, offset]) => [type, offset]),
      )
    })
  }
})

test('checkObjects: false leaves objects out', async () => {
  const log = new SoundLog()
  log.damage([log.withoutObject(10)])
  assert.deepEqual((await log.validate({ checkObjects: false })).anomalies, [])
})

test('a row that cannot be decoded is CORRUPTION, and an unknown partition is missing', async () => {
  const log = new SoundLog()
  log.damage([[keys.extent(log.tp, 10).slice(), new Uint8Array([2, 9, 9])]])
  await assert.rejects(log.validate(), { code: 'CORRUPTION' })
  await assert.rejects(new LogFixture().validate(), { code: 'MISSING_PARTITION' })
})
