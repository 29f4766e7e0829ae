/**
 * Goal: a loop of awaited calls that memory answers lets commits and timers go on.
 * Method: several callers loop until a write and a timer have ended, and give up after many calls.
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ExtentColumns, Metastore } from '../../../src/index.ts'
import { WaymarkLevel } from '../../../src/level.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const CALLS_MAX = 2_000_000
const tp = { topicId: '5d7f3b52-8c1e-4c3a-9b0d-6a1f2e4c7d90', partition: 0 }

const directory = await temporaryDirectory()
const place = { dataDir: join(directory, 'data'), objectStore: 'memory:shared-thread' }
const store = await Metastore.open({ ...place, shards: 2, durability: 'os' })
const db = new WaymarkLevel(join(directory, 'level'), { durability: 'os' })
after(async () => {
  await Promise.all([store.close(), db.close()])
  await rm(directory, { recursive: true })
})

const notes = store.records('notes')
await notes.put(tp, 'key', Buffer.from('value'))
await db.put('key', 'value')
const [objectId] = await store.preregisterObjects(tp, 1)
const range = { baseOffset: 0, lastOffset: 9, maxTimestamp: 1, position: 0, sizeBytes: 1 }
await store.addObjects({
  objects: [
    { objectId, footerPosition: 1, sizeBytes: 2, extents: [{ topicPartition: tp, ...range }] },
  ],
  terms: [{ topicPartition: tp, terms: [{ term: 1, startOffset: 0 }] }],
})
const elsewhere = { ...tp, partition: 1 }
while (store.shardOf(elsewhere) === store.shardOf(tp)) elsewhere.partition++

const CALLS = {
  findByOffset: () => store.findByOffset(tp, 5),
  'a lookup past the end': () => store.findByOffset(tp, 10).catch(error => error),
  findByOffsets: () => store.findByOffsets([{ topicPartition: tp, offset: 5 }]),
  findByOffsetsInto: () => store.findByOffsetsInto([tp], [5], new ExtentColumns(1)),
  getOffsets: () => store.partition(tp.topicId, 0).getOffsets(),
  get: () => notes.get(tp, 'key'),
  scan: () => notes.scan(tp)[Symbol.asyncIterator]().next(),
  status: () => store.status(),
  "Level's get": () => db.get('key'),
  "Level's iterator": () => db.keys().all(),
}

for (const [name, call] of Object.entries(CALLS)) {
  test(`loops of ${name} let a commit and a timer go on`, async () => {
    let isOver = false
    let calls = 0
    const others = Promise.all([notes.put(elsewhere, 'key', Buffer.from('x')), sleep(5)]).then(
      () => {
        isOver = true
      },
    )
    const loop = async () => {
      while (!isOver && ++calls < CALLS_MAX) await call()
    }
    await Promise.all([loop(), loop(), loop(), others])
    assert.ok(calls < CALLS_MAX)
  })
}
