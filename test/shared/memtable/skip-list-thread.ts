/** A reader in skip-list-threads.test.ts: searches the list that the writer is filling. */
import assert from 'node:assert/strict'
import { workerData } from 'node:worker_threads'
import { directoryPrefixBytes } from '../../../src/codec/keys.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { SearchKey } from '../../../src/shared/memtable/row-nodes.ts'
import { Random } from '../../support/random.ts'
import {
  type GrowingListsData,
  KEYS_A_LIST,
  keyOfRank,
  LISTS,
  PROGRESS,
  ranksOf,
} from '../../support/rows/growing-lists.ts'

const { memory, progress } = workerData as GrowingListsData
const memtable = new Memtable(memory)
const { nodes } = memtable
const search = new SearchKey()
const random = new Random(1)
const ranks = Array.from({ length: LISTS }, (_, list) => ranksOf(list))

/** @param row the number of an inserted row; its sequence is one more */
function verifySearches(row: number, sequence: number): void {
  const number = Math.floor(row / KEYS_A_LIST)
  const key = keyOfRank(number, ranks[number][row % KEYS_A_LIST])
  const prefixBytes = directoryPrefixBytes(key, 0, key.length)
  const list = memtable.findList(search.set(key, 0, prefixBytes))
  search.set(key, prefixBytes, key.length - prefixBytes)
  const near = memtable.indexedBefore(list, search)
  if (near !== 0) {
    assert.equal(Math.floor((nodes.sequenceOf(near) - 1) / KEYS_A_LIST), number, 'of this list')
  }
  assert.equal(nodes.sequenceOf(memtable.findIn(list, sequence, search)), row + 1)
  assert.equal(nodes.sequenceOf(memtable.seek(list, search, sequence)), row + 1)
  const before = memtable.seekBefore(list, search)
  assert.ok(before === 0 || nodes.compare(before, search) < 0)
  let next = before === 0 ? memtable.firstNode(list) : nodes.next(before)
  while (nodes.sequenceOf(next) > sequence) next = nodes.next(next)
  assert.equal(nodes.sequenceOf(next), row + 1, 'no visible key lies between')
}

for (let rows = 0; rows < LISTS * KEYS_A_LIST; Atomics.add(progress, PROGRESS.searches, 1)) {
  rows = Atomics.load(progress, PROGRESS.rows)
  // The newest rows are in the blocks that change.
  if (rows > 0) verifySearches(rows - 1 - random.below(Math.min(rows, 40)), rows)
}
