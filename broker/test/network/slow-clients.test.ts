/**
 * Goal: slow clients hold up nobody for long, and get through while nobody waits for their memory.
 * Method: raw frames. A test that must not rely on closing slow clients has a patience of an hour.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../../test/support/until.ts'
import { Pace, type Round } from '../../src/network/pace.ts'
import { ExpressLane } from '../../src/network/request-budget.ts'
import { RequestRoom } from '../../src/network/request-room.ts'
import { frameOf, type Peer, withSizes } from './peer.ts'
import {
  echo,
  FETCH,
  headOf,
  LARGE,
  METADATA,
  MIB,
  memoryOf,
  open,
  PRODUCE,
  type Server,
} from './server.ts'

const TIMEOUT = { timeout: 30_000 }
const KIB = 1024
const LIMITS = { frameBytesMax: 100 * MIB, connectionsMax: 1000, requestBytes: 4 * MIB }
const PATIENT = { ...LIMITS, stalledMs: 12 * 3_600_000 }

/** Clients that begin a request each, and then send a byte every few milliseconds. */
async function tricklers(server: Server, beginnings: readonly Buffer[]): Promise<Disposable> {
  const peers: Peer[] = []
  for (const bytes of beginnings) {
    peers.push(await server.connect())
    peers.at(-1)?.socket.write(bytes)
  }
  const timer = setInterval(() => {
    for (const { socket } of peers) socket.write('x')
  }, 10)
  return {
    [Symbol.dispose]() {
      clearInterval(timer)
      for (const { socket } of peers) socket.destroy()
    },
  }
}

function beginningOf(api: number, sizeBytes: number, sentBytes = 2): Buffer {
  const bytes = Buffer.alloc(4 + sentBytes)
  bytes.writeInt32BE(sizeBytes)
  bytes.writeInt16BE(api, 4)
  return bytes
}

async function expectServed(server: Server, api: number, sizes: readonly number[]): Promise<void> {
  using peer = await server.connect()
  for (const size of sizes) {
    peer.send(frameOf(api, size, size))
    assert.deepEqual(headOf(await peer.read()), [api, size])
  }
}

for (const [name, api] of Object.entries({ produce: PRODUCE, requests: METADATA })) {
  test(`${name}: bytes that are only announced hold up nobody`, TIMEOUT, async () => {
    await using server = await open(echo, PATIENT)
    const sizes = [70 * MIB, 2 * MIB, 500 * KIB, 60 * KIB].flatMap(size => Array(20).fill(size))
    using _ = await tricklers(
      server,
      sizes.map(size => beginningOf(api, size)),
    )
    await expectServed(server, api, [2000, 50 * KIB, MIB, 9 * MIB])
    assert.equal(server.listener.connections >= sizes.length, true)
  })

  test(
    `${name}: large requests that are nearly whole hold up no smaller one`,
    TIMEOUT,
    async () => {
      await using server = await open(echo, PATIENT)
      using _ = await tricklers(server, Array(3).fill(beginningOf(api, 8 * MIB, 7 * MIB)))
      await until(() => server.memory[name as 'produce'].heldBytes >= 8 * MIB)
      await expectServed(server, api, [2000, 50 * KIB, MIB])
    },
  )

  test(`${name}: senders that trickle are closed when others wait`, TIMEOUT, async () => {
    await using server = await open(echo, { ...LIMITS, stalledMs: 2400 })
    using _ = await tricklers(server, Array(12).fill(beginningOf(api, MIB, 600 * KIB)))
    await until(() => server.memory[name as 'produce'].heldBytes >= 2 * MIB)
    await expectServed(server, api, [MIB])
  })
}

