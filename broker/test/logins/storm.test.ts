/**
 * Goal: a storm of TLS connections neither holds up the main thread, nor locks anybody out.
 * Method: counts the handshakes that begin, beside the turns of the event loop.
 * @slow
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, Socket } from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { clock } from 'waymark/internal'
import { TURNS } from '../../src/base/turns.ts'
import { Broker } from '../../src/index.ts'
import { IN_PROGRESS_MAX } from '../../src/network/handshakes.ts'
import { Stranger } from '../../src/network/stranger.ts'
import { TlsFront } from '../../src/security/logins/tls-front.ts'
import { Scrape } from '../metrics/scrape.ts'
import { until, WireClient } from '../support/wire-client.ts'
import { CERTIFICATES } from './certificates.ts'
import { expectOpen, watchFailures } from './support.ts'

const TIMEOUT = { timeout: 120_000 }
const LOGIN = { caFile: CERTIFICATES.caFile }
/** With the least memory, 64 connections may be in their login. */
const OPTIONS = { listeners: [{ tls: CERTIFICATES.broker }], memoryBytesMax: 64 * 1024 ** 2 }

/** A client that sends the first record of a long hello, and then is silent. */
async function silent(address: string): Promise<Socket> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {})
  await once(socket, 'connect')
  socket.write(Buffer.from('16030100040100ffff', 'hex'))
  return socket
}

test('150 clients get in at once, and their handshakes take turns', TIMEOUT, async t => {
  await using broker = await Broker.start(OPTIONS)
  const failures = await watchFailures(broker)
  const { secure } = TlsFront.prototype
  let [inTurn, most] = [0, 0]
  t.mock.method(TlsFront.prototype, 'secure', function (this: TlsFront, stranger: Stranger) {
    if (inTurn === 0) {
      setImmediate(() => {
        inTurn = 0
      })
    }
    most = Math.max(most, ++inTurn)
    // However fast the machine is, a turn of 10 ms has room for five of these.
    for (const end = performance.now() + 2; performance.now() < end; );
    return secure.call(this, stranger)
  })
  const connecting = Array.from({ length: 150 }, () => WireClient.connect(broker.address, LOGIN))
  const clients = await Promise.all(connecting)
  await Promise.all(clients.map(expectOpen))
  for (const client of clients) client.close()
  assert.deepEqual(await failures(), {})
  // The count of one turn may reach into the next.
  assert.ok(most <= 2 * 6, `${most} handshakes began in one turn`)
})

test('silent clients delay a handshake, and one that has gone costs none', TIMEOUT, async t => {
  await using broker = await Broker.start(OPTIONS)
  const secure = t.mock.method(TlsFront.prototype, 'secure')
  const queued = t.mock.method(Stranger.prototype, 'whileQueued')
  const [turn, open] = [new EventTarget(), TURNS.later.bind(TURNS)]
  const opened = once(turn, 'open')
  const held = t.mock.method(TURNS, 'later', () => opened.then(open))
  const sockets: Socket[] = []
  for (let i = 0; i < IN_PROGRESS_MAX + 10; i++) {
    sockets.push(await silent(broker.address))
    await until('it is queued', () => queued.mock.callCount() > i)
  }
  assert.equal(held.mock.callCount(), IN_PROGRESS_MAX)
  held.mock.restore()
  for (const socket of sockets.splice(IN_PROGRESS_MAX)) socket.end()
  await Scrape.when(broker, scrape => scrape.sum('connections') === IN_PROGRESS_MAX)
  turn.dispatchEvent(new Event('open'))
  using client = await WireClient.connect(broker.address, LOGIN)
  await expectOpen(client)
  assert.equal(secure.mock.callCount(), IN_PROGRESS_MAX + 1)
  for (const socket of sockets) socket.destroy()
})

test("the wait in the queue is not the client's time", async t => {
  t.mock.method(clock, 'monotonicMs', () => 0)
  const failures: string[] = []
  const stranger = new Stranger(new Socket(), '::1', 20, ({ reason }) => failures.push(reason))
  await stranger.whileQueued(sleep(60))
  assert.deepEqual(failures, [])
  await once(stranger.signal, 'abort')
  assert.deepEqual(failures, ['timeout'])
})
