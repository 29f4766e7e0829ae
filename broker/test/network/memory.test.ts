/**
 * Goal: clients cannot fill the memory, and those that wait for memory do not hold up others.
 * Method: small frames that are sent with one call arrive together. What was not served with the
 * first of them has to wait.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../../test/support/until.ts'
import { frameOf, withSizes } from './peer.ts'
import { echo, FETCH, headOf, LARGE, METADATA, open, PRODUCE } from './server.ts'

const TIMEOUT = { timeout: 30_000 }

test('producers wait while requests fill the memory, and others do not', TIMEOUT, async () => {
  const done: (() => void)[] = []
  const serve = (frame: Buffer): Promise<readonly Uint8Array[]> => {
    if (headOf(frame)[0] !== PRODUCE) return echo(frame)
    return new Promise(resolve => done.push(() => resolve([withSizes(frame)])))
  }
  await using server = await open(serve, { requestBytes: 500 })
  using first = await server.connect()
  using second = await server.connect()
  first.send(frameOf(PRODUCE, 1, 500), frameOf(PRODUCE, 2))
  await until(() => done.length > 0)
  for (let id = 1; id <= 3; id++) {
    second.send(frameOf(FETCH, id), frameOf(METADATA, id))
    assert.deepEqual(headOf(await second.read()), [FETCH, id])
    assert.deepEqual(headOf(await second.read()), [METADATA, id])
  }
  second.send(frameOf(METADATA, 4), frameOf(PRODUCE, 5))
  assert.deepEqual(headOf(await second.read()), [METADATA, 4])
  assert.equal(done.length, 1)

  done[0]()
  assert.deepEqual(headOf(await first.read()), [PRODUCE, 1])
  await until(() => done.length === 3)
  for (const finish of done) finish()
  assert.deepEqual(headOf(await first.read()), [PRODUCE, 2])
  assert.deepEqual(headOf(await second.read()), [PRODUCE, 5])
  assert.equal(server.requestMemory.heldBytes, 0)
})

test('a client gets the next large answer when it has read the last one', TIMEOUT, async () => {
  let served = 0
  const serve = async (): Promise<readonly Uint8Array[]> => {
    served++
    return [LARGE]
  }
  await using server = await open(serve, { answerBytes: 10 * LARGE.length })
  using peer = await server.connect()
  peer.send(...[METADATA, FETCH, FETCH, METADATA].map((api, id) => frameOf(api, id)))
  const held = (): number => server.answerMemory.heldBytes + server.memory.descriptions.heldBytes
  for (let count = 1; count <= 4; count++) {
    await until(() => served === count && held() > 0)
    assert.equal(held(), LARGE.length)
    await peer.read()
  }
  await until(() => held() === 0)
})

test('fetches wait while unread answers fill the memory', TIMEOUT, async () => {
  await using server = await open(async frame => {
    return headOf(frame)[0] === FETCH ? [LARGE] : echo(frame)
  })
  const held = server.answerMemory
  using slow = await server.connect()
  using other = await server.connect()
  slow.send(frameOf(FETCH, 1))
  await until(() => held.heldBytes === LARGE.length)
  other.send(frameOf(METADATA, 2), frameOf(FETCH, 3))
  assert.deepEqual(headOf(await other.read()), [METADATA, 2])
  assert.equal(held.heldBytes, LARGE.length)
  await slow.read()
  await other.read()

  // A client that has gone holds nothing.
  slow.send(frameOf(FETCH, 4))
  await until(() => held.heldBytes === LARGE.length)
  other.send(frameOf(METADATA, 5), frameOf(FETCH, 6))
  assert.deepEqual(headOf(await other.read()), [METADATA, 5])
  slow.socket.destroy()
  await other.read()
  await until(() => held.heldBytes === 0)
})

test('large requests wait for each other, and small ones do not', TIMEOUT, async () => {
  const done: (() => void)[] = []
  const serve = (frame: Buffer): Promise<readonly Uint8Array[]> =>
    headOf(frame)[0] === FETCH
      ? new Promise(resolve => done.push(() => resolve(echo(frame))))
      : echo(frame)
  await using server = await open(serve, { requestBytes: 2000, frameBytesMax: 3000 })
  using first = await server.connect()
  using second = await server.connect()
  // It is larger than the whole budget.
  first.send(frameOf(FETCH, 1, 3000))
  await until(() => done.length === 1)
  second.send(frameOf(METADATA, 2), frameOf(PRODUCE, 3), frameOf(FETCH, 4, 2000))
  assert.deepEqual(headOf(await second.read()), [METADATA, 2])
  assert.deepEqual(headOf(await second.read()), [PRODUCE, 3])
  assert.deepEqual([done.length, server.memory.requests.heldBytes], [1, 3000])
  done[0]()
  await until(() => done.length === 2)
  done[1]()
  assert.deepEqual(headOf(await second.read()), [FETCH, 4])
  assert.equal(server.memory.requests.heldBytes, 0)
})

test('descriptions wait while unread ones fill their memory', TIMEOUT, async () => {
  await using server = await open(async frame => {
    return headOf(frame)[0] === METADATA ? [LARGE] : echo(frame)
  })
  const held = server.memory.descriptions
  using slow = await server.connect()
  using other = await server.connect()
  slow.send(frameOf(METADATA, 1))
  await until(() => held.heldBytes === LARGE.length)
  other.send(frameOf(FETCH, 2), frameOf(METADATA, 3))
  assert.deepEqual(headOf(await other.read()), [FETCH, 2])
  assert.equal(held.heldBytes, LARGE.length)
  await slow.read()
  await other.read()
  await until(() => held.heldBytes === 0)
})
