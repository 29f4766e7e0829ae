/**
 * Goal: highly compressed batches stay valid, and hold up only their own sender.
 * Method: counts the full checks that begin before another client's batch is checked.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { until } from '../../../test/support/until.ts'
import { LongWork } from '../../src/base/long-work.ts'
import type { BatchesToCheck } from '../../src/log/check-task.ts'
import { batchOf, newTopic, openKit, outcomeOf, readAll } from './log-kit.ts'

const MIB = 1024 * 1024
const CROWD = 60
const padded = (word: string, sizeBytes: number): Buffer =>
  batchOf(word, { value: Buffer.alloc(sizeBytes), codec: [1, gzipSync] })

test('a crowd of dense batches lets other batches pass, and makes ready() wait', async t => {
  await using kit = await openKit()
  await using log = kit.newLog()
  // Each full check waits for the test.
  const gates: (() => void)[] = []
  let [attempts, isOpen] = [0, false]
  const { run } = LongWork.prototype
  t.mock.method(
    LongWork.prototype,
    'run',
    async function (this: LongWork, ...args: Parameters<typeof run>) {
      const isFull = (args[2] as BatchesToCheck).requestBytesMax === 100 * MIB
      if (isFull && !isOpen) await new Promise<void>(resolve => gates.push(resolve))
      return await run.apply(this, args).finally(() => attempts++)
    },
  )
  const crowd = newTopic(CROWD)
  const dense = padded('dense', MIB)
  const outcomes = crowd.map(tp => outcomeOf(log.produce(tp, dense)))
  const [[ordinary], [other]] = [newTopic(), newTopic()]
  const otherDense = outcomeOf(log.produce(other, dense))
  const behind = outcomeOf(log.produce(crowd[CROWD - 1], batchOf('plain')))
  await until('each batch has had its first attempt', () => attempts === CROWD + 1)
  let isReady = false
  const readying = log.ready(crowd[CROWD - 2]).then(() => (isReady = true))
  await log.ready(ordinary)
  assert.equal(await outcomeOf(log.produce(ordinary, padded('tea', 10))), 0)
  assert.equal(gates.length, 1)

  for (let i = 0; i < 4; i++) {
    gates[i]()
    await until('the next check begins', () => gates.length === i + 2)
  }
  assert.deepEqual([await otherDense, await behind, isReady], [0, 1, false])
  isOpen = true
  gates[4]()
  await readying
  assert.deepEqual(new Set(await Promise.all(outcomes)), new Set([0]))
  assert.equal(await readAll(log, crowd[CROWD - 1]), '0:dense 1:plain')
})

test('a batch that decompresses to too much is told the limit of the log', async () => {
  await using kit = await openKit()
  await using log = kit.newLog()
  const { errorMessage } = await log.produce(newTopic()[0], padded('a', 101 * MIB))
  assert.match(String(errorMessage), /more than 104857600 bytes.*the log's limit/)
})
