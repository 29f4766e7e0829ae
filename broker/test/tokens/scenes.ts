/**
 * Logins and renewals by tokens, each with the answers that Apache Kafka gives. tokens.test.ts
 * plays them on the broker, and kafka/tokens.test.ts on Kafka.
 */
import { createHmac } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ResponseOf } from '../../src/protocol/apis.ts'
import { ask } from '../acls/support.ts'
import { WireClient } from '../support/wire-client.ts'
import { AUDIENCE, encoded, SigningKey, TOKEN_SECONDS } from './issuer.ts'

/** The issuer publishes the first two. */
export const RSA: SigningKey = new SigningKey('RS256')
export const EC: SigningKey = new SigningKey()
export const FOREIGN: SigningKey = new SigningKey()
/** The listener has PLAIN too, with this password for alice, and logins of this length. */
export const PASSWORD = 'a-password'
export const LIFETIME_MS = 3_600_000

export const messageOf = (token: string, header = 'n,,', extensions = ''): string =>
  `${header}\x01auth=Bearer ${token}\x01${extensions}\x01`
export const inSeconds = (seconds: number): number => Math.floor(Date.now() / 1000) + seconds

/** A request. It resolves with its answer in a few words. */
export type Move = (client: WireClient) => Promise<string>

export const handshake =
  (mechanism = 'OAUTHBEARER'): Move =>
  async client =>
    wordFor((await client.call('SaslHandshake', 1, { mechanism })).errorCode)
export const say =
  (text: string, version = 2): Move =>
  async client =>
    wordsFor(await client.call('SaslAuthenticate', version, { authBytes: Buffer.from(text) }))
export const request: Move = async client =>
  wordFor((await ask(client, 'ApiVersions', {}, 0)).errorCode)
export const bearer = (token: string): Move[] => [handshake(), say(messageOf(token))]
export const plain = (password: string = PASSWORD): Move[] => [
  handshake('PLAIN'),
  say(`\0alice\0${password}`),
]

const wordFor = (errorCode: number): string => (errorCode === 0 ? 'ok' : `error ${errorCode}`)

function wordsFor(answer: ResponseOf<'SaslAuthenticate'>): string {
  const { errorCode, errorMessage, authBytes, sessionLifetimeMs } = answer
  if (errorCode !== 0)
    return wordFor(errorCode) + (errorMessage?.startsWith('{') ? errorMessage : '')
  if (authBytes.length > 0) return Buffer.from(authBytes).toString()
  if (sessionLifetimeMs === 0) return 'for ever'
  if (sessionLifetimeMs === LIFETIME_MS) return 'for the option'
  return sessionLifetimeMs <= TOKEN_SECONDS * 1000 ? 'for the token' : `for ${sessionLifetimeMs}`
}

/** @param isPipelined all requests are sent at once */
export async function play(
  client: WireClient,
  moves: readonly Move[],
  isPipelined = false,
): Promise<string> {
  const answers: Promise<string>[] = []
  for (const move of moves) {
    answers.push(move(client).catch(() => 'closed'))
    if (!isPipelined) await answers.at(-1)
  }
  return (await Promise.all(answers)).join(', ')
}

export async function playAt(
  address: string,
  moves: readonly Move[],
  isPipelined = false,
): Promise<string> {
  using client = await WireClient.connect(address, {})
  return await play(client, moves, isPipelined)
}

const INVALID = '{"status":"invalid_token"}'
export const IN = 'ok, for the token'
export const CHALLENGED = `ok, ${INVALID}`
const REFUSED = `${INVALID}, error 58${INVALID}, closed`

function withHeader(header: object, sign: (signed: string) => string): string {
  const signed = `${encoded({ kid: RSA.kid, ...header })}.${RSA.token().split('.')[1]}`
  return `${signed}.${sign(signed)}`
}

const byHmac = (secret: string | Buffer): string =>
  withHeader({ alg: 'HS256' }, signed =>
    createHmac('sha256', secret).update(signed).digest('base64url'),
  )

const GOOD_TOKENS: Record<string, () => string> = {
  RS256: () => RSA.token(),
  PS256: () => RSA.token({}, { alg: 'PS256' }),
  ES256: () => EC.token(),
  'several audiences': () => RSA.token({ aud: ['other', AUDIENCE] }),
  "an issuer's clock that is ahead": () => RSA.token({ nbf: inSeconds(20) }),
}

/** Each with the words of the broker's log. */
export const BAD_TOKENS: Record<string, readonly [token: () => string, cause: string]> = {
  'no signature': [() => withHeader({ alg: 'none' }, () => ''), 'is unsigned'],
  'None for an algorithm': [() => withHeader({ alg: 'None' }, () => ''), 'is unsigned'],
  'its signature cut off': [() => withHeader({ alg: 'RS256' }, () => ''), 'has a bad signature'],
  'HMAC by the public key': [
    () => byHmac(RSA.publicKey.export({ type: 'spki', format: 'pem' })),
    'its algorithm is not allowed',
  ],
  "another kind's key id": [() => EC.token({}, { kid: RSA.kid }), 'fits none'],
  'a foreign key under a known id': [() => FOREIGN.token({}, { kid: EC.kid }), 'a bad signature'],
  'its own key in its header': [() => FOREIGN.token({}, { jwk: FOREIGN.jwk }), 'fits none'],
  'changed claims': [
    () => RSA.token().replace(/\..*\./, `.${RSA.token({ sub: 'admin' }).split('.')[1]}.`),
    'has a bad signature',
  ],
  'another issuer': [() => RSA.token({ iss: 'https://other.example' }), 'has a wrong iss'],
  'no issuer': [() => RSA.token({ iss: undefined }), 'has no iss'],
  'another audience': [() => RSA.token({ aud: 'other' }), 'has a wrong aud'],
  'no audience': [() => RSA.token({ aud: undefined }), 'has no aud'],
  'an end in the past': [() => RSA.token({ exp: inSeconds(-60) }), 'has expired'],
  'no end': [() => RSA.token({ exp: undefined }), 'has no exp'],
  'a start in the future': [() => RSA.token({ nbf: inSeconds(300) }), 'has a wrong nbf'],
  'no subject': [() => RSA.token({ sub: undefined }), 'has no name'],
  'an empty subject': [() => RSA.token({ sub: '' }), 'has no name'],
  'an unknown critical header': [() => RSA.token({}, { crit: ['x'], x: 1 }), 'is no signed JWT'],
  'no JWT in it': [() => 'opaque', 'is no signed JWT'],
}

