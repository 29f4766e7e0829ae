/**
 * Goal: a port opens once, every client has an address, and direct reads are checked.
 * Method: real sockets on loopback.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { Server as NetServer } from 'node:net'
import { test } from 'node:test'
import { readsRightly } from '../../src/network/direct-check.ts'
import { COPIED_KINDS, readingInto } from '../../src/network/direct-socket.ts'
import { freePorts } from '../../src/network/free-ports.ts'
import type { Guard } from '../../src/network/listener.ts'
import { Entrances } from '../../src/security/entrances/entrances.ts'
import { checkListeners } from '../../src/security/logins/listener-options.ts'
import { frameOf, Peer, withSizes } from './peer.ts'
import { echo, headOf, open, PRODUCE } from './server.ts'

const TIMEOUT = { timeout: 30_000 }
const host = '127.0.0.1'

test('a client that resets its connection is not served without its address', TIMEOUT, async () => {
  const addresses = new Set<string>()
  await using server = await open((frame, { remoteAddress }) => {
    addresses.add(remoteAddress)
    return echo(frame)
  })
  const guard: Guard = {
    async identify({ remoteAddress }) {
      addresses.add(remoteAddress)
      return { listener: 'guarded', principal: 'User:some' }
    },
    onFailure: error => assert.fail(error),
  }
  const ports = [server.port, await server.listener.listen({ name: '', host, port: 0, guard })]
  // This thread accepts nothing until the child has come and gone.
  const program = `for (const port of [${ports}]) {
    const bytes = Buffer.from('${withSizes(frameOf(PRODUCE, 1)).toString('hex')}', 'hex')
    const socket = require('net').connect(port, '${host}', () =>
      socket.write(bytes, () => socket.resetAndDestroy()))
  }`
  assert.equal(spawnSync(process.execPath, ['-e', program]).status, 0)
  for (const port of ports) {
    using peer = await Peer.connect(port)
    peer.send(frameOf(PRODUCE, 2))
    assert.deepEqual(headOf(await peer.read()), [PRODUCE, 2])
  }
  assert.deepEqual([...addresses], [host])
})

test('a port is tried without listening there, and a taken one is found', TIMEOUT, async t => {
  await using server = await open(echo)
  const listen = t.mock.method(NetServer.prototype, 'listen')
  const tryPort = (port: number, at = host): Promise<void> =>
    new Entrances(checkListeners({ listen: { host: at, port } })).expectFree()
  const [port] = await freePorts(1)
  await tryPort(port)
  await tryPort(port, 'localhost')
  assert.deepEqual(new Set(listen.mock.calls.map(call => call.arguments[0])), new Set([0]))
  assert.equal(await server.listener.listen({ name: 'tried', host, port }), port)
  await assert.rejects(tryPort(port), { code: 'EADDRINUSE', syscall: 'listen' })
})

for (const kind of ['plain', 'tls'] as const) {
  test(`${kind}: the check of direct reads notices a changed meaning`, TIMEOUT, async () => {
    let rooms = 0
    const counting = (room: () => Buffer) => (): Buffer => {
      rooms++
      return room()
    }
    const counted: typeof readingInto = (socket, { room, onRead }) =>
      readingInto(socket, { room: counting(room), onRead })
    assert.equal(await readsRightly(kind, counted), true)
    assert.ok(rooms > 0, 'this Node has no direct reads')
    const changes: ((sizeBytes: number, room: Buffer) => unknown[])[] = [
      (sizeBytes, room) => [room, sizeBytes],
      (sizeBytes, room) => [sizeBytes, Buffer.alloc(room.length)],
    ]
    for (const change of changes) {
      const changed: typeof readingInto = (socket, { room, onRead }) =>
        readingInto(socket, {
          room,
          onRead: (...given) => onRead(...(change(...given) as typeof given)),
        })
      assert.equal(await readsRightly(kind, changed), false)
    }
    COPIED_KINDS.add(kind)
    const copied: typeof readingInto = (socket, { onRead }) =>
      readingInto(socket, { room: () => assert.fail('a direct read'), onRead })
    assert.equal(await readsRightly(kind, copied), true)
    COPIED_KINDS.delete(kind)
  })
}
