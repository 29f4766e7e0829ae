/**
 * Goal: the checker's rules hold at their edges, and it can take the history of an hour.
 * Method: made-up histories. defects.test.ts has those of real brokers.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { expectGrowthAtMost, heldMib } from '../../../test/support/held-memory.ts'
import { Checker, check } from './checker.ts'
import {
  type Assign,
  type Commit,
  type Gap,
  type HistoryEvent,
  type Log,
  type Outcome,
  type Poll,
  type ReadRecord,
  type Send,
  until,
} from './events.ts'

/** An operation that begins at a time, and takes half a millisecond. */
const at = (start: number) => ({ client: 'a', partition: 0, start, end: start + 0.5 })
const recordsAt = (offsets: number[]): ReadRecord[] => offsets.map(offset => [offset, `${offset}`])

/** The record that is acknowledged at an offset has that offset as its value, and as its time. */
function send(offset: number, changes: Partial<Send> = {}): Send {
  const record = { mode: 'idempotent', sequence: offset, value: `${offset}`, offset } as const
  return { type: 'send', ...at(offset), ...record, outcome: 'done', ...changes }
}

function poll(time: number, offsets: number[], changes: Partial<Poll> = {}): Poll {
  return { type: 'poll', ...at(time), group: 'g', records: recordsAt(offsets), ...changes }
}

function assign(time: number, client: string): Assign {
  return { type: 'assign', ...at(time), group: 'g', client }
}

function commit(time: number, offset: number, outcome: Outcome = 'done'): Commit {
  return { type: 'commit', ...at(time), group: 'g', offset, outcome }
}

function log(records: ReadRecord[], endOffset = records.length): Log {
  return { type: 'log', ...at(1e9), records, endOffset, reachedOffset: endOffset }
}

function kindsIn(...events: HistoryEvent[]): string[] {
  return [...new Set(check(events).map(({ kind }) => kind))].sort()
}

function kindsIfCompacted(...events: HistoryEvent[]): string[] {
  return [...new Set(check(events, { isCompacted: true }).map(({ kind }) => kind))].sort()
}

function gap(baseOffset: number, safeUntil: number): Gap {
  return { type: 'gap', ...at(100), baseOffset, lastOffset: 99, safeUntil }
}

const SENDS = [0, 1, 2, 3].map(offset => send(offset))

test('a new member begins at a commit that may be the last one', () => {
  const before = [...SENDS, poll(10, [0, 1, 2]), commit(11, 1)]
  const resumed = (offset: number) => [assign(20, 'b'), poll(21, [offset], { client: 'b' })]
  assert.deepEqual(kindsIn(...before, ...resumed(1)), [])
  assert.deepEqual(kindsIn(...before, ...resumed(0)), ['staleOffset'])
  assert.deepEqual(kindsIn(...before, ...resumed(2)), ['foreignOffset'])
  assert.deepEqual(kindsIn(...before, commit(12, 2), ...resumed(1)), ['staleOffset'])
  for (const offset of [1, 2]) {
    // One has an unknown outcome, and one is under way when the member gets its partition.
    assert.deepEqual(kindsIn(...before, commit(12, 2, 'unknown'), ...resumed(offset)), [])
    assert.deepEqual(kindsIn(...before, commit(19.9, 2), ...resumed(offset)), [])
  }
  assert.deepEqual(kindsIn(...before, commit(30, 2), ...resumed(2)), ['foreignOffset'])
  // A commit with an unknown outcome may take effect after a later one.
  assert.deepEqual(kindsIn(...before, commit(12, 2, 'unknown'), commit(13, 3), ...resumed(2)), [])
})

test('a consumer that may jump must still leave no hole in its group', () => {
  const jumping = (...polls: number[][]) => polls.map((one, i) => poll(i, one, { mayJump: true }))
  assert.deepEqual(kindsIn(...SENDS, ...jumping([0, 1], [0], [3], [2])), [])
  assert.deepEqual(kindsIn(...SENDS, ...jumping([0, 1], [3])), ['skip'])
  assert.deepEqual(kindsIn(...SENDS, ...jumping([1, 2])), ['skip'])
})

