/**
 * Goal: a slow socket is told apart from a dead one, so that a slow network does not count as a
 * dead peer; and the memory of a frame is used again only when the socket has taken it.
 * Method: a stream that takes a write when the test says so.
 */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import test from 'node:test'
import {
  emptyFrame,
  FRAME_HEADER_BYTES,
  FRAME_PING,
  frameOf,
} from '../../../src/codec/net/frame-format.ts'
import { decodeRaftBatch } from '../../../src/codec/raft/raft-batch-reader.ts'
import { Traffic } from '../../../src/main/net/context.ts'
import { Outbox } from '../../../src/main/net/outbox.ts'
import { message } from '../../../src/main/raft/message.ts'

const PING = emptyFrame(FRAME_PING)

/** Takes nothing until takeOne() is called. */
class StuckStream extends Duplex {
  /** The written chunks themselves, no copies. */
  readonly chunks: Uint8Array[] = []
  readonly #waiting: (() => void)[] = []

  override _read(): void {}

  override _write(chunk: Uint8Array, _encoding: string, done: () => void): void {
    this.chunks.push(chunk)
    this.#waiting.push(done)
  }

  takeOne(): void {
    this.#waiting.shift()?.()
  }
}

function outboxOf(stream: Duplex): Outbox {
  // An outbox uses only the methods that every stream has.
  return new Outbox(stream as Socket, 1, new Traffic())
}

const nextTurn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

test('a write that had to wait and was taken is a sign of life', async () => {
  const stream = new StuckStream()
  const outbox = outboxOf(stream)
  for (let i = 0; i < 3; i++) outbox.addFrame(PING)
  await nextTurn()
  assert.equal(outbox.hasMoved(), false, 'nothing had to wait before')
  assert.equal(outbox.hasMoved(), false, 'nothing was taken')
  stream.takeOne()
  await nextTurn()
  assert.equal(outbox.hasMoved(), true)
  assert.equal(outbox.hasMoved(), false, 'nothing more was taken')
  assert.equal(outbox.backlogBytes, 2 * PING.length)
  stream.takeOne()
  stream.takeOne()
  await nextTurn()
  assert.equal(outbox.hasMoved(), true)
  assert.equal(outbox.backlogBytes, 0)
})

test('writes that are taken at once are no sign of life: the system buffers them', async () => {
  const stream = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() })
  const outbox = outboxOf(stream)
  for (let i = 0; i < 3; i++) {
    outbox.addFrame(PING)
    await nextTurn()
    assert.equal(outbox.hasMoved(), false)
  }
})

test('the backlog includes the frames and messages of the present turn', async () => {
  const stream = new StuckStream()
  const outbox = outboxOf(stream)
  outbox.addFrame(PING)
  assert.equal(outbox.backlogBytes, PING.length)
  outbox.addMessage(0, message('timeoutNow', 2, { from: 1, term: 300 }))
  const withMessage = outbox.backlogBytes
  assert.ok(withMessage > PING.length)
  outbox.flush()
  assert.equal(stream.writableLength, withMessage)
  assert.equal(outbox.backlogBytes, withMessage)
  await nextTurn()
  assert.equal(outbox.backlogBytes, withMessage, 'the turn has nothing left to send')
})

test('the memory of a batch is used again, but not before the socket has taken it', async () => {
  const stream = new StuckStream()
  const outbox = outboxOf(stream)
  const send = async (...terms: number[]): Promise<void> => {
    for (const term of terms) outbox.addMessage(0, message('timeoutNow', 2, { from: 1, term }))
    await nextTurn()
  }
  const termsIn = (chunk: Uint8Array): number[] => {
    const { content } = frameOf(chunk, chunk.subarray(FRAME_HEADER_BYTES))
    return decodeRaftBatch(content, 1, 2).map(({ message }) => message.term)
  }
  await send(1, 2)
  await send(3)
  assert.deepEqual(termsIn(stream.chunks[0]), [1, 2])
  stream.takeOne()
  await nextTurn()
  await send(4)
  stream.takeOne()
  await nextTurn()
  assert.deepEqual(stream.chunks.slice(1).map(termsIn), [[3], [4]])
  assert.equal(stream.chunks[2].buffer, stream.chunks[0].buffer)
})
