/**
 * Goal: before its login a connection costs bounded memory and time, and learns nothing.
 * Method: raw connections that send too much, too little, or the wrong thing. stalled.test.ts has
 * the crowds.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type ApiName, Broker } from '../../src/index.ts'
import { LOGIN_MS } from '../../src/network/stranger.ts'
import { APIS } from '../../src/protocol/apis.ts'
import { TlsFront } from '../../src/security/logins/tls-front.ts'
import { Scrape } from '../metrics/scrape.ts'
import { frameOf, withSizes } from '../network/peer.ts'
import { until, WireClient } from '../support/wire-client.ts'
import { CERTIFICATES } from './certificates.ts'
import { stopTime } from './stopped-time.ts'
import {
  expectEnd,
  expectOpen,
  expectServed,
  handshake,
  MECHANISMS,
  peerOf,
  requestOf,
  sasl,
  USERS,
  watchFailures,
} from './support.ts'

const KIB = 1024
const listeners = [{ sasl: MECHANISMS }, { tls: CERTIFICATES.broker }]
const options = { listeners, users: USERS, memoryBytesMax: 64 * KIB * KIB }
const broker = await Broker.start({ ...options, topics: { secret: {} } })
after(() => broker.close())
const { address } = broker
/** The head of a TLS record with a long ClientHello. */
const HALF_HELLO = Buffer.from('16030140000100ffff', 'hex')
/** A whole record with the head of a long ClientHello, for which a handshake begins. */
const FIRST_RECORD = Buffer.from('16030100040100ffff', 'hex')

async function untilConnections(count: number, on: Broker = broker): Promise<Scrape> {
  return await Scrape.when(on, scrape => scrape.sum('connections') === count)
}

test('no other API is answered, before or after the handshake', async () => {
  const failures = await watchFailures(broker)
  const names = Object.keys(APIS) as ApiName[]
  for (const name of names) {
    for (const due of [['ApiVersions', 'SaslHandshake'], ['SaslAuthenticate']]) {
      if (due.includes(name)) continue
      using peer = await peerOf(address)
      if (due.length === 1) await handshake(peer, 'PLAIN')
      peer.send(frameOf(APIS[name].request.api, 1, 64))
      await expectEnd(peer)
    }
  }
  assert.deepEqual(await failures(), { protocol: 2 * names.length - 3 })
  const served = (await Scrape.of(broker)).by('api', 'requests_total')
  assert.deepEqual(Object.keys(served), ['SaslHandshake'])
})

test('ApiVersions is answered eight times at most, and the same by every broker', async () => {
  await using other = await Broker.start()
  using toOther = await peerOf(other.address)
  toOther.send(requestOf('ApiVersions', 0))
  const expected = await toOther.read()
  using peer = await peerOf(address)
  for (let i = 0; i < 8; i++) {
    peer.send(requestOf('ApiVersions', 0))
    assert.deepEqual(await peer.read(), expected)
  }
  await expectEnd(peer)
})

test('the challenge for an unknown user looks like that of a known one, each time', async () => {
  const challengeOf = async (name: string): Promise<string> => {
    using peer = await peerOf(address)
    await handshake(peer, 'SCRAM-SHA-512', 0)
    peer.send(Buffer.from(`n,,n=${name},r=abc`))
    const [, salt] = /^r=abc\w{36},s=(.+),i=4096$/.exec(String(await peer.read())) ?? []
    return Buffer.from(salt, 'base64').toString()
  }
  const salts = await Promise.all(['alice', 'bob', 'carol', 'bob'].map(challengeOf))
  for (const salt of salts) assert.match(salt, /^[0-9a-z]{20,26}$/)
  assert.equal(salts[1], salts[3])
  assert.equal(new Set(salts).size, 3)
})

test('a frame may have 64 KiB, and a larger one is refused by its size alone', async () => {
  using largest = await peerOf(address)
  largest.send(frameOf(APIS.ApiVersions.request.api, 7, 64 * KIB))
  assert.equal((await largest.read()).readInt32BE(), 7)
  const failures = await watchFailures(broker)
  for (const size of ['00010001', 'ffffffff', '00000000', '000000020012']) {
    using peer = await peerOf(address)
    peer.socket.write(Buffer.from(size, 'hex'))
    await expectEnd(peer)
  }
  assert.deepEqual(await failures(), { protocol: 4 })
})

