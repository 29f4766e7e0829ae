/**
 * Goal: a batch fills a memtable as single rows do.
 * Method: random batches of a broker's rows and of any rows go into two memtables, whose bytes or
 * versions are compared; two partitions whose prefixes have the same hash.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { toHex } from '../../../src/codec/bytes.ts'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { hashKey } from '../../../src/shared/memtable/key-table.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { MemtableVersions } from '../../../src/shared/memtable/memtable-versions.ts'
import { SearchKey } from '../../../src/shared/memtable/row-nodes.ts'
import { noise, Random } from '../../support/random.ts'
import { insert, rowsArbitrary, topicPartition, versionsOf } from '../../support/rows/row-keys.ts'
import type { Version } from '../../support/rows/versions.ts'
import { batchOf } from './batch-of.ts'

const keys = new KeyBuilder()
const NOTHING = new Uint8Array(0)
const tpOf = (partition: number) => topicPartition(new Uint8Array(16).fill(7), partition)
const create = (bytes = 1_048_576) => new Memtable(new SharedArrayBuffer(bytes))

function put(key: Uint8Array, sequence: number, value: Uint8Array = Uint8Array.of(2)): Version {
  return { key: key.slice(), sequence, isDelete: false, value }
}

function rowsOf(memtable: Memtable): string[] {
  const rows: string[] = []
  for (const walk = new MemtableVersions(memtable, Infinity); walk.valid; walk.next()) {
    const key = new Uint8Array(walk.key.buffer, 0, walk.keyLength)
    const value = new Uint8Array(memtable.memory, walk.valueStart, walk.valueLength)
    const node = memtable.find(key, walk.sequence, new SearchKey())
    assert.equal(memtable.nodes.sequenceOf(node), walk.sequence)
    rows.push(`${toHex(key)}@${walk.sequence}=${walk.isDelete ? 'deleted' : toHex(value)}`)
  }
  return rows
}

/** Commits with producers' records between their extents, and truncations. */
function brokerWrites(random: Random): Version[][] {
  const logs = Array.from({ length: 1 + random.below(40) }, () => ({ start: 0, end: 0 }))
  const hasProducers = random.below(2) === 0
  return Array.from({ length: random.below(80) }, (_, write) => {
    const sequence = write + 1
    const isTruncation = random.below(8) === 0
    return logs.flatMap((log, partition) => {
      if (random.below(4) === 0) return []
      const tp = tpOf(partition)
      const count = isTruncation ? random.below(log.end - log.start + 1) : 1 + random.below(2)
      const rows = Array.from({ length: count }, () =>
        isTruncation
          ? { ...put(keys.extent(tp, 2 ** 28 * log.start++), sequence, NOTHING), isDelete: true }
          : put(keys.extent(tp, 2 ** 28 * log.end++), sequence, noise(random.below(9), write)),
      )
      const kind = noise(partition % 7, 1)
      const producer = put(keys.record(tp, kind, Uint8Array.of(random.below(4))), sequence)
      return hasProducers && !isTruncation ? [producer, ...rows] : rows
    })
  })
}

test("a broker's batches leave the same bytes as their single rows", () => {
  fc.assert(
    fc.property(fc.integer(), seed => {
      const random = new Random(seed)
      const writes = brokerWrites(random)
      const [single, batched] = [create(), create()]
      for (const version of writes.flat()) assert.ok(insert(single, version))
      for (let at = 0; at < writes.length; ) {
        const count = 1 + random.below(5)
        assert.ok(batched.writer.insertBatch(batchOf(writes.slice(at, at + count), at + 1), 0))
        at += count
      }
      assert.equal(Buffer.compare(batched.arena.bytes, single.arena.bytes), 0)
    }),
    { numRuns: 30 },
  )
})

