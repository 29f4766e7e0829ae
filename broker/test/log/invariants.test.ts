/**
 * Goal: a partition notices a commit or a settling that is out of order, says so, and goes on with
 * a new state that has lost no acknowledged batch.
 * Method: the offsets of a state are falsified while a batch is under way.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Logs } from '../../src/log/logs.ts'
import type { PartitionLog } from '../../src/log/partition-log.ts'
import { FastTopics } from '../../src/node/fast-topics.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { newBatch } from '../batches.ts'
import { until } from '../support/kit.ts'
import { newContext } from '../topics/context.ts'
import { NO_LOGGER, openStorage, TOPIC_ID } from './storage.ts'

const storage = await openStorage()
after(() => storage[Symbol.asyncDispose]())
const context = await newContext(storage)
let partitions = 0

interface Scene {
  readonly logs: Logs
  readonly log: PartitionLog
  readonly fast: FastTopics
  /** The messages of the errors that were logged. */
  readonly errors: string[]
}

/** A partition of its own, with one settled batch. */
async function newScene(isLogAcknowledged: boolean): Promise<Scene> {
  const errors: string[] = []
  const error = (fields: object): void => void errors.push((fields as { err: Error }).err.message)
  const fast = new FastTopics(context, 2 ** 20)
  fast.unsettled.pause = async () => {}
  const logs = storage.newLogs({ fast, logger: { ...NO_LOGGER, error } })
  const log = await logs.open(TOPIC_ID, partitions++)
  await log.append(newBatch(), { isLogAcknowledged })
  await log.whenSettled(1)
  return { logs, log, fast, errors }
}

/** Each falsifies a state whose offset 1 is assigned. */
const BREACHES = [
  { name: 'a commit that repeats an offset', offsets: { committed: 2 }, error: 'commit' },
  { name: 'a commit that leaves a gap', offsets: { committed: 0 }, error: 'commit' },
  { name: 'a commit beyond the end', offsets: { end: 1 }, error: 'commit' },
  { name: 'a settling that leaves a gap', offsets: { settled: 0 }, error: 'settle' },
]

for (const isLogAcknowledged of [false, true]) {
  for (const { name, offsets, error } of BREACHES) {
    test(`${name} drops a state of the ${isLogAcknowledged ? 'log' : 'bucket'}`, async () => {
      const { logs, log, fast, errors } = await newScene(isLogAcknowledged)
      const appending = log.append(newBatch(), { isLogAcknowledged }).catch(({ code }) => -code)
      Object.assign(log, offsets)
      // The rows or the extent have the batch, so no answer may say that it was not written.
      assert.equal(await appending, isLogAcknowledged ? 1 : -ERROR.REQUEST_TIMED_OUT)
      await until('the state is dropped', () => log.dropped !== undefined)
      assert.match(errors[0], new RegExp(`^cannot ${error} \\[1, 2\\)`))
      assert.equal(log.tail.baseOffset, undefined)
      assert.equal(fast.unsettled.sizeBytes, 0)

      const next = await logs.open(TOPIC_ID, log.handle.partition)
      assert.equal(await next.append(newBatch(), { isLogAcknowledged }), 2)
      await next.whenSettled(3)
    })
  }
}

test('no batch is settled before it is committed', async () => {
  const { log } = await newScene(true)
  const batch = newBatch()
  batch.assign(1, log.term)
  log.onAssigned(batch)
  assert.throws(() => log.onSettled([batch]), /cannot settle \[1, 2\): \[1, 1\) is due/)
  assert.equal(log.settled, 1)
})

test('batches keep their order while the acknowledger changes to and fro', async () => {
  const { log, errors } = await newScene(false)
  const kinds = [false, true, true, false, false, true, false]
  const appends = kinds.map(isLogAcknowledged => log.append(newBatch(), { isLogAcknowledged }))
  assert.deepEqual(await Promise.all(appends), [1, 2, 3, 4, 5, 6, 7])
  assert.deepEqual([log.settled, log.committed, errors], [8, 8, []])
})

test('a dropped state refuses the batches that are in no write, and frees their room', async () => {
  const { logs, log, fast } = await newScene(true)
  const appending = log.append(newBatch(), { isLogAcknowledged: true })
  logs.remove(TOPIC_ID)
  assert.equal(fast.unsettled.sizeBytes, 0)
  await assert.rejects(appending, { code: ERROR.UNKNOWN_TOPIC_OR_PARTITION })
  assert.equal((await logs.open(TOPIC_ID, log.handle.partition)).end, 1)
})
