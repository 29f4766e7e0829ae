/**
 * Goal: searches of a skip list end, and are right, while its blocks are shifted, cut and replaced.
 * Method: one thread fills list after list, in several orders. Two others search for the keys that
 * it has just inserted. The writer waits for them now and then, so that they meet in every list.
 * @slow
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import {
  type GrowingListsData,
  keyOfRank,
  LISTS,
  PROGRESS,
  ranksOf,
} from '../../support/rows/growing-lists.ts'

async function write({ memory, progress }: GrowingListsData, signal: AbortSignal): Promise<void> {
  const memtable = new Memtable(memory)
  let rows = 0
  for (let list = 0; list < LISTS; list++) {
    while (Atomics.load(progress, PROGRESS.searches) <= rows) await setTimeout(1, 0, { signal })
    for (const rank of ranksOf(list)) {
      const key = keyOfRank(list, rank)
      assert.ok(memtable.writer.insert(key, 0, key.length, ++rows, false, key, 0, 0))
      Atomics.store(progress, PROGRESS.rows, rows)
    }
  }
}

test('readers find the keys of a skip list while it changes', async () => {
  const workerData: GrowingListsData = {
    memory: new SharedArrayBuffer(32 * 1024 * 1024),
    progress: new Int32Array(new SharedArrayBuffer(8)),
  }
  const url = new URL('./skip-list-thread.js', import.meta.url)
  const readers = [new Worker(url, { workerData }), new Worker(url, { workerData })]
  const stop = new AbortController()
  try {
    const exits = Promise.all(readers.map(reader => once(reader, 'exit')))
    const [codes] = await Promise.all([exits, write(workerData, stop.signal)])
    assert.deepEqual(codes, [[0], [0]])
  } finally {
    stop.abort()
    await Promise.all(readers.map(reader => reader.terminate()))
  }
})