test('only a retrying producer may have a record twice', () => {
  const twice = log([0, 1].map(offset => [offset, '1']))
  assert.deepEqual(kindsIn(send(1, { mode: 'retrying' }), twice), [])
  assert.deepEqual(kindsIn(send(1, { mode: 'once' }), twice), ['duplicate'])
})

test('a record follows those that were acknowledged before it was sent, of any producer', () => {
  const other = { client: 'b', mode: 'retrying' } as const
  assert.deepEqual(kindsIn(send(0, { start: 1.4, end: 9 }), send(1, other)), [])
  assert.deepEqual(kindsIn(send(0, { start: 1.6, end: 9 }), send(1, other)), ['disorder'])
})

test('a record that was acknowledged without an offset must be somewhere', () => {
  const { offset: _, ...placeless } = send(0)
  assert.deepEqual(kindsIn(placeless, log(recordsAt([0]))), [])
  assert.deepEqual(kindsIn(placeless, log([])), ['lost'])
})

test('a record with an unknown outcome may be missing, unless it was read', () => {
  const unknown = send(0, { outcome: 'unknown' })
  assert.deepEqual(kindsIn(unknown, log([])), [])
  assert.deepEqual(kindsIn(unknown, poll(5, [0]), log([])), ['lost'])
  const successor = send(1, { outcome: 'unknown' })
  assert.deepEqual(kindsIn(unknown, successor, poll(5, [0]), log([[0, '1']])), ['conflict', 'lost'])
})

test('a history up to a time demands only what was acknowledged by then', () => {
  const firstTwo = log(recordsAt([0, 1]))
  assert.deepEqual(kindsIn(...until(SENDS, 2.2), firstTwo), [])
  assert.deepEqual(kindsIn(...until(SENDS, 2.2), log(recordsAt([0, 1, 2]))), [])
  assert.deepEqual(kindsIn(...until(SENDS, 2.7), firstTwo), ['lost'])
  assert.deepEqual(kindsIn(...until(SENDS, 0.7), firstTwo), ['foreign'])
})

/** The key a is set twice, and b is set and deleted. */
const KEYED = ['a', 'a', 'b', 'b'].map((key, i) => send(i, { key, isTombstone: i === 3 }))

test('a compacted topic may lack all but the last value of each key', () => {
  const kindsWith = (...kept: number[]) => kindsIfCompacted(...KEYED, log(recordsAt(kept), 4))
  for (const kept of [[0, 1, 2, 3], [1, 2, 3], [1, 3], [1]])
    assert.deepEqual(kindsWith(...kept), [])
  assert.deepEqual(kindsWith(0, 3), ['lostLastValue'])
  assert.deepEqual(kindsWith(3), ['lostLastValue'])
  assert.deepEqual(kindsWith(1, 2), ['resurrected'])
  // Compaction neither removes records without a key, nor moves the end back.
  assert.deepEqual(kindsIfCompacted(...KEYED, send(4), log(recordsAt([1]), 5)), ['lost'])
  assert.deepEqual(kindsIfCompacted(...KEYED, log(recordsAt([1]), 3)), ['lost'])
})

test('a tombstone with an unknown outcome may have deleted its key, but not just one value', () => {
  const unknown = send(4, { key: 'a', isTombstone: true, outcome: 'unknown' })
  assert.deepEqual(kindsIfCompacted(...KEYED, unknown, log([], 5)), [])
  assert.deepEqual(kindsIfCompacted(...KEYED, unknown, log(recordsAt([1]), 5)), [])
  assert.deepEqual(kindsIfCompacted(...KEYED, unknown, log(recordsAt([0]), 5)), ['lostLastValue'])
  const seen = [...KEYED, unknown, poll(9, [1, 4])]
  assert.deepEqual(kindsIfCompacted(...seen, log(recordsAt([1]), 5)), ['resurrected'])
})

