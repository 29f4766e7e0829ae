/**
 * Goal: only good tokens get in, as the user of their claim, and no token is told anywhere.
 * Method: the scenes that Apache Kafka plays too, against one broker whose log is searched.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { checkOAuth } from '../../src/security/tokens/options.ts'
import { TokenChecker } from '../../src/security/tokens/token-checker.ts'
import { allow, ask, codesIn, create } from '../acls/support.ts'
import { loggerOf, peerOf, requestOf, watchFailures } from '../logins/support.ts'
import { Scrape } from '../metrics/scrape.ts'
import { WireClient } from '../support/wire-client.ts'
import { Issuer, SigningKey } from './issuer.ts'
import {
  BAD_TOKENS,
  bearer,
  CHALLENGED,
  EC,
  ENDED,
  ENDING_SCENES,
  handshake,
  IN,
  inSeconds,
  LIFETIME_MS,
  messageOf,
  PASSWORD,
  plain,
  play,
  playAt,
  RSA,
  request,
  SCENES,
  say,
} from './scenes.ts'

const [EDWARDS, SECOND_EC] = [new SigningKey('EdDSA'), new SigningKey()]
const SHORT = new SigningKey('RS256', 1024)
const issuer = await Issuer.start([RSA, EC, EDWARDS, SECOND_EC, SHORT])
const lines: string[] = []
const broker = await Broker.start({
  listeners: [{ sasl: ['OAUTHBEARER', 'PLAIN'] }],
  oauth: issuer.oauth,
  users: { alice: PASSWORD },
  loginLifetimeMs: LIFETIME_MS,
  logger: loggerOf(lines),
})
after(() => Promise.all([broker.close(), issuer[Symbol.asyncDispose]()]))
const { address } = broker

describe('as in Apache Kafka', { concurrency: true }, () => {
  for (const [name, [moves, answers, isPipelined]] of Object.entries(SCENES)) {
    test(name, async () => assert.equal(await playAt(address, moves(), isPipelined), answers))
  }
  for (const [name, moves] of Object.entries(ENDING_SCENES)) {
    test(name, async () => assert.match(await playAt(address, moves()), ENDED))
  }
})

test('Ed25519 signs too, and without a key id each key of its kind is tried', async () => {
  for (const key of [EDWARDS, EC, SECOND_EC]) {
    assert.equal(await playAt(address, bearer(key.token({}, { kid: undefined }))), IN)
  }
})

test('a token that several keys fit needs the right issuer, audience and times too', async () => {
  const flaws = [{ iss: 'other' }, { aud: 'other' }, { exp: undefined }, { nbf: inSeconds(300) }]
  const tokens = flaws.map(claims => SECOND_EC.token(claims, { kid: undefined }))
  const answers = await Promise.all(tokens.map(token => playAt(address, bearer(token))))
  assert.deepEqual(answers, Array(flaws.length).fill(CHALLENGED))
})

test('odd claims, a short key and a token that has just ended count as one failure each', async () => {
  const failures = await watchFailures(broker)
  const tokens = [
    ...[7, ['alice'], 'a'.repeat(1025)].map(sub => EC.token({ sub })),
    ...[inSeconds(-1), String(inSeconds(60))].map(exp => EC.token({ exp })),
    new SigningKey().token({}, { kid: undefined }),
    SHORT.token(),
  ]
  const plays = tokens.map(token => playAt(address, [...bearer(token), say('\x01')]))
  for (const answers of await Promise.all(plays)) assert.ok(answers.startsWith(CHALLENGED))
  assert.deepEqual(await failures(), { credentials: tokens.length })
})

test('a client that overlooks the refusal gets no request served, and no second try', async () => {
  const refused = bearer(EC.token({ aud: 'other' }))
  assert.equal(await playAt(address, [...refused, request]), `${CHALLENGED}, closed`)
  const again = await playAt(address, [...refused, say(messageOf(EC.token())), request])
  assert.match(again, /error 58.*, closed$/)
})

test('a token may come as a bare frame', async () => {
  using peer = await peerOf(address)
  const first = requestOf('SaslHandshake', 0, { mechanism: 'OAUTHBEARER' })
  peer.send(first, Buffer.from(messageOf(EC.token())), requestOf('ListGroups', 0))
  await peer.read()
  assert.equal((await peer.read()).length, 0)
  assert.equal((await peer.read()).readInt16BE(4), ERROR.NONE)
})

test('a renewal takes no larger token than a login', async () => {
  const large = EC.token({ filling: 'x'.repeat(64 * 1024) })
  const answers = await playAt(address, [...bearer(EC.token()), ...bearer(large), request])
  assert.equal(answers, `${IN}, ok, error 58, closed`)
})

test('the log and the metrics have no part of a token, wherever it was sent', async () => {
  const token = EC.token({ sub: 'hidden', aud: 'hidden' }, { kid: 'hidden' })
  for (const moves of [plain(token), [handshake(token)], [handshake(), say(token)]]) {
    await playAt(address, moves)
  }
  const told = [...lines, await broker.metrics()].join('\n')
  assert.match(told, /failed to authenticate .*the token /)
  // The header and the claims of every token begin so.
  assert.doesNotMatch(told, /eyJ|hidden|other\.example/)
})

test('the log names the cause of each refusal, and nothing of the token', async () => {
  const checker = new TokenChecker(checkOAuth(issuer.oauth, 'oauth'), loggerOf([]))
  const waiter = { signal: new AbortController().signal, onWait() {} }
  for (const [name, [token, cause]] of Object.entries(BAD_TOKENS)) {
    const error: Error = await checker.check(token(), waiter).then(
      () => assert.fail(name),
      error => error,
    )
    assert.match(error.message, new RegExp(`^the token [\\w ,']*${cause}[\\w ,']*$`), name)
    assert.equal(error.cause, undefined)
  }
  await checker.close()
})

test('ACLs and quotas go by the chosen claim, and a login ends with its token', async () => {
  await using guarded = await Broker.start({
    listeners: [{ sasl: ['OAUTHBEARER'] }],
    oauth: { ...issuer.oauth, audience: ['other', 'kafka'], principalClaim: 'client_id' },
    acls: { superUsers: ['User:admin'] },
    quotas: [{ user: 'waiter', requestPercentage: 0.000_001 }],
    topics: { orders: {}, salaries: {} },
  })
  using admin = await WireClient.connect(guarded.address)
  using waiter = await WireClient.connect(guarded.address)
  assert.equal(await play(admin, bearer(EC.token({ client_id: 'admin' }))), IN)
  assert.equal(await play(waiter, bearer(EC.token({ client_id: 'waiter', sub: 'admin' }))), IN)
  assert.equal(await playAt(guarded.address, bearer(EC.token({ sub: 'admin' }))), CHALLENGED)
  const acl = allow('DESCRIBE', 'TOPIC', 'orders', { principal: 'User:waiter' })
  assert.deepEqual(codesIn(await create(admin, [acl])), [])
  const { topics, throttleTimeMs } = await ask(waiter, 'Metadata', { topics: null })
  assert.deepEqual(
    topics.map(({ name }) => name),
    ['orders'],
  )
  assert.ok(throttleTimeMs > 0)
  assert.equal((await ask(admin, 'Metadata', { topics: null })).throttleTimeMs, 0)
  assert.equal((await Scrape.of(guarded)).sum('failed_logins_total'), 1)
})
