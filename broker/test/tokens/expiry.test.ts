/**
 * Goal: logins of all mechanisms expire, and are renewed, as in KIP-368.
 * Method: logins of an hour, and a clock that the test sets ahead.
 * @slow
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { after, test } from 'node:test'
import { clock } from '../../../src/shared/clock.ts'
import { REAL_CLOCK } from '../../../test/support/mock-clock.ts'
import { Broker } from '../../src/index.ts'
import { ask, codesIn } from '../acls/support.ts'
import { batchBytes } from '../batches.ts'
import {
  alter,
  deletionOf,
  expectEnd,
  MECHANISMS,
  peerOf,
  requestOf,
  sasl,
  storeUser,
  watchFailures,
} from '../logins/support.ts'
import { Scrape } from '../metrics/scrape.ts'
import { type Sasl, sendTokens } from '../support/login.ts'
import { until, WireClient } from '../support/wire-client.ts'
import { Issuer } from './issuer.ts'
import {
  bearer,
  EC,
  FOREIGN,
  handshake,
  IN,
  inSeconds,
  LIFETIME_MS,
  type Move,
  PASSWORD,
  plain,
  play,
  playAt,
  request,
} from './scenes.ts'

const issuer = await Issuer.start([EC])
const OPTIONS = {
  listeners: [{ sasl: [...MECHANISMS, 'OAUTHBEARER'] }],
  oauth: issuer.oauth,
  users: { alice: PASSWORD, bob: PASSWORD },
} as const
const broker = await Broker.start({ ...OPTIONS, loginLifetimeMs: LIFETIME_MS, topics: { tea: {} } })
after(() => Promise.all([broker.close(), issuer[Symbol.asyncDispose]()]))
const { address } = broker

let aheadMs = 0
clock.monotonicMs = () => REAL_CLOCK.monotonicMs() + aheadMs
const pass = (ms: number): void => {
  aheadMs += ms
}

/** A whole login or renewal. It resolves with the lifetime or the error. */
const logIn =
  (user: Sasl): Move =>
  async client => {
    let told = await handshake(user.mechanism)(client)
    if (told !== 'ok') return told
    const sending = sendTokens(user, async authBytes => {
      const answer = await client.call('SaslAuthenticate', 1, { authBytes })
      told = answer.errorCode === 0 ? String(answer.sessionLifetimeMs) : `error ${answer.errorCode}`
      return answer.authBytes
    })
    await sending.catch(error => assert.match(told, /^error/, error))
    return told
  }

for (const mechanism of MECHANISMS) {
  const alice = sasl(mechanism, 'alice', PASSWORD)

  test(`a login by ${mechanism} lasts from its last renewal`, async () => {
    const failures = await watchFailures(broker)
    using client = await WireClient.connect(address)
    for (let round = 0; round < 3; round++) {
      assert.equal(await logIn(alice)(client), String(LIFETIME_MS))
      pass(LIFETIME_MS * 0.9)
      assert.equal(await request(client), 'ok')
    }
    pass(LIFETIME_MS * 0.1)
    assert.equal(await play(client, [request, request], true), 'closed, closed')
    assert.deepEqual(await failures(), { expired: 1 })
  })

  test(`${mechanism} renews after the end too, but not as another user`, async () => {
    using client = await WireClient.connect(address, { sasl: alice })
    pass(2 * LIFETIME_MS)
    assert.equal(await play(client, [logIn(alice), request]), `${LIFETIME_MS}, ok`)
    pass(1000)
    const bob = sasl(mechanism, 'bob', PASSWORD)
    assert.equal(await play(client, [logIn(bob), request]), 'error 58, closed')
  })
}

test('a renewal must not follow another within a second', async t => {
  using client = await WireClient.connect(address, { sasl: sasl('PLAIN', 'alice', PASSWORD) })
  const now = clock.monotonicMs()
  let passedMs = 0
  t.mock.method(clock, 'monotonicMs', () => now + passedMs)
  assert.equal(await play(client, plain()), 'ok, for the option')
  passedMs = 999
  assert.equal(await play(client, [handshake('PLAIN'), request]), 'error 34, ok')
  passedMs = 1001
  assert.equal(await play(client, plain()), 'ok, for the option')
})

