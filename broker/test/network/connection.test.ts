/**
 * Goal: a connection gives its answers in order, and no client can harm another one's connection.
 * Method: raw frames, to a listener whose requests the test answers.
 */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { until } from '../../../test/support/until.ts'
import { Connection } from '../../src/network/connection.ts'
import { NO_LOGIN } from '../../src/network/identity.ts'
import { ProtocolError } from '../../src/protocol/wire.ts'
import { frameOf, withSizes } from './peer.ts'
import { echo, FETCH, headOf, LARGE, METADATA, memoryOf, open, PRODUCE } from './server.ts'

const TIMEOUT = { timeout: 30_000 }
const INVALID = 99

/** The part of a socket that a connection uses. What is pushed arrives in the same pieces. */
class FakeSocket extends Duplex {
  readonly sent: Buffer[] = []

  setNoDelay(): this {
    return this
  }

  setTimeout(): this {
    return this
  }

  override _read(): void {}

  override _write(chunk: Buffer, _: string, done: () => void): void {
    this.sent.push(chunk)
    done()
  }
}

test('requests arrive whole, wherever they are cut', TIMEOUT, async () => {
  const frames = [frameOf(PRODUCE, 1, 11), frameOf(FETCH, 2), frameOf(METADATA, 3, 30)]
  const bytes = withSizes(...frames)
  const answers = withSizes(...frames.map(frame => frame.subarray(0, 8)))
  const memory = memoryOf(100, 100)
  const arrive = async (chunks: readonly Buffer[]): Promise<void> => {
    const served: Buffer[] = []
    const socket = new FakeSocket()
    new Connection(
      socket as unknown as Socket,
      { ...NO_LOGIN, remoteAddress: '::1' },
      {
        ...{ memory, frameBytesMax: 100 },
        serve(frame) {
          served.push(frame)
          return echo(frame)
        },
        onError: error => assert.fail(error as Error),
        onClose() {},
      },
    )
    for (const chunk of chunks) socket.push(chunk)
    await until(() => socket.sent.length === frames.length)
    assert.deepEqual(served, frames)
    assert.deepEqual(Buffer.concat(socket.sent), answers)
    assert.deepEqual(
      [memory.produce, memory.answers, memory.descriptions].map(({ heldBytes }) => heldBytes),
      [0, 0, 0],
    )
  }
  for (let cut = 0; cut < bytes.length; cut++) {
    await arrive([bytes.subarray(0, cut), bytes.subarray(cut)])
  }
  await arrive([...bytes].map(byte => Buffer.from([byte])))
})

test('answers leave in the order of the requests', TIMEOUT, async () => {
  const done: (() => void)[] = []
  await using server = await open(frame => {
    // The second request gets no answer.
    const answer = headOf(frame)[1] === 2 ? undefined : [withSizes(frame)]
    return new Promise(resolve => done.push(() => resolve(answer)))
  })
  using peer = await server.connect()
  const frames = [1, 2, 3, 4].map(id => frameOf(PRODUCE, id))
  peer.send(...frames)
  await until(() => done.length === 4)
  for (const finish of done.reverse()) {
    finish()
    await setImmediate()
  }
  for (const id of [1, 3, 4]) assert.deepEqual(headOf(await peer.read()), [PRODUCE, id])
})

test('a frame that is no request closes its connection only', TIMEOUT, async () => {
  const served: number[] = []
  await using server = await open(frame => {
    const [api, id] = headOf(frame)
    if (api === INVALID) throw new ProtocolError('there is no such API')
    served.push(id)
    return echo(frame)
  })
  using other = await server.connect()
  const frames = [7, 0, -1, 1001, 2 ** 31 - 1].map((size): Buffer => {
    const bytes = Buffer.alloc(4)
    bytes.writeInt32BE(size)
    return bytes
  })
  frames.push(withSizes(frameOf(INVALID, 1)))
  for (const [i, frame] of frames.entries()) {
    using peer = await server.connect()
    // The request behind it came together with it, and must not be served.
    peer.socket.write(Buffer.concat([frame, withSizes(frameOf(PRODUCE, 1000))]))
    await peer.closed()
    other.send(frameOf(PRODUCE, i))
    assert.deepEqual(headOf(await other.read()), [PRODUCE, i])
  }
  assert.deepEqual(
    server.errors.map(error => error instanceof ProtocolError),
    frames.map(() => true),
  )
  assert.deepEqual(served, [...frames.keys()])
  await until(() => server.requestMemory.heldBytes === 0)
})

