/**
 * Goal: maintain() uses its buffers again, but only those that the store has let go of.
 * Method: rounds over uploads of one size, so that each free buffer would fit the next request.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { RECORD_GETS, RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { newTopic, openKit, readAll, sized } from './log-kit.ts'

async function newScene(t: TestContext) {
  const kit = await openKit({ durability: 'os' })
  const [writer, log] = [kit.newLog({ cacheBytesMax: 0 }), kit.newLog()]
  t.after(async () => {
    await Promise.all([writer.close(), log.close()])
    await kit[Symbol.asyncDispose]()
  })
  const { objects } = kit.store
  const [gets, puts] = [t.mock.method(objects, 'get'), t.mock.method(objects, 'put')]
  /** Merges six uploads of a new topic. @returns the buffers that the store was given */
  const merge = async (before = (): void => {}) => {
    const [tp] = newTopic()
    for (const word of 'abcdef') await writer.produce(tp, sized(word, 20_000))
    for (const { mock } of [gets, puts]) mock.resetCalls()
    before()
    const { errors } = await log.maintain([{ topicId: tp.topicId }])
    const filled = gets.mock.calls.map(({ arguments: given }) => given[2]?.into?.buffer)
    const lent = puts.mock.calls.flatMap(({ arguments: given }) => given[1]).map(one => one.buffer)
    assert.equal(await readAll(writer, tp), '0:a 1:b 2:c 3:d 4:e 5:f')
    return { errors, filled, lent }
  }
  return { kit, log, gets, puts, merge }
}

test('the next round has the same buffers', async t => {
  const { merge } = await newScene(t)
  const [first, second] = [await merge(), await merge()]
  assert.deepEqual([second.filled.length, second.lent.length], [6, 1])
  assert.ok(second.filled.every(buffer => buffer !== undefined && first.filled.includes(buffer)))
  assert.equal(second.lent[0], first.lent[0])
})

test('the buffer of a PUT or GET that has failed is not used again', async t => {
  const { merge, gets, puts } = await newScene(t)
  const fail = () => Promise.reject(new Error('lost'))
  const ofPut = await merge(() => puts.mock.mockImplementationOnce(fail, 0))
  const ofGet = await merge(() => gets.mock.mockImplementationOnce(fail, 0))
  assert.deepEqual([ofPut.errors.length, ofGet.errors.length], [1, 1])
  const { errors, filled, lent } = await merge()
  assert.deepEqual([errors, filled.length, lent.length], [[], 6, 1])
  assert.notEqual(lent[0], ofPut.lent[0])
  assert.ok(!filled.includes(ofGet.filled[0]))
})

test('close() does not wait for a request that has a lent buffer', async t => {
  for (const requests of [RECORD_GETS, RECORD_PUTS]) {
    const { kit, log, merge } = await newScene(t)
    let closed: Promise<void> | undefined
    await merge(() => {
      const held = kit.bucket.hold(requests)
      closed = held.reached().then(async () => {
        await log.close()
        held.end()
      })
    })
    await closed
  }
})
