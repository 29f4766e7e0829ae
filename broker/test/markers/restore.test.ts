/**
 * Goal: a restore commits an open transaction only if it is the one whose commit was decided.
 * Method: partitions with open transactions, and lists of prepared commits that do or do not mean
 * them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { endOpenTransactions } from '../../src/restore/markers.ts'
import { newBatch } from '../batches.ts'
import { openStorage, TOPIC_ID } from '../log/storage.ts'

for (const isWhole of [true, false]) {
  test(`open transactions end in a shard that ${isWhole ? 'is whole' : 'lacks records'}`, async () => {
    await using storage = await openStorage()
    const before = storage.newLogs()
    const log = await before.open(TOPIC_ID, 0)
    const [meant, later, unlisted, undecided] = [1, 2, 3, 4]
    await log.appendMarker({ producerId: later, producerEpoch: 0, number: 5, isCommit: true })
    for (const producerId of [meant, later, unlisted, undecided]) {
      const own = { producerId, producerEpoch: 0, baseSequence: 0, isTransactional: true }
      const coordinator = { admit: async () => 6 }
      await log.append(newBatch(own), { claim: { transactionalId: 'id', version: 9, coordinator } })
    }
    await before.close()

    const commits = [meant, later, unlisted].map(producerId => ({
      ...{ producerId, producerEpoch: 0, number: 5, isCommit: true },
      partitions: [{ topicId: TOPIC_ID, partition: producerId === unlisted ? 1 : 0 }],
    }))
    const topics = new Map([[TOPIC_ID, { name: 'topic', partitions: 2 }]])
    const report = { transactions: { committed: 0, aborted: 0 } }
    for (let attempt = 0; attempt < 2; attempt++) {
      await endOpenTransactions({ store: storage.store, topics, report }, commits, [isWhole])
    }
    const aborted = [...(isWhole ? [] : [meant]), later, unlisted, undecided]
    assert.deepEqual(report.transactions, { committed: Number(isWhole), aborted: aborted.length })
    const { stable, end, aborts } = await storage.newLogs().open(TOPIC_ID, 0)
    assert.deepEqual([stable, end], [9, 9])
    const found = (await aborts.from(0, stable)).aborts.map(({ producerId }) => producerId)
    assert.deepEqual(found, aborted)
  })
}
