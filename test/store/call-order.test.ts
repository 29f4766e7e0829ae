/**
 * Goal: calls to one shard take effect in their order, awaited or not, wherever they are made.
 * Method: the same cases for each of callers.ts. log-reads.test.ts does so with random histories.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { ExtentColumns, type ReadOptions, type TopicPartition } from '../../src/index.ts'
import { type Caller, openCallers, SETUPS } from './callers.ts'
import { outcomeOf, text } from './threads/actor.ts'

type Store = Caller['store']
type Case = (store: Store, tp: TopicPartition, o: ReadOptions | undefined) => Promise<void>

const OPTIONS = [undefined, { timeoutMs: 60_000 }, { consistency: 'leader' } as const]

function append(store: Store, topicPartition: TopicPartition, objectId: string, offset: number) {
  const range = { baseOffset: offset, lastOffset: offset, maxTimestamp: 1 }
  const extents = [{ topicPartition, ...range, position: 0, sizeBytes: 1 }]
  return store.addObjects({
    objects: [{ objectId, footerPosition: 1, sizeBytes: 2, extents }],
    terms: [{ topicPartition, terms: [{ term: 1, startOffset: offset }] }],
  })
}

const CASES: Record<string, Case> = {
  async 'a get and then a delete take the row'(store, tp, o) {
    const jobs = store.records('jobs')
    await jobs.put(tp, 'next', Buffer.from('tea'))
    const [job, many] = await Promise.all([
      jobs.get(tp, 'next', o),
      jobs.getMany(tp, ['next'], o),
      jobs.delete(tp, 'next'),
    ])
    assert.deepEqual([job, ...many].map(text), ['tea', 'tea'])
  },
  async 'each read between appends sees exactly those before it'(store, tp, o) {
    const calls = (await store.preregisterObjects(tp, 8)).map(async (id, i) => {
      const [before, , after] = await Promise.all([
        outcomeOf(store.findByOffset(tp, i, o)),
        append(store, tp, id, i),
        store.getOffsets(tp, o),
      ])
      assert.equal(before, i === 0 ? 'MISSING_PARTITION' : 'OUT_OF_RANGE')
      assert.equal(after.nextOffset, i + 1)
    })
    await Promise.all(calls)
  },
  async 'lookups find what a later truncation or removal drops'(store, tp, o) {
    const ids = await store.preregisterObjects(tp, 2)
    await Promise.all(ids.map((id, i) => append(store, tp, id, i)))
    const drops = [() => store.setStartOffset(tp, 1), () => store.removeTopics([tp.topicId])]
    for (const [offset, drop] of drops.entries()) {
      const columns = new ExtentColumns(1)
      const [one, [ofBatch], partitions] = await Promise.all([
        store.findByOffset(tp, offset, o),
        store.findByOffsets([{ topicPartition: tp, offset }], o),
        store.listPartitions(tp.topicId, o),
        store.findByOffsetsInto([tp], [offset], columns, o),
        drop(),
      ])
      assert.deepEqual([one.objectId, ofBatch, partitions], [ids[offset], one, [0]])
      assert.equal(columns.baseOffsets[0], offset)
    }
  },
}

for (const setup of SETUPS) {
  test(`calls keep their order on ${setup}`, async t => {
    await using callers = await openCallers(setup)
    for (const { name, store } of callers.all) {
      for (const [title, run] of Object.entries(CASES)) {
        await t.test(`${name}: ${title}`, async () => {
          for (const o of OPTIONS) await run(store, { topicId: randomUUID(), partition: 0 }, o)
        })
      }
    }
  })
}
