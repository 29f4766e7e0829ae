/** Goal: the owner finds exactly the snapshots that a thread has, up to the stated limit. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AttachedSnapshots } from '../../../src/main/attached/attached-snapshots.ts'
import { SeatWords, SNAPSHOTS_MAX } from '../../../src/main/sharing/seat-words.ts'

test('a state is kept until its last snapshot is released, for any shard and sequence', () => {
  const seat = new SeatWords()
  const snapshots = new AttachedSnapshots(seat)
  const [first, second] = [snapshots.keep(0, 0), snapshots.keep(0, 0)]
  snapshots.keep(1023, Number.MAX_SAFE_INTEGER)
  first.release()
  first.release()
  assert.deepEqual([seat.snapshotsOf(0), seat.snapshotsOf(1023)], [[0], [Number.MAX_SAFE_INTEGER]])
  second.release()
  assert.deepEqual(seat.snapshotsOf(0), [])
})

test('one state more than the limit is OVERLOADED, until another is released', () => {
  const seat = new SeatWords()
  const snapshots = new AttachedSnapshots(seat)
  const all = Array.from({ length: SNAPSHOTS_MAX }, (_, sequence) => snapshots.keep(1, sequence))
  assert.throws(() => snapshots.keep(2, 7), { code: 'OVERLOADED', message: /16384 snapshots/ })
  all[5].release()
  snapshots.keep(2, 7)
  assert.deepEqual([seat.snapshotsOf(1).length, seat.snapshotsOf(2)], [SNAPSHOTS_MAX - 1, [7]])
})

test('a release after the end leaves the seat of the next thread alone', () => {
  const seat = new SeatWords()
  const [old, next] = [new AttachedSnapshots(seat), new AttachedSnapshots(seat)]
  const late = old.keep(0, 1)
  old.end()
  seat.clear()
  next.keep(0, 2)
  late.release()
  assert.deepEqual(seat.snapshotsOf(0), [2])
})
