/**
 * The other calls of a real program: further kinds of lookups, commits and scans, with
 * options, with numbers beyond 32 bits, and with errors.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import type { Metastore } from '../../../src/index.ts'
import { ExtentColumns } from '../../harness/measured-store.ts'
import type { LookupQuery } from '../support/lookup-extents.ts'
import { RECORD_KIND } from './timed-calls.ts'

const LARGE = 2 ** 33

export async function otherCalls(store: Metastore, queries: readonly LookupQuery[]): Promise<void> {
  await otherLookups(store, queries)
  await otherScans(store, queries)
  await otherCommits(store)
}

async function otherLookups(store: Metastore, queries: readonly LookupQuery[]): Promise<void> {
  const columns = new ExtentColumns(queries.length)
  const routes = queries.map(({ topicPartition }) => store.route(topicPartition))
  const offsets = Float64Array.from(queries, ({ offset }) => offset)
  await store.findByOffsetsInto(routes, offsets, columns)
  const batch = await store.findByOffsets([...queries], {})
  for (const [row, { topicPartition, offset }] of queries.entries()) {
    const found = await store.findByOffset(topicPartition, offset, { consistency: 'stale' })
    const byTime = await store.findByTimestamp(topicPartition, found.maxTimestamp)
    for (const other of [byTime, batch[row], columns.location(row)]) {
      assert.equal(JSON.stringify(other), JSON.stringify(found))
    }
    await store.getOffsets(topicPartition)
    await store.getTermForOffset(topicPartition, offset)
  }
  await assert.rejects(store.findByOffset(queries[0].topicPartition, LARGE), {
    code: 'OUT_OF_RANGE',
  })
}

async function otherScans(store: Metastore, queries: readonly LookupQuery[]): Promise<void> {
  const records = store.records(RECORD_KIND)
  for (const { topicPartition, offset: maxOffset } of queries) {
    await store.listExtents(topicPartition, { maxOffset, limit: 3, reverse: true })
    for await (const _ of store.extents(topicPartition, { includeObject: true, limit: 3 })) break
    for await (const { key } of records.scan(topicPartition, { reverse: true, limit: 3 })) {
      assert.ok(await records.get(topicPartition, key))
    }
    for await (const _ of records.scan(topicPartition, { lt: 'z' })) break
  }
}

/** A topic's whole life, with huge extents. */
export async function otherCommits(store: Metastore): Promise<void> {
  const topicPartition = { topicId: randomUUID(), partition: 0 }
  for (const [i, objectId] of (await store.preregisterObjects(topicPartition, 4)).entries()) {
    const baseOffset = i * LARGE
    const range = { baseOffset, lastOffset: baseOffset + LARGE - 1, maxTimestamp: Date.now() }
    const extents = [{ ...range, position: 0, sizeBytes: 1000, topicPartition }]
    const terms = [{ topicPartition, terms: [{ term: i + 1, startOffset: baseOffset }] }]
    await store.addObjects(
      { objects: [{ extents, objectId, sizeBytes: LARGE + 64, footerPosition: LARGE }], terms },
      { requestId: randomUUID(), overload: 'wait' },
    )
    assert.equal((await store.findByOffset(topicPartition, baseOffset + 1)).objectId, objectId)
  }
  assert.equal((await store.listExtents(topicPartition)).extents.length, 4)
  const records = store.records(RECORD_KIND)
  await records.put(topicPartition, 'a text as the key', Buffer.from('value'))
  await records.delete(topicPartition, 'a text as the key')
  await store.setStartOffset(topicPartition, LARGE)
  await store.removeTopics([topicPartition.topicId])
}
