/**
 * Goal: each mechanism lets the right password in, by both handshakes, and a failure tells nothing.
 * Method: a client of the tests and raw frames against one broker, whose log is searched at the end.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import type { Peer } from '../network/peer.ts'
import { decode, messageOf } from '../protocol/contents.ts'
import { type Sasl, sendTokens } from '../support/login.ts'
import { WireClient } from '../support/wire-client.ts'
import {
  expectEnd,
  expectServed,
  handshake,
  loggerOf,
  MECHANISMS,
  PASSWORD,
  peerOf,
  REFUSED,
  requestOf,
  sasl,
  USERS,
  watchFailures,
} from './support.ts'

const ODD_NAME = 'ü=2C,/x'
const lines: string[] = []
const broker = await Broker.start({
  listeners: [{ sasl: MECHANISMS }, { name: 'strict', sasl: ['SCRAM-SHA-512'] }, {}],
  users: { ...USERS, [ODD_NAME]: PASSWORD },
  logger: loggerOf(lines),
})
after(() => broker.close())
const { address } = broker

async function byBareFrames(peer: Peer, user: Sasl): Promise<void> {
  assert.equal(await handshake(peer, user.mechanism, 0), ERROR.NONE)
  await sendTokens(user, token => {
    peer.send(token)
    return peer.read()
  })
}

for (const mechanism of MECHANISMS) {
  test(`${mechanism} logs in by both handshakes`, async () => {
    await expectServed(address, { sasl: sasl(mechanism) })
    await expectServed(address, { sasl: sasl(mechanism, ODD_NAME) })
    using peer = await peerOf(address)
    await byBareFrames(peer, sasl(mechanism))
    peer.send(requestOf('ListGroups', 0))
    assert.equal((await peer.read()).readInt16BE(4), ERROR.NONE)
  })

  test(`${mechanism} refuses a wrong password and an unknown user alike`, async () => {
    // PLAIN remembers a password that has passed, which must not admit any other.
    await expectServed(address, { sasl: sasl(mechanism) })
    const failures = await watchFailures(broker)
    for (const wrong of [sasl(mechanism, 'alice', `${PASSWORD}x`), sasl(mechanism, PASSWORD)]) {
      await assert.rejects(WireClient.connect(address, { sasl: wrong }), REFUSED)
      using peer = await peerOf(address)
      await assert.rejects(byBareFrames(peer, wrong), /the connection has ended/)
    }
    assert.deepEqual(await failures(), { credentials: 4 })
  })
}

test('a failure is told late, and ends the connection before its next request', async () => {
  using peer = await peerOf(address)
  await handshake(peer, 'PLAIN')
  const token = (text: string): Buffer =>
    requestOf('SaslAuthenticate', 1, { authBytes: Buffer.from(text) })
  const sentAt = performance.now()
  peer.send(token('\0alice\0wrong'), token(`\0alice\0${PASSWORD}`), requestOf('ListGroups', 0))
  assert.equal((await peer.read()).readInt16BE(4), ERROR.SASL_AUTHENTICATION_FAILED)
  // A slow machine can only make it later.
  assert.ok(performance.now() - sentAt > 90)
  await expectEnd(peer)
})

test('PLAIN cannot act as another user, and needs its three parts', async () => {
  for (const [text, errorCode] of [
    [`alice\0alice\0${PASSWORD}`, ERROR.NONE],
    [`admin\0alice\0${PASSWORD}`, ERROR.SASL_AUTHENTICATION_FAILED],
    [`alice\0${PASSWORD}`, ERROR.SASL_AUTHENTICATION_FAILED],
    [`\0alice\0x\0${PASSWORD}`, ERROR.SASL_AUTHENTICATION_FAILED],
    ['\0\0', ERROR.SASL_AUTHENTICATION_FAILED],
  ] as const) {
    using peer = await peerOf(address)
    await handshake(peer, 'PLAIN')
    peer.send(requestOf('SaslAuthenticate', 0, { authBytes: Buffer.from(text) }))
    assert.equal((await peer.read()).readInt16BE(4), errorCode, text)
  }
})

test('requests that are sent together with the last token are served in order', async () => {
  using peer = await peerOf(address)
  const authBytes = Buffer.from(`\0alice\0${PASSWORD}`)
  const groups = Array.from({ length: 20 }, (_, i) => `${i}`.padEnd(1000, 'g'))
  peer.send(
    requestOf('SaslHandshake', 1, { mechanism: 'PLAIN' }),
    requestOf('SaslAuthenticate', 1, { authBytes }),
    ...groups.map(group => requestOf('DescribeGroups', 0, { groups: Array(10).fill(group) })),
  )
  for (const _ of ['handshake', 'token']) assert.equal((await peer.read()).readInt16BE(4), 0)
  for (const group of groups) assert.ok((await peer.read()).includes(group))
})

test('a mechanism that the listener lacks gets error 33, with those that it has', async () => {
  const failures = await watchFailures(broker)
  for (const mechanism of ['PLAIN', 'GSSAPI']) {
    using peer = await peerOf(broker.addressOf('strict'))
    peer.send(requestOf('SaslHandshake', 1, { mechanism }))
    assert.deepEqual(
      decode(messageOf('SaslHandshake', 1, 'response'), (await peer.read()).subarray(4)),
      { errorCode: ERROR.UNSUPPORTED_SASL_MECHANISM, mechanisms: ['SCRAM-SHA-512'] },
    )
    await expectEnd(peer)
  }
  assert.deepEqual(await failures(), { mechanism: 2 })
})

test('SASL gets error 34 after a login, and where none is due', async () => {
  using plain = await WireClient.connect(broker.addressOf('PLAINTEXT'))
  using loggedIn = await WireClient.connect(address, { sasl: sasl() })
  for (const client of [plain, loggedIn]) {
    const first = await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
    const second = await client.call('SaslAuthenticate', 2, { authBytes: Buffer.alloc(1) })
    assert.deepEqual([first.errorCode, second.errorCode], [34, 34])
  }
})

test('a fault of a test can refuse a login', async () => {
  const fault = broker.fault({ api: 'SaslAuthenticate', error: 'SASL_AUTHENTICATION_FAILED' })
  await assert.rejects(WireClient.connect(address, { sasl: sasl() }), /error 58: a fault/)
  await fault.done
  await expectServed(address, { sasl: sasl() })
})

test('the log tells the failures, and has no password, even one that was sent as a name', () => {
  const log = lines.join('\n')
  assert.match(
    log,
    /failed to authenticate .*SASL_PLAINTEXT.*127\.0\.0\.1.*password of "alice" is wrong/,
  )
  assert.match(log, /the user is unknown/)
  assert.doesNotMatch(log, /hörse|correct/)
})