/** Runs before, among, over and behind earlier rows, in two logs. Some descend or have puts. */
function runsOfDeletes(random: Random): Version[][] {
  let end = 0
  return Array.from({ length: 40 }, (_, write) => {
    const stride = [1, 1, 2, 7, -1][random.below(5)]
    const first = 2 ** 32 - 500 + (random.below(3) === 0 ? end : random.below(end + 1))
    const length = 1 + random.below(2 ** random.below(10))
    end += length
    const [putEvery, otherFrom] = [[1, 20, 999][random.below(3)], random.below(4 * length)]
    return Array.from({ length }, (_, i) => {
      const row = put(keys.extent(tpOf(Number(i >= otherFrom)), first + i * stride), write + 1)
      return (i + write) % putEvery === 0 ? row : { ...row, value: NOTHING, isDelete: true }
    })
  })
}

test('runs of deletes leave the same bytes as single rows, also where the arena fills', () => {
  for (let seed = 1; seed <= 60; seed++) {
    const writes = runsOfDeletes(new Random(seed))
    const bytes = seed % 3 === 0 ? 65_536 : 524_288
    const [single, batched] = [create(bytes), create(bytes)]
    const fits = writes.flat().every(version => insert(single, version))
    assert.equal(batched.writer.insertBatch(batchOf(writes, 1), 0), fits)
    assert.equal(Buffer.compare(batched.arena.bytes, single.arena.bytes), 0, `seed ${seed}`)
  }
})

test('a run of deletes takes few atomic stores', t => {
  const rows = Array.from({ length: 1020 }, (_, i) => put(keys.extent(tpOf(0), i), 1))
  const memtable = withLists(rows.splice(1000))
  const deletes = rows.map(row => ({ ...row, isDelete: true }))
  const { mock } = t.mock.method(Atomics, 'store')
  assert.ok(memtable.writer.insertBatch(batchOf([deletes], 2), 1))
  assert.ok(mock.callCount() < 400, `${mock.callCount()}`)
})

// A batch lets hash tables grow later, so the addresses of these rows may differ.
test('a batch of any rows leaves the same versions as its single rows', () => {
  fc.assert(
    fc.property(rowsArbitrary, rows => {
      const versions = versionsOf(rows, 1)
      const [single, batched] = [create(), create()]
      for (const version of versions) assert.ok(insert(single, version))
      const writes = Array.from({ length: versions.at(-1)?.sequence ?? 1 }, (_, write) =>
        versions.filter(({ sequence }) => sequence === write + 1),
      )
      assert.ok(batched.writer.insertBatch(batchOf(writes, 1), 0))
      assert.deepEqual(rowsOf(batched), rowsOf(single))
    }),
    { numRuns: 40 },
  )
})

/** Enough lists for the directory's hash table. */
function withLists(rows: readonly Version[]): Memtable {
  const memtable = create()
  for (let i = 0; i < 10; i++) insert(memtable, put(keys.term(tpOf(i), 1), 1))
  for (const row of rows) insert(memtable, row)
  return memtable
}

test('partitions whose prefixes have the same hash keep their own lists', () => {
  const seen = new Map<number, number>()
  const prefixOf = (seed: number) => keys.extentPrefix(noise(20, seed))
  const key = new SearchKey()
  let pair: number[] | undefined
  for (let seed = 0; pair === undefined; seed++) {
    const prefix = prefixOf(seed)
    const hash = hashKey(key.set(prefix, 0, prefix.length))
    const other = seen.get(hash)
    if (other !== undefined) pair = [other, seed]
    seen.set(hash, seed)
  }
  const rows = [...pair, ...pair].map((seed, i) => put(keys.extent(noise(20, seed), i), i + 2))
  const batched = withLists([])
  for (const row of rows) assert.ok(batched.writer.insertBatch(batchOf([[row]], row.sequence), 1))
  assert.deepEqual(rowsOf(batched), rowsOf(withLists(rows)))
  for (const row of rows)
    assert.ok(rowsOf(batched).includes(`${toHex(row.key)}@${row.sequence}=02`))
})

test('a batch that does not fit stops at its first row without room', () => {
  const rows = Array.from({ length: 64 }, (_, i) =>
    put(keys.extent(tpOf(i), 0), 1, new Uint8Array(i === 40 ? 70_000 : 1)),
  )
  const memtable = create(65_536)
  assert.equal(memtable.writer.insertBatch(batchOf([rows], 1), 0), false)
  assert.equal(memtable.rowCount, 40)
})