test('a stranger whose request is under way is not read any further', async () => {
  let goOn = (): void => {}
  const until = new Promise<void>(resolve => {
    goOn = resolve
  })
  using _ = broker.fault({ api: 'ApiVersions', until })
  using peer = await peerOf(address)
  peer.send(requestOf('ApiVersions', 0), Buffer.alloc(64 * KIB * KIB))
  // These round trips give the broker time to read, if it would.
  for (let i = 0; i < 50; i++) await expectServed(address, { sasl: sasl() })
  assert.ok(peer.socket.writableLength > 0)
  goOn()
  await peer.closed()
})

test('a TLS handshake cannot grow without end', async () => {
  const failures = await watchFailures(broker)
  for (const bytes of [Buffer.from('160301000401ffffff', 'hex'), withSizes(frameOf(18, 1))]) {
    using peer = await peerOf(broker.addressOf('SSL'))
    peer.socket.write(bytes)
    await peer.closed()
  }
  assert.deepEqual(await failures(), { tls: 2 })
})

test('strangers take nothing from the budgets, and one that goes is no failure', async t => {
  const { mock } = t.mock.method(TlsFront.prototype, 'secure')
  await untilConnections(0)
  const failures = await watchFailures(broker)
  const peers = await Promise.all([address, broker.addressOf('SSL')].map(peerOf))
  await handshake(peers[0], 'PLAIN')
  peers[0].socket.write(withSizes(frameOf(0, 1, 64 * KIB)).subarray(0, 32 * KIB))
  peers[1].socket.write(FIRST_RECORD)
  await until('the handshake begins', () => mock.callCount() > 0)
  await expectServed(address, { sasl: sasl() })
  const scrape = await untilConnections(2)
  for (const share of ['produce', 'requests'])
    assert.equal(scrape.sum('memory_bytes', { share }), 0)
  for (const peer of peers) peer[Symbol.dispose]()
  await untilConnections(0)
  assert.deepEqual(await failures(), {})
})

test('at connectionsMax a stranger makes room, and a client does not', async () => {
  await using small = await Broker.start({ ...options, connectionsMax: 1 })
  using silent = await peerOf(small.address)
  await untilConnections(1, small)
  using client = await WireClient.connect(small.address, { sasl: sasl() })
  await silent.closed()
  await expectOpen(client)
  using late = await peerOf(small.addressOf('SSL'))
  await late.closed()
  await expectOpen(client)
})

test('the stranger that has been silent longest makes room, not the oldest', async () => {
  await using small = await Broker.start({ ...options, connectionsMax: 2 })
  using oldest = await peerOf(small.address)
  using silent = await peerOf(small.address)
  await untilConnections(2, small)
  await handshake(oldest, 'SCRAM-SHA-256', 0)
  using _ = await peerOf(small.address)
  await silent.closed()
  oldest.send(Buffer.from('n,,n=alice,r=abc'))
  assert.match(String(await oldest.read()), /^r=abc/)
})

test('close() ends the strangers', async () => {
  const ending = await Broker.start(options)
  const peers = await Promise.all([ending.address, ending.addressOf('SSL')].map(peerOf))
  await untilConnections(2, ending)
  await ending.close()
  await Promise.all(peers.map(peer => peer.closed()))
})

test('the time ends for the silent and the slow, and not for a client', async t => {
  await untilConnections(0)
  const time = stopTime(t)
  using client = await WireClient.connect(address, { sasl: sasl() })
  using secure = await WireClient.connect(broker.addressOf('SSL'), { caFile: CERTIFICATES.caFile })
  const failures = await watchFailures(broker)
  const places = [address, address, address, broker.addressOf('SSL'), broker.addressOf('SSL')]
  const peers = await Promise.all(places.map(peerOf))
  const [, slow, halfway, , slowTls] = peers
  await handshake(halfway, 'SCRAM-SHA-256')
  slow.socket.write(Buffer.from('0000ffff', 'hex'))
  slowTls.socket.write(HALF_HELLO)
  await untilConnections(2 + peers.length)
  time.advance(LOGIN_MS - 1)
  for (const { socket } of [slow, slowTls]) socket.write('x')
  await expectOpen(client)
  assert.deepEqual(await failures(), {})
  time.advance(1)
  await Promise.all(peers.map(peer => peer.closed()))
  assert.deepEqual(await failures(), { timeout: peers.length })
  await Promise.all([client, secure].map(expectOpen))
})
