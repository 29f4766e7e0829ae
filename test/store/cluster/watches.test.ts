/**
 * Goal: records are watched at every node that has a replica, whichever node leads, and for as long
 * as it has one.
 * Method: clusters in one process, with writers at all nodes while leadership goes round. Readers
 * that are slow at times keep a copy of the records, which is compared with a scan.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Metastore, RecordWatch } from '../../../src/index.ts'
import { until } from '../../support/until.ts'
import { bytes, leadBy, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const [PLACE] = PLACES
const KEYS = 20
const MOVES = 8

const textOf = (value: Uint8Array): string => Buffer.from(value).toString()

async function rowsOf(node: Metastore): Promise<Map<string, string>> {
  const rows = new Map<string, string>()
  for await (const { key, value } of node.records('k').scan(PLACE)) {
    rows.set(textOf(key), textOf(value))
  }
  return rows
}

/** Keeps a copy of the records, until its watch is ended. */
class Reader {
  readonly #node: Metastore
  readonly #watch: RecordWatch
  readonly done: Promise<void>
  rows = new Map<string, string>()

  constructor(node: Metastore) {
    this.#node = node
    this.#watch = node.records('k').watch(PLACE)
    this.done = this.#follow()
  }

  async #follow(): Promise<void> {
    this.rows = await rowsOf(this.#node)
    for await (const { key, value } of this.#watch) {
      if (value === null) this.rows.delete(textOf(key))
      else this.rows.set(textOf(key), textOf(value))
      if (Math.random() < 0.1) await nextTurn()
    }
  }

  async end(): Promise<void> {
    await this.#watch.return()
    await this.done
  }
}

async function writeOn(node: Metastore, name: number, isOver: () => boolean): Promise<void> {
  const records = node.records('k')
  for (let i = 0; !isOver(); i++) {
    const key = `key ${Math.floor(Math.random() * KEYS)}`
    const isDelete = Math.random() < 0.3
    const write = isDelete
      ? records.delete(PLACE, key)
      : records.put(PLACE, key, bytes(`${name} ${i}`))
    // Another leader may have applied it or not.
    await write.catch((error: { code?: string }) => assert.equal(error.code, 'INDETERMINATE'))
  }
}

test('readers at all nodes have what a scan has, after changes of leaders and flushes', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3, { shards: 1, memtableBytesMax: 65_536 })
  const nodes = [1, 2, 3].map(nodeId => cluster.node(nodeId))
  let isOver = false
  const writers = nodes.map((node, i) => writeOn(node, i, () => isOver))
  const readers: Reader[] = []
  for (let move = 0; move < MOVES; move++) {
    readers.push(...nodes.map(node => new Reader(node)))
    await leadBy(nodes[0], 1 + (move % 3))
    await nodes[move % 3].flush()
  }
  isOver = true
  await Promise.all(writers)
  const expected = [...(await rowsOf(nodes[0]))].sort()
  await until('all readers have it', async () => {
    return readers.every(({ rows }) => String([...rows].sort()) === String(expected))
  })
  await Promise.all(readers.map(reader => reader.end()))
})

test('only a node with a replica can watch, and no longer than it has one', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(4, { shards: 1 })
  const missing = { code: 'UNAVAILABLE', message: /has no replica of shard 0/ }
  assert.throws(() => cluster.node(4).records('k').watch(PLACE), missing)
  const watch = cluster.node(3).records('k').watch(PLACE)
  const next = watch.next()
  const ended = assert.rejects(next, { code: 'UNAVAILABLE', message: /no replica any more/ })
  await cluster.node(1).changeMembers({ remove: [3] })
  await ended
})
