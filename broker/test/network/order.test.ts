/**
 * Goal: the requests of a connection take effect in their order, and none is dropped at its end.
 * Method: raw frames, with and without TLS, to a listener whose requests the test answers.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect as connectPlain, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { connect as connectTls, createServer } from 'node:tls'
import { until } from '../../../test/support/until.ts'
import type { Guard } from '../../src/network/listener.ts'
import { frameOf, withSizes } from './peer.ts'
import { echo, FETCH, headOf, METADATA, open, PRODUCE, type Server } from './server.ts'

const TIMEOUT = { timeout: 30_000 }
const psk = Buffer.alloc(32, 1)

const TLS_GUARD: Guard = {
  async identify(stranger) {
    const server = createServer({ pskCallback: () => psk })
    server.emit('connection', stranger.socket)
    stranger.secure((await once(server, 'secureConnection'))[0])
    return { listener: 'tls', principal: 'User:tls' }
  },
  onFailure: error => assert.fail(error),
}

async function dial(server: Server, kind: string): Promise<Socket> {
  const host = '127.0.0.1'
  if (kind === 'plain') return connectPlain(server.port, host)
  const port = await server.listener.listen({ name: 'tls', host, port: 0, guard: TLS_GUARD })
  const pskCallback = () => ({ psk, identity: 'test' })
  return connectTls({ host, port, pskCallback, checkServerIdentity: () => undefined })
}

test('only Produce begins beside a request, and only beside Produce', TIMEOUT, async () => {
  const working = new Set<number>()
  const beside: number[][] = []
  await using server = await open(async frame => {
    const [api, id] = headOf(frame)
    beside.push([...working])
    working.add(id)
    await new Promise(resolve => setTimeout(resolve, 5))
    working.delete(id)
    // As with acks=0.
    return api === PRODUCE ? undefined : echo(frame)
  })
  using peer = await server.connect()
  const apis = [PRODUCE, PRODUCE, METADATA, FETCH, PRODUCE, PRODUCE, PRODUCE, FETCH]
  peer.send(...apis.map((api, id) => frameOf(api, id)))
  for (const id of [2, 3, 7]) assert.equal(headOf(await peer.read())[1], id)
  assert.deepEqual(beside, [[], [0], [], [], [], [4], [4, 5], []])
})

const OBSTACLES = {
  'a full budget': { apis: Array(50).fill(PRODUCE), requestBytes: 16 },
  'too many requests': { apis: Array(4200).fill(PRODUCE), requestBytes: 1_000_000 },
  'other requests': { apis: [FETCH, METADATA, PRODUCE, METADATA], requestBytes: 1000 },
}

for (const kind of ['plain', 'tls']) {
  for (const [obstacle, { apis, requestBytes }] of Object.entries(OBSTACLES)) {
    test(`${kind}: requests behind ${obstacle} are answered after the end`, TIMEOUT, async () => {
      await using server = await open(
        async frame => {
          await new Promise(resolve => setTimeout(resolve, 2))
          return echo(frame)
        },
        { requestBytes },
      )
      const bytes = withSizes(...apis.map((api, id) => frameOf(api, id)))
      const socket = await dial(server, kind)
      // The last request is not whole.
      socket.end(Buffer.concat([bytes, bytes.subarray(0, 9)]))
      assert.ok((await buffer(socket)).equals(bytes))
      await until(() => server.listener.connections === 0)
      assert.equal(server.requestMemory.heldBytes, 0)
    })
  }

  test(
    `${kind}: requests that were read are served when the client has gone`,
    TIMEOUT,
    async () => {
      const served: number[] = []
      let socket: Socket | undefined
      await using server = await open(async frame => {
        served.push(headOf(frame)[1])
        socket?.destroy()
        await new Promise(resolve => setTimeout(resolve, 5))
        return echo(frame)
      })
      const ids = [1, 2, 3, 4, 5, 6]
      socket = await dial(server, kind)
      socket.write(withSizes(...ids.map(id => frameOf(METADATA, id))))
      await until(() => served.length > 0 && server.listener.connections === 0)
      assert.deepEqual(served, ids)
      await until(() => server.memory.descriptions.heldBytes === 0)
    },
  )
}

test('a client that has ended is not kept for an answer that never comes', TIMEOUT, async () => {
  await using server = await open(() => new Promise(() => {}), { stalledMs: 120 })
  using peer = await server.connect()
  peer.socket.end(withSizes(frameOf(FETCH, 1)))
  await peer.closed()
  await until(() => server.listener.connections === 0)
})
