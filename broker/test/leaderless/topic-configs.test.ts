/** Goal: produce() keeps a topic's own size limit and its type of timestamps. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { clock } from 'waymark/internal'
import { RecordBatch } from '../../src/protocol/record-batch.ts'
import { atSequence, newTopic, openKit, outcomeOf, readAll, sized } from './log-kit.ts'

test("a topic's size limit replaces that of the log", async () => {
  await using kit = await openKit()
  await using log = kit.newLog({ batchBytesMax: 1000 })
  const [tp] = newTopic()
  const [small, large] = [sized('a', 100), sized('b', 5000)]
  const within = (batch: Buffer, batchBytesMax?: number) =>
    outcomeOf(log.produce(tp, batch, { batchBytesMax }))
  assert.equal(await within(small, small.length - 1), 'MESSAGE_TOO_LARGE')
  assert.equal(await within(small, small.length), 0)
  assert.equal(await within(large), 'MESSAGE_TOO_LARGE')
  assert.equal(await within(large, 2 ** 31 - 1), 1)
  for (const options of [{ batchBytesMax: -1 }, { logAppendTime: 'yes' }, { maxBytes: 1 }]) {
    const message = new RegExp(Object.keys(options)[0])
    await assert.rejects(log.produce(tp, small, options as never), {
      code: 'INVALID_REQUEST',
      message,
    })
  }
  assert.equal(await readAll(log, tp), '0:a 1:b')
})

for (const codec of [
  [0, (bytes: Buffer) => bytes],
  [1, gzipSync],
] as const) {
  test(`with LogAppendTime and codec ${codec[0]}, a retry gets the first copy's time`, async t => {
    await using kit = await openKit()
    await using log = kit.newLog()
    const [tp] = newTopic()
    const first = Date.now()
    let now = first
    t.mock.method(clock, 'wallMs', () => now)
    const send = (sequence: number) =>
      log.produce(tp, atSequence(sequence, 'a', { timestamps: [5], codec }), {
        logAppendTime: true,
      })
    const expected = { errorCode: 0, baseOffset: 0, startOffset: 0, logAppendTimeMs: first }
    assert.deepEqual(await send(0), expected)
    now += 60_000
    assert.deepEqual(await send(0), expected)
    for (let i = 1; i < 8; i++) assert.equal((await send(i)).logAppendTimeMs, now)
    assert.deepEqual(await send(0), expected)
    const [{ records, nextOffset }] = await log.fetch([{ topicPartition: tp, offset: 0 }])
    assert.deepEqual([new RecordBatch(records).isLogAppendTime, nextOffset], [true, 8])
    assert.deepEqual(await log.listOffset(tp, now), { errorCode: 0, offset: 1, timestamp: now })
  })
}