test('many requests that arrive in parts all finish, within the memory', TIMEOUT, async t => {
  let [heldBytesMax, expressBytes, expressBytesMax] = [0, 0, 0]
  for (const [name, sign] of [
    ['take', 1],
    ['give', -1],
  ] as const) {
    const original = ExpressLane.prototype[name]
    t.mock.method(ExpressLane.prototype, name, function (this: ExpressLane, bytes: number) {
      expressBytes += sign * bytes
      expressBytesMax = Math.max(expressBytesMax, expressBytes)
      original.call(this, bytes)
    })
  }
  await using server = await open(
    frame => {
      heldBytesMax = Math.max(heldBytesMax, server.requestMemory.heldBytes)
      assert.ok(frame.subarray(8).equals(Buffer.alloc(frame.length - 8, frame[7])))
      return echo(frame)
    },
    { ...PATIENT, requestBytes: MIB },
  )
  const sending = Array.from({ length: 30 }, async (_, i) => {
    using peer = await server.connect()
    const size = [40 * KIB, 700 * KIB, 3 * MIB][i % 3]
    const bytes = withSizes(Buffer.alloc(size, i).fill(0, 0, 7))
    for (let at = 0, step = 100; at < bytes.length; at += step, step *= 2) {
      peer.socket.write(bytes.subarray(at, at + step))
      await new Promise(resolve => setTimeout(resolve, 1))
    }
    assert.deepEqual(headOf(await peer.read()), [PRODUCE, i])
  })
  await Promise.all(sending)
  // The budget, one request of each lane, and the express lanes, whose requests stay when whole.
  assert.ok(heldBytesMax <= MIB + 3 * MIB + 740 * KIB + expressBytesMax, `${heldBytesMax} bytes`)
  // Each of the four express lanes may be overdrawn by one request too.
  assert.ok(expressBytesMax <= 336 * KIB + 2 * 740 * KIB, `${expressBytesMax} bytes`)
  assert.equal(server.requestMemory.heldBytes, 0)
})

test('a sender below the least rate gets through while nobody waits', TIMEOUT, async () => {
  await using server = await open(echo, { ...LIMITS, stalledMs: 600 })
  using slow = await server.connect()
  const bytes = withSizes(frameOf(PRODUCE, 1, MIB))
  slow.socket.write(bytes.subarray(0, -60))
  for (let left = 60; left > 0; left--) {
    await expectServed(server, PRODUCE, [2000])
    await new Promise(resolve => setTimeout(resolve, 3))
    slow.socket.write(bytes.subarray(-left).subarray(0, 1))
  }
  assert.deepEqual(headOf(await slow.read()), [PRODUCE, 1])
})

for (const [name, api] of Object.entries({ answers: FETCH, descriptions: METADATA })) {
  test(`${name}: a reader that trickles is closed when others wait`, TIMEOUT, async () => {
    const serve = async (frame: Buffer): Promise<readonly Uint8Array[]> =>
      headOf(frame)[1] === 0 ? Array(128).fill(LARGE) : echo(frame)
    await using server = await open(serve, { ...LIMITS, stalledMs: 6000 })
    using slow = await server.connect()
    // Its bytes in the other direction do not count.
    slow.socket.write(Buffer.concat([withSizes(frameOf(api, 0)), beginningOf(PRODUCE, MIB)]))
    const timer = setInterval(() => {
      slow.socket.read()
      slow.socket.write('x')
    }, 2)
    using _ = { [Symbol.dispose]: () => clearInterval(timer) }
    await until(() => server.memory[name as 'answers'].isFull)
    await expectServed(server, api, [8])
  })
}

test('the least rate is a part of what a client holds, and a burst buys little', () => {
  const times = { idleMs: 600_000, stalledMs: 60_000, elapsedMs: 1000, transferMs: 30_000 }
  const round: Round = { ...times, leewayMs: 5000, patienceMs: 5000 }
  const secondsUntilBehind = (movedIn: (second: number) => number): number => {
    const pace = new Pace()
    for (let second = 0; second < 100; second++) {
      pace.note(round, 3000, movedIn(second))
      if (pace.isBehind(round)) return second
    }
    return Number.POSITIVE_INFINITY
  }
  const clients: ((second: number) => number)[] = [
    () => 0,
    second => second,
    second => 50 * second,
    second => (second === 0 ? 0 : 2999),
    second => 100 * second,
    second => 400 * Math.floor(second / 4),
  ]
  assert.deepEqual(clients.map(secondsUntilBehind), [5, 6, 10, 11, Infinity, Infinity])
})

test('it takes many consumers to hold the room for answers', () => {
  const memory = memoryOf(MIB, 128 * MIB)
  const rooms: RequestRoom[] = []
  const fill = (): number => {
    while (!memory.answers.isFull) {
      const room = new RequestRoom(memory, FETCH, 8)
      room.keepAnswer(room.recordBytesMax)
      rooms.push(room)
    }
    return rooms.length
  }
  assert.equal(fill(), 34)
  assert.equal(rooms[0].isInTheWay, false)
  memory.answers.whenFree(() => {})
  assert.equal(rooms[0].isInTheWay, true)
  for (const room of rooms.splice(0)) room.onRead()
  assert.equal(fill(), 128)
})
