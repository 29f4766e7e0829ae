/**
 * Goal: what a producer is told is true. A batch is either committed at the offset of the answer,
 * or refused, definitely only if it is in no object; and a partition goes on after every kind of failure.
 * Method: logs over a metastore in memory, whose bucket fails and whose calls are replaced.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LeaderChange, type Metastore, MetastoreError } from 'waymark'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import type { Logs } from '../../src/log/logs.ts'
import { decodeFooter } from '../../src/log/upload/object-format.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { newBatch } from '../batches.ts'
import { openStorage, TOPIC_ID } from './storage.ts'

/** Each batch gets an object of its own. */
const LONE = { objectBytesMax: 1 }
/** The answer for a batch in a sealed object, which a restore may adopt. */
const UNKNOWN = { code: ERROR.REQUEST_TIMED_OUT }

async function append(logs: Logs, partition: number, batch = newBatch()): Promise<number> {
  const log = await logs.open(TOPIC_ID, partition)
  return await log.append(batch)
}

/** The offset of a batch, or the code of its refusal. */
async function outcomeOf(appending: Promise<number>): Promise<number | { code: number }> {
  return await appending.catch(({ code }) => ({ code }))
}

class Gate {
  open: () => void = () => {}
  readonly passed: Promise<void> = new Promise(resolve => {
    this.open = resolve
  })
}

test('batches get consecutive offsets, and the objects describe themselves', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const batches = [1, 3, 2].map(count =>
    newBatch({ timestamps: Array.from({ length: count }, (_, i) => 1000 * count + i) }),
  )
  const offsets = await Promise.all([
    ...batches.map(batch => append(logs, 0, batch)),
    append(logs, 7),
  ])
  assert.deepEqual(offsets, [0, 1, 4, 0])
  const log = await logs.open(TOPIC_ID, 0)
  assert.deepEqual([log.start, log.committed, log.end], [0, 6, 6])

  const extent = await log.handle.findByOffset(0)
  const object = Buffer.from(await storage.store.objects.get(extent.objectId))
  const [first, second] = decodeFooter(object)
  const { topicPartition, baseOffset, lastOffset, maxTimestamp, position, sizeBytes } = first
  assert.deepEqual(topicPartition, { topicId: TOPIC_ID, partition: 0 })
  assert.deepEqual([baseOffset, lastOffset, maxTimestamp, position], [0, 5, 3002, 0])
  assert.equal(second.position, sizeBytes)
  assert.deepEqual(object.subarray(0, sizeBytes), Buffer.concat(batches.map(({ bytes }) => bytes)))
  assert.equal(object.readInt32BE(12), log.term, 'the leader epoch of the first batch')
})

test('an object is not larger than it may be, whatever has waited', async () => {
  await using storage = await openStorage()
  const batch = { value: Buffer.alloc(1000) }
  const { length } = newBatch(batch).bytes
  const logs = storage.newLogs({ objectBytesMax: 3 * length })
  await Promise.all(Array.from({ length: 100 }, () => append(logs, 0, newBatch(batch))))
  const { extents } = await (await logs.open(TOPIC_ID, 0)).handle.listExtents()
  assert.equal(extents.length, 34)
  assert.ok(extents.every(({ sizeBytes }) => sizeBytes <= 3 * length))
})

test('after a failed upload all partitions of the shard begin anew', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs(LONE)
  await append(logs, 0)
  await logs.open(TOPIC_ID, 1)
  storage.bucket.fail({ ...RECORD_PUTS, times: 1 })
  const outcomes = await Promise.all(
    [append(logs, 0), append(logs, 0), append(logs, 1)].map(outcomeOf),
  )
  assert.deepEqual(outcomes, [UNKNOWN, UNKNOWN, UNKNOWN])
  const again = [append(logs, 0), append(logs, 0), append(logs, 1)]
  assert.deepEqual(await Promise.all(again), [1, 2, 0])
})

test('an upload that hangs is sent a second time', async () => {
  await using storage = await openStorage(1, { repeatSlowRequests: true })
  const { bucket } = storage
  bucket.hold({ ...RECORD_PUTS, times: 1, ignoresAbort: true })
  assert.equal(await append(storage.newLogs(), 0), 0)
  assert.equal(bucket.count(RECORD_PUTS), 2)
})

test('a timestamp that is no safe integer is committed too', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  assert.equal(await append(logs, 0, newBatch({ timestamps: [1_700_000_000_000_000_000] })), 0)
  const extent = await (await logs.open(TOPIC_ID, 0)).handle.findByOffset(0)
  assert.equal(extent.maxTimestamp, Number.MAX_SAFE_INTEGER)
})