type Scene = readonly [moves: () => Move[], answers: string, isPipelined?: boolean]

const first = (text: string): Move[] => [handshake(), say(text), request]
const loggedIn = (...moves: Move[]): Move[] => [...bearer(RSA.token()), ...moves]

export const SCENES: Record<string, Scene> = {
  ...Object.fromEntries(
    Object.entries(GOOD_TOKENS).map(([name, token]): [string, Scene] => [
      `a token with ${name} is taken`,
      [() => [...bearer(token()), request], `${IN}, ok`],
    ]),
  ),
  ...Object.fromEntries(
    Object.entries(BAD_TOKENS).map(([name, [token]]): [string, Scene] => [
      `a token with ${name} is refused`,
      [() => [...bearer(token()), say('\x01'), request], `ok, ${REFUSED}`],
    ]),
  ),
  'extensions are ignored': [
    () => first(messageOf(RSA.token(), 'n,,', 'traceId=7\x01sub=admin\x01')),
    `${IN}, ok`,
  ],
  'a client may act as itself': [() => first(messageOf(RSA.token(), 'n,a=alice,')), `${IN}, ok`],
  'a client may not act as another': [
    () => first(messageOf(RSA.token(), 'n,a=admin,')),
    'ok, error 58, closed',
  ],
  'a message needs its header': [() => first(RSA.token()), 'ok, error 58, closed'],
  'a message needs a token': [() => first('n,,\x01host=a\x01\x01'), 'ok, error 58, closed'],
  'an extension needs a name of letters': [
    () => first(messageOf(RSA.token(), 'n,,', 'a b=7\x01')),
    'ok, error 58, closed',
  ],
  'a long token lasts for the option': [
    () => bearer(RSA.token({ exp: inSeconds(86_400) })),
    'ok, for the option',
  ],
  'a token renews a login': [() => loggedIn(...bearer(EC.token()), request), `${IN}, ${IN}, ok`],
  'a password renews a login': [
    () => [...plain(), ...plain(), request],
    'ok, for the option, ok, for the option, ok',
  ],
  'requests before and behind a renewal are served in order': [
    () => loggedIn(request, request, ...bearer(EC.token()), request, request),
    `${IN}, ok, ok, ${IN}, ok, ok`,
    true,
  ],
  'a token without a handshake renews nothing': [
    () => loggedIn(say(messageOf(RSA.token())), request),
    `${IN}, error 34, ok`,
  ],
  'a renewal keeps its user': [
    () => loggedIn(...bearer(RSA.token({ sub: 'bob' })), request),
    `${IN}, ok, error 58, closed`,
  ],
  'a renewal by a bad token ends the connection': [
    () => loggedIn(...bearer(RSA.token({ aud: 'other' })), say('\x01'), request),
    `${IN}, ok, ${REFUSED}`,
  ],
  'a renewal by a wrong password ends the connection': [
    () => [...plain(), ...plain('wrong'), request],
    'ok, for the option, ok, error 58, closed',
  ],
}

/** Both refuse these renewals, and end the connection. Only the last answer before that differs. */
export const ENDING_SCENES: Record<string, () => Move[]> = {
  'a renewal needs a mechanism of the listener': () => loggedIn(handshake('GSSAPI'), request),
  'a renewal keeps its mechanism': () => loggedIn(...plain(), request),
  'no other request may come within a renewal': () => loggedIn(handshake(), request, request),
}
export const ENDED: RegExp = /^ok, for the token, (ok, )?(error \d+|closed), closed$/

/** @returns the answers to a request and to a renewal, each after the end of its login's token */
export async function afterExpiry(address: string): Promise<string[]> {
  // A slow machine needs a longer token to log in at all.
  for (let seconds = 2; seconds < 60; seconds *= 2) {
    using late = await WireClient.connect(address, {})
    using renewing = await WireClient.connect(address, {})
    const exp = inSeconds(seconds)
    const logins = [late, renewing].map(client => play(client, bearer(RSA.token({ exp }))))
    if ((await Promise.all(logins)).some(answers => answers !== IN)) continue
    // The end counts from the broker's answer, which has come by now.
    await sleep(seconds * 1000 + 50)
    return [await play(late, [request]), await play(renewing, [...bearer(RSA.token()), request])]
  }
  throw new Error('no token was taken')
}
export const AFTER_EXPIRY: readonly string[] = ['closed', `${IN}, ok`]