test('a client that knows no renewal is closed at its first request after the end', async () => {
  for (const version of [0, 1]) {
    using peer = await peerOf(address)
    const authBytes = Buffer.from(`\0alice\0${PASSWORD}`)
    const first = requestOf('SaslHandshake', version, { mechanism: 'PLAIN' })
    const token = version === 0 ? authBytes : requestOf('SaslAuthenticate', 0, { authBytes })
    peer.send(first, token, requestOf('ListGroups', 0))
    for (const _ of ['handshake', 'token', 'groups']) await peer.read()
    pass(LIFETIME_MS)
    peer.send(version === 0 ? first : requestOf('ListGroups', 0))
    await expectEnd(peer)
  }
})

const produce =
  (value: string): Move =>
  async client => {
    const partitionData = [{ index: 0, records: [batchBytes({ values: [value] })] }]
    const content = { acks: -1, timeoutMs: 30_000, topicData: [{ name: 'tea', partitionData }] }
    return codesIn(await ask(client, 'Produce', content, 7)).join() || value
  }

test('writes around a renewal keep their order, and those under way at the end get answers', async () => {
  using client = await WireClient.connect(address)
  const moves = [...plain(), produce('a'), produce('b'), ...plain(), produce('c')]
  const answers = await play(client, moves, true)
  assert.equal(answers, 'ok, for the option, a, b, ok, for the option, c')

  const failures = await watchFailures(broker)
  const release = new AbortController()
  const fault = broker.fault({ api: 'Produce', until: once(release.signal, 'abort') })
  const early = play(client, [produce('d')])
  await fault.reached
  pass(LIFETIME_MS)
  const late = play(client, [produce('e')])
  await until(async () => 'expired' in (await failures()))
  release.abort()
  assert.deepEqual([await early, await late], ['d', 'closed'])
  const records = await broker.records('tea', { encoding: 'utf8' })
  assert.equal(records.map(({ value }) => value).join(''), 'abcd')
})

test('neither a deleted user nor an old password renews a login', async () => {
  using admin = await WireClient.connect(address, { sasl: sasl('PLAIN', 'alice', PASSWORD) })
  const carol = sasl('SCRAM-SHA-256', 'carol', 'first')
  await storeUser(admin, carol)
  using stale = await WireClient.connect(address, { sasl: carol })
  using deleted = await WireClient.connect(address, { sasl: carol })
  using byToken = await WireClient.connect(address)
  assert.equal(await play(byToken, bearer(EC.token({ sub: 'carol' }))), IN)
  const changed = { ...carol, password: 'second' }
  await storeUser(admin, changed)
  assert.equal(await play(stale, [request, logIn(carol), request]), 'ok, error 58, closed')
  assert.equal(await logIn(changed)(deleted), String(LIFETIME_MS))
  pass(1000)
  await alter(admin, { deletions: [deletionOf(carol)] })
  assert.equal(await play(deleted, [logIn(changed)]), 'closed')
  assert.equal(await request(byToken), 'ok')
})

test('without the option, only a login by a token ends', async () => {
  await using other = await Broker.start(OPTIONS)
  using byPassword = await WireClient.connect(other.address)
  using byToken = await WireClient.connect(other.address)
  assert.equal(await play(byPassword, [...plain(), handshake('PLAIN')]), 'ok, for ever, error 34')
  assert.equal(await play(byToken, [...bearer(EC.token()), request]), `${IN}, ok`)
  for (const exp of [inSeconds(10 ** 9), 1e300]) {
    assert.equal(await playAt(other.address, bearer(EC.token({ exp }))), 'ok, for 2147483647')
  }
  pass(LIFETIME_MS)
  assert.equal(await play(byPassword, [request]), 'ok')
  assert.equal(await play(byToken, [request]), 'closed')
})

test('logins that wait for the issuer give their places up, and close() ends the fetch', async () => {
  await using slow = await Issuer.start([EC])
  await using small = await Broker.start({ ...OPTIONS, oauth: slow.oauth, connectionsMax: 1 })
  assert.equal(await playAt(small.address, bearer(EC.token())), IN)
  await until(async () => (await Scrape.of(small)).sum('connections') === 0)
  const held = new Promise<ServerResponse>(resolve => {
    slow.answer = resolve
  })
  const waiting = playAt(small.address, bearer(FOREIGN.token()))
  const ended = once(await held, 'close')
  assert.equal(await playAt(small.address, bearer(EC.token())), IN)
  assert.equal(await waiting, 'ok, closed')
  await small.close()
  await ended
})
