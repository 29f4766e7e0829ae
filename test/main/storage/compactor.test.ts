/**
 * Goal: a compaction that has waited for its slot takes the tables that were flushed meanwhile.
 * A compaction that a busy shard puts off runs when the shard is idle.
 * Method: a compactor over a manifest that the test changes, while the test holds the only slot.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Slots } from '../../../src/main/base/slots.ts'
import type { CompactionJob } from '../../../src/main/storage/compaction-picker.ts'
import { Compactor } from '../../../src/main/storage/compactor.ts'
import { clock } from '../../../src/shared/clock.ts'

/** A manifest with so many overlapping tables in level 0. */
function manifestOf(count: number): object {
  const range = { smallestKey: Uint8Array.of(1), greatestKey: Uint8Array.of(9) }
  const table = { ...range, level: 0, sizeBytes: 100, rows: 2, deletes: 0 }
  const tables = Array.from({ length: count }, (_, i) => ({ ...table, id: count - i }))
  return { tables, compactionCursors: [] }
}

function setUp(manifest: object) {
  const shard = {
    number: 0,
    manifest,
    commit: { proposedBytes: 0 },
    snapshots: { sequences: () => [] },
    expectAlive: () => {},
  }
  const jobs: object[] = []
  const run = ({ inputs, isPaced }: CompactionJob): never[] => {
    jobs.push({ tables: inputs.length, isPaced })
    shard.manifest = manifestOf(0)
    return []
  }
  const compactions = new Slots(1)
  const cache = { withRoom: (bytes: number, write: (bytes: number) => unknown) => write(bytes) }
  const context = { slots: { compactions }, counts: {}, tables: { cache }, io: { run } }
  const committer = {
    buildAndCommit: (_: number, build: (naming: object) => unknown) => build({}),
    announce: () => {},
  }
  const parts = [context, shard, committer] as unknown as ConstructorParameters<typeof Compactor>
  return { shard, jobs, compactions, parts }
}

test('a job is picked again when it gets its slot', async () => {
  const { shard, jobs, compactions, parts } = setUp(manifestOf(4))
  const compactor = await compactions.run(async () => {
    const waiting = new Compactor(...parts)
    await nextTurn()
    shard.manifest = manifestOf(5)
    return waiting
  })
  await compactor.close(new Error('the test ends'))
  assert.deepEqual(jobs, [{ tables: 5, isPaced: true }])
})

test('a costly job for deletes runs when a tenure begins, or writes have nearly stopped', async t => {
  const timers: (() => void)[] = []
  t.mock.method(clock, 'setTimeout', (fire: () => void) => ({ unref: () => timers.push(fire) }))
  const range = { smallestKey: Uint8Array.of(1), greatestKey: Uint8Array.of(9), sizeBytes: 100 }
  const tables = [
    { ...range, id: 2, level: 1, rows: 5000, deletes: 5000 },
    { ...range, id: 1, level: 2, rows: 300_000, deletes: 0 },
  ]
  const manifest = { tables, compactionCursors: [] }
  const { shard, jobs, parts } = setUp(manifest)
  const compactor = new Compactor(...parts)
  await compactor.catchUp()
  assert.equal(jobs.length, 1)
  shard.manifest = manifest
  shard.commit.proposedBytes += 1e6
  for (const bytes of [1e6, 1e6, 1000]) {
    compactor.wake()
    await nextTurn()
    assert.deepEqual([jobs.length, timers.length], [1, 1])
    shard.commit.proposedBytes += bytes
    timers.pop()?.()
  }
  await nextTurn()
  assert.deepEqual([jobs.length, timers.length], [2, 0])
  await compactor.close(new Error('the test ends'))
})