test('a consumer of a compacted topic may pass over holes, but over no record', () => {
  const left = log(recordsAt([1, 3]), 4)
  assert.deepEqual(kindsIfCompacted(...KEYED, poll(9, [1, 3]), left), [])
  assert.deepEqual(kindsIfCompacted(...KEYED, poll(9, [0, 2, 3]), left), ['skip'])
  assert.deepEqual(kindsIfCompacted(...KEYED, poll(9, [3]), left), ['skip'])
})

test('after a restore a consumer may have passed over a replaced record, but over no last one', () => {
  const sends = ['a', 'b', 'a', 'c'].map((key, offset) => send(offset, { key }))
  const kindsOf = (polled: number[], isRestored: boolean) =>
    check([...sends, poll(9, polled), log(recordsAt([0, 1, 2, 3]))], {
      isCompacted: true,
      isRestored,
    }).map(({ kind }) => kind)
  assert.deepEqual(kindsOf([1, 2, 3], true), [])
  assert.deepEqual(kindsOf([1, 2, 3], false), ['skip'])
  assert.deepEqual(kindsOf([2, 3], true), ['skip'])
})

test('a restore may lose new records in its gap, and gives their offsets to no others', () => {
  const [seen, firstTwo] = [[...SENDS, poll(5, [0, 1, 2])], recordsAt([0, 1])]
  assert.deepEqual(kindsIn(...seen, gap(2, 2), log(firstTwo, 100)), [])
  assert.deepEqual(kindsIn(...seen, gap(2, 3), log(firstTwo, 100)), ['lost'])
  assert.deepEqual(kindsIn(...seen, gap(3, 0), log(firstTwo, 100)), ['lost'])
  // A record that was lost may be sent again, and one that was kept may not.
  assert.deepEqual(kindsIn(...seen, gap(2, 2), log([...firstTwo, [100, '2']], 101)), [])
  assert.deepEqual(kindsIn(...seen, gap(2, 2), log([...firstTwo, [100, '1']], 101)), ['duplicate'])
  const other = send(50, { outcome: 'unknown' })
  for (const offset of [3, 50]) {
    const reused = log([...firstTwo, [offset, '50']], 100)
    assert.deepEqual(kindsIn(...seen, other, gap(2, 2), reused), ['conflict'])
  }
})

test('a key keeps its value when a restore has lost its tombstone', () => {
  assert.deepEqual(kindsIfCompacted(...KEYED, gap(3, 3), log(recordsAt([1, 2]), 100)), [])
  assert.deepEqual(kindsIfCompacted(...KEYED, gap(3, 3), log(recordsAt([1]), 100)), [
    'lostLastValue',
  ])
  assert.deepEqual(kindsIfCompacted(...KEYED, gap(3, 4), log(recordsAt([1, 2]), 100)), [
    'resurrected',
  ])
})

test('an hour of 70 records a second, read by four groups, takes less than 128 MiB', async t => {
  const count = 70 * 3600
  const [before, startedAt] = [await heldMib(), performance.now()]
  const checker = new Checker()
  for (let offset = 0; offset < count; offset++) {
    checker.add(send(offset))
    for (const group of ['a', 'b', 'c', 'd']) {
      checker.add(poll(offset + 0.5, [offset], { group }))
      if (offset % 50 > 0) continue
      checker.add({ ...commit(offset + 1, offset + 1), group })
      checker.add({ type: 'committed', ...at(offset + 2), group, offset: offset + 1 })
      checker.add({ type: 'end', ...at(offset + 0.6), offset: offset + 1 })
    }
  }
  checker.add(log(recordsAt(Array.from({ length: count - 1 }, (_, offset) => offset))))
  await expectGrowthAtMost(128, before)
  const findings = checker.finish()
  t.diagnostic(`${(performance.now() - startedAt).toFixed()} ms, with making the history`)
  // The last record is missing from the log: once as acknowledged, and once as read.
  assert.deepEqual(
    findings.map(({ kind }) => kind),
    ['lost', 'lost'],
  )
})
