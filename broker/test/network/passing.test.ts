/**
 * Goal: small and fast clients pass the queues of greedy and slow ones, in each share of memory.
 * Method: readers without sockets, which the test feeds, and looks at their pace by hand.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { clock } from 'waymark/internal'
import { until } from '../../../test/support/until.ts'
import type { ClientMemory } from '../../src/network/client-memory.ts'
import { ClientShare } from '../../src/network/client-share.ts'
import type { Round } from '../../src/network/pace.ts'
import { RequestReader } from '../../src/network/request-reader.ts'
import { RequestRoom } from '../../src/network/request-room.ts'
import { frameOf, withSizes } from './peer.ts'
import { FETCH, MIB, memoryOf, PRODUCE } from './server.ts'

const ROUND: Round = {
  ...{ idleMs: 600_000, stalledMs: 60_000, elapsedMs: 250, transferMs: 30_000 },
  ...{ leewayMs: 5000, patienceMs: 5000 },
}

const requestOf = (sizeBytes: number): Buffer => withSizes(frameOf(PRODUCE, 1, sizeBytes))

class Sender {
  readonly share = new ClientShare()
  /** The requests that have come whole. */
  readonly rooms: RequestRoom[] = []
  readonly reader: RequestReader
  /** The bytes in its socket. */
  readonly #sent: Buffer[] = []

  constructor(memory: ClientMemory) {
    const taker = {
      share: this.share,
      mayBegin: () => true,
      serve: (_: Buffer, room: RequestRoom) => void this.rooms.push(room),
      goOn: () => this.send(),
    }
    this.reader = new RequestReader({ memory, frameBytesMax: 100 * MIB }, taker)
  }

  send(...chunks: Buffer[]): void {
    const { reader } = this
    this.#sent.push(...chunks)
    for (reader.read(); this.#sent.length > 0 && !reader.isWaiting; reader.read()) {
      const room = reader.nextRoom()
      const count = this.#sent[0].copy(room)
      this.#sent[0] = this.#sent[0].subarray(count)
      if (this.#sent[0].length === 0) this.#sent.shift()
      reader.add(count, room)
    }
  }

  look(): void {
    this.share.sending.note(ROUND, this.reader.owingBytes, this.reader.receivedBytes)
  }

  async served(request: Buffer): Promise<void> {
    this.send(request)
    await settle()
    assert.equal(this.rooms.length, 1)
    this.rooms.pop()?.onAnswered(0)
  }
}

/** Lanes wake their readers in a later turn. */
async function settle(): Promise<void> {
  for (let i = 0; i < 5; i++) await nextTurn()
}

for (const [shareMib, sizeBytes] of [
  [8, 900_000],
  [32, 900_000],
  [8, 60_000],
]) {
  test(`${shareMib} MiB: fast senders pass 200 slow ones of ${sizeBytes} bytes`, async context => {
    let nowMs = 0
    context.mock.method(clock, 'monotonicMs', () => nowMs)
    const memory = memoryOf(shareMib * MIB, MIB)
    const request = requestOf(sizeBytes)
    const known = new Sender(memory)
    await known.served(request)
    const slow = Array.from({ length: 200 }, () => new Sender(memory))
    const step = Math.floor(sizeBytes / 30)
    for (let at = 0; at < 15 * step; at += step) {
      for (const sender of slow) sender.send(request.subarray(at, at + step))
      await settle()
      // Some wait for room before a look has found them slow.
      for (const sender of at === 0 ? slow : [...slow, ...slow]) sender.look()
      nowMs += 2 * ROUND.elapsedMs
    }
    assert.ok(slow.some(({ reader }) => reader.isWaiting))
    for (let i = 0; i < 3; i++) await known.served(request)
    await new Sender(memory).served(request)
    assert.ok(memory.produce.usedBytes <= 1.5 * shareMib * MIB)

    for (const sender of slow) sender.send(request.subarray(15 * step))
    let count = 0
    await until('all slow senders are served', () => {
      for (const room of slow.flatMap(({ rooms }) => rooms.splice(0))) {
        room.onAnswered(0)
        count++
      }
      return count === slow.length
    })
    assert.deepEqual([memory.produce.usedBytes, memory.produce.overdrawnBytes], [0, 0])
  })
}

for (const connections of [1, 60]) {
  test(`a small request passes ${connections} connections that fill the share`, async context => {
    context.mock.method(clock, 'monotonicMs', () => 0)
    const memory = memoryOf(8 * MIB, MIB)
    const greedy = Array.from({ length: connections }, () => new Sender(memory))
    for (const sender of greedy) sender.send(...Array(100).fill(requestOf(100_000)))
    await until('the share is full', () => memory.produce.isFull)
    await settle()
    await new Sender(memory).served(requestOf(3000))
    assert.ok(memory.produce.usedBytes <= 9 * MIB + 100_000)
    for (const { reader } of greedy) reader.close()
    for (const room of greedy.flatMap(({ rooms }) => rooms)) room.onAnswered(0)
    assert.equal(memory.produce.usedBytes, 0)
  })
}

test('a fast consumer passes slow ones, which get the room that they free', async () => {
  const memory = memoryOf(MIB, 16 * MIB)
  const fetchOf = (share = new ClientShare()) => new RequestRoom(memory, FETCH, 8, share)
  const [fast, slow] = [new ClientShare(), new ClientShare()]
  for (let i = 0; i < 8; i++) fetchOf(fast).onRead()
  for (let i = 0; i < 2; i++) slow.reading.note(ROUND, MIB, 10_000 * i)
  // New consumers take the share, and half of the spare room.
  const unread: RequestRoom[] = []
  for (let room = fetchOf(); !room.mustWait; room = fetchOf()) {
    room.keepAnswer(room.recordBytesMax)
    unread.push(room)
  }
  assert.equal(memory.answers.usedBytes, 18 * MIB)
  const [first, second, third, late] = [fast, fast, fast, slow].map(share => fetchOf(share))
  for (const room of [first, second]) {
    assert.equal(room.mustWait, false)
    room.keepAnswer(room.recordBytesMax)
  }
  assert.equal(third.mustWait, true)
  const woken: RequestRoom[] = []
  for (const room of [late, third]) void room.freed().then(() => woken.push(room))
  first.onRead()
  await nextTurn()
  assert.ok(woken.length === 1 && woken[0] === third)
  unread[1].onRead()
  await nextTurn()
  assert.deepEqual([woken.length, late.mustWait], [2, false])
})

test('a request that waits for memory again keeps its place, and its time', async context => {
  let nowMs = 5
  context.mock.method(clock, 'monotonicMs', () => nowMs)
  await settle()
  const memory = memoryOf(8 * MIB, MIB)
  const [first, second] = [new Sender(memory), new Sender(memory)]
  const request = requestOf(1_500_000)
  memory.produce.take(8 * MIB)
  for (const sender of [first, second]) sender.send(request)
  const readBytes = second.reader.receivedBytes
  await settle()
  nowMs += 1000
  // Each step of the first one's growth fills the budget again.
  while (first.rooms.length === 0) {
    assert.equal(second.reader.receivedBytes, readBytes)
    memory.produce.give(Math.max(1, memory.produce.heldBytes - 8 * MIB + 1))
    await settle()
  }
  assert.equal(first.rooms[0].waitedAt, 5)

  second.reader.close()
  memory.produce.give(4 * MIB)
  first.send(requestOf(100))
  await settle()
  assert.equal(first.rooms[1].waitedAt, undefined)
})