test('a request that fails closes its connection', TIMEOUT, async () => {
  await using server = await open(frame => Promise.reject(new Error(`no ${headOf(frame)[1]}`)))
  using peer = await server.connect()
  peer.send(frameOf(PRODUCE, 5))
  await peer.closed()
  assert.deepEqual(server.errors, [new Error('no 5')])
  await until(() => server.requestMemory.heldBytes === 0)
})

test('idle connections are closed, and not those that wait for an answer', TIMEOUT, async () => {
  const done: (() => void)[] = []
  const serve = (frame: Buffer): Promise<readonly Uint8Array[]> =>
    new Promise(resolve => done.push(() => resolve([withSizes(frame)])))
  await using server = await open(serve, { idleMs: 50 })
  using waiting = await server.connect()
  waiting.send(frameOf(PRODUCE, 1))
  await until(() => done.length === 1)
  using idle = await server.connect()
  await idle.closed()
  done[0]()
  assert.deepEqual(headOf(await waiting.read()), [PRODUCE, 1])
  await waiting.closed()
})

test('a client that stops midway is closed', TIMEOUT, async () => {
  await using server = await open(async () => [LARGE], { stalledMs: 50 })
  using sending = await server.connect()
  sending.socket.write(withSizes(frameOf(PRODUCE, 1)).subarray(0, 11))
  await sending.closed()
  using reading = await server.connect()
  reading.send(frameOf(FETCH, 1))
  await until(() => server.answerMemory.heldBytes === LARGE.length)
  await until(() => server.answerMemory.heldBytes === 0)
  assert.equal(server.requestMemory.heldBytes, 0)
})

test('there are no more than connectionsMax connections', TIMEOUT, async () => {
  await using server = await open(echo, { connectionsMax: 1 })
  const isServed = async (): Promise<boolean> => {
    using peer = await server.connect()
    peer.send(frameOf(METADATA, 1))
    try {
      return (await peer.read()).length > 0
    } catch {
      return false
    }
  }
  using first = await server.connect()
  first.send(frameOf(METADATA, 1))
  await first.read()
  assert.equal(await isServed(), false)
  first.socket.destroy()
  // The broker learns a little later that the first one has gone.
  let isFree = false
  while (!isFree) isFree = await isServed()
})

test('close() sends what is done, and leaves nothing behind', TIMEOUT, async () => {
  let finish = (): void => {}
  const finished = new Promise<void>(resolve => {
    finish = resolve
  })
  let served = 0
  const server = await open(async frame => {
    served++
    const [api, id] = headOf(frame)
    if (api === FETCH) return [LARGE]
    if (id === 2) return new Promise(() => {})
    await finished
    // Handlers wait for others, which takes some turns.
    for (let i = 0; i < 50; i++) await undefined
    return echo(frame)
  })
  using peer = await server.connect()
  using stalled = await server.connect()
  using midway = await server.connect()
  peer.send(frameOf(PRODUCE, 1), frameOf(PRODUCE, 2))
  stalled.send(frameOf(FETCH, 1))
  midway.socket.write(withSizes(frameOf(PRODUCE, 3)).subarray(0, 11))
  await until(() => served === 3 && server.requestMemory.heldBytes === 24)
  finish()
  const closed = server.listener.close()
  assert.deepEqual(headOf(await peer.read()), [PRODUCE, 1])
  await peer.closed()
  await closed
  await until(() => server.answerMemory.heldBytes === 0)
  // The second request of the first client is never answered.
  assert.equal(server.requestMemory.heldBytes, 8)
  for (const { socket } of [stalled, midway]) socket.destroy()
  await until(() => !process.getActiveResourcesInfo().some(name => name.startsWith('TCP')))
})
