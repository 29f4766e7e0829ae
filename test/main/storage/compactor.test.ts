/**
 * Goal: a compaction that has waited for its slot takes the tables that were flushed meanwhile.
 * Method: a compactor over a manifest that the test changes, while the test holds the only slot.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Slots } from '../../../src/main/base/slots.ts'
import type { CompactionJob } from '../../../src/main/storage/compaction-picker.ts'
import { Compactor } from '../../../src/main/storage/compactor.ts'

/** A manifest with so many overlapping tables in level 0. */
function manifestOf(count: number): object {
  const range = { smallestKey: Uint8Array.of(1), greatestKey: Uint8Array.of(9) }
  const table = { ...range, level: 0, sizeBytes: 100, rows: 2, deletes: 0 }
  const tables = Array.from({ length: count }, (_, i) => ({ ...table, id: count - i }))
  return { tables, compactionCursors: [] }
}

test('a job is picked again when it gets its slot', async () => {
  const shard = {
    number: 0,
    manifest: manifestOf(4),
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

  const compactor = await compactions.run(async () => {
    const waiting = new Compactor(...parts)
    await nextTurn()
    shard.manifest = manifestOf(5)
    return waiting
  })
  await compactor.close(new Error('the test ends'))
  assert.deepEqual(jobs, [{ tables: 5, isPaced: true }])
})
