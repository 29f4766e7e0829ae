/**
 * Goal: the remembered ends of a log are right on a weakly ordered processor, also for later reads.
 * Method: as in weak-order.test.ts. A reader updates them beside the writer, in each way in which
 * its loads can go, and again with a snapshot that has the write.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { knownEnds } from '../../../src/shared/view/known-ends.ts'
import { Dice } from '../../support/dice.ts'
import { appended, type Log, replaced } from '../../support/model/log-history.ts'
import { besideWriter } from '../memtable/weak-memory.ts'
import { idsOf, insertAll, memtableOf, rowsOf, tpOf } from './log-rows.ts'

/** No word of a key may look like an address. */
const [OWN, OTHER, THIRD, FIRST] = [1_000_000, 1_000_001, 1_000_002, 1_000_000]
const [KNOWN, SNAPSHOT] = [1, 5]
const dice = new Dice(1)
const grown = (log: Log, count = 1) => appended(log, dice, idsOf(dice, count))
const trimmed = (log: Log) => ({ ...log, startOffset: log.startOffset + 1 })
const OLD = grown({ extents: [], startOffset: FIRST, nextOffset: FIRST }, 2)

/** The log at the snapshot, and the next write. Without one, another partition is created. */
const SCENES: Record<string, [visible: Log, write?: (log: Log) => Log | undefined]> = {
  'the first append of a memtable': [OLD, grown],
  'two appends to a short list': [grown(OLD, 3), log => grown(log, 2)],
  'the append that brings the lanes': [grown(OLD, 8), grown],
  'an append that grows the block': [grown(OLD, 16), grown],
  'a truncation': [grown(OLD), trimmed],
  'a replacement': [grown(OLD), log => replaced(log, dice, idsOf(dice, 2))],
  'a removal': [grown(OLD), () => undefined],
  'the row of another partition': [grown(OLD)],
  'the row of another partition, after a truncation': [trimmed(OLD)],
  'a second truncation': [trimmed(OLD), trimmed],
}

for (const [scene, [visible, write]] of Object.entries(SCENES)) {
  test(`the ends of a log are followed beside ${scene}`, () => {
    const { memory } = memtableOf([
      ...rowsOf(OTHER, undefined, OLD, KNOWN),
      ...(visible === OLD ? [] : rowsOf(OWN, OLD, visible, SNAPSHOT)),
    ])
    const next = write ? write(visible) : visible
    const rows = write
      ? rowsOf(OWN, visible, next, SNAPSHOT + 1)
      : rowsOf(THIRD, undefined, { ...OLD, extents: [] }, SNAPSHOT + 1)
    const weak = besideWriter(memory, memtable => insertAll(memtable, rows))
    let followed = 0
    const read = (reader: Memtable) => {
      const place = new ExtentsPlace(tpOf(OWN))
      place.noteEnds(KNOWN, OLD.startOffset, OLD.nextOffset)
      for (const [i, log] of [visible, next].entries()) {
        const ends = knownEnds([reader], KNOWN, place, SNAPSHOT + i)
        weak.catchUp()
        if (ends === undefined) continue
        assert.deepEqual([ends.startOffset, ends.nextOffset], [log?.startOffset, log?.nextOffset])
        followed++
      }
    }
    assert.ok(weak.explore(() => new Memtable(memory), read) > 1)
    assert.ok(followed > 0)
  })
}