test('an append that the metastore refuses is not written, and the next one is', async () => {
  await using storage = await openStorage()
  const [one, other] = [storage.newLogs(), storage.newLogs()]
  await append(one, 0)
  await append(other, 0)
  const neighbour = await one.open(TOPIC_ID, 1)
  const outcomes = await Promise.all([append(one, 0), append(one, 1)].map(outcomeOf))
  assert.deepEqual(outcomes, [UNKNOWN, 0])
  assert.ok(!neighbour.isUsable, 'the run has ended')
  assert.equal(await append(one, 0), 2)
})

test('after a failed commit the other partitions of the shard go on', async () => {
  await using storage = await openStorage()
  const { store } = storage
  let isFailing = false
  const addObjects: Metastore['addObjects'] = async (...call) => {
    if (isFailing) throw new MetastoreError('CONFLICT', 'another term')
    return await store.addObjects(...call)
  }
  const logs = storage.newLogs({}, { addObjects })
  await Promise.all([append(logs, 0), append(logs, 1)])
  isFailing = true
  assert.deepEqual(await outcomeOf(append(logs, 0)), UNKNOWN)
  isFailing = false
  assert.deepEqual(await Promise.all([append(logs, 1), append(logs, 0)]), [1, 1])
})

test('a commit whose answer was lost is repeated, and applied once', async () => {
  await using storage = await openStorage()
  const { store } = storage
  let calls = 0
  const addObjects: Metastore['addObjects'] = async (...call) => {
    const result = await store.addObjects(...call)
    if (calls++ === 0) throw new MetastoreError('INDETERMINATE', 'the answer was lost')
    return result
  }
  const logs = storage.newLogs({}, { addObjects })
  assert.equal(await append(logs, 0), 0)
  assert.equal(calls, 2)
  assert.equal(await append(logs, 0), 1)
})

test('a broker that leads no more refuses what it is not committing', async () => {
  await using storage = await openStorage()
  const { store } = storage
  const led = store.leaderOf(0)
  assert.ok(led !== undefined)
  let leader: typeof led | undefined = led
  let tellLeader: (change: LeaderChange) => void = () => {}
  const committing = new Gate()
  const goOn = new Gate()
  const calls: Partial<Metastore> = {
    leaderOf: () => leader,
    on(_, listener) {
      tellLeader = listener
      return store
    },
    async addObjects(...call) {
      committing.open()
      await goOn.passed
      return await store.addObjects(...call)
    },
  }
  const logs = storage.newLogs(LONE, calls)
  const first = append(logs, 0)
  await committing.passed
  const log = await logs.open(TOPIC_ID, 0)
  await logs.open(TOPIC_ID, 1)
  let wakes = 0
  log.watchers.add(() => wakes++)
  const second = outcomeOf(append(logs, 0))
  const elsewhere = outcomeOf(append(logs, 1))
  await new Promise(setImmediate)

  leader = undefined
  tellLeader({ shard: 0, nodeId: undefined, term: led.term })
  const refusal = { code: ERROR.NOT_LEADER_OR_FOLLOWER }
  assert.deepEqual([await second, await elsewhere], [UNKNOWN, UNKNOWN])
  assert.equal(wakes, 1)
  assert.deepEqual(await outcomeOf(append(logs, 0)), refusal)
  goOn.open()
  assert.equal(await first, 0, 'the metastore had the commit already')

  leader = led
  assert.equal(await append(logs, 0), 1)
})

test('close commits what was appended, and nothing is taken after it', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs({ uploadIntervalMs: 60_000 })
  await append(logs, 0)
  const log = await logs.open(TOPIC_ID, 0)
  const waiting = [log.append(newBatch()), log.append(newBatch())]
  await logs.close()
  assert.deepEqual(await Promise.all(waiting), [1, 2])
  const refusal = { code: ERROR.NOT_LEADER_OR_FOLLOWER }
  assert.deepEqual(await outcomeOf(log.append(newBatch())), refusal)
  assert.deepEqual(await outcomeOf(append(logs, 0)), refusal)
})

test('a deleted topic is unknown to its producers', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  await append(logs, 0)
  const log = await logs.open(TOPIC_ID, 0)
  logs.remove(TOPIC_ID)
  await Promise.resolve()
  const refusal = { code: ERROR.UNKNOWN_TOPIC_OR_PARTITION }
  assert.deepEqual(await outcomeOf(log.append(newBatch())), refusal)
})
