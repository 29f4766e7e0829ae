/** How the clients of the tests and of the bench log in. It uses no code of the broker. */
import { createHash, createHmac, pbkdf2Sync, randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { SaslMechanism } from '../../src/index.ts'

export interface Sasl {
  readonly mechanism: SaslMechanism
  readonly username: string
  /** For OAUTHBEARER, the URL at which the client gets its tokens. */
  readonly password: string
}

export interface Login {
  /** Absent: no TLS. */
  readonly caFile?: string
  /** The client's own certificate. */
  readonly keyFile?: string
  readonly certFile?: string
  /** The key exchange of the wire client. Default: as the machine's OpenSSL is set up. */
  readonly ecdhCurve?: string
  readonly sasl?: Sasl
}

/** By address. All clients of this process, and the programs that it calls, connect in this way. */
export const LOGINS: Map<string, Login> = new Map()

/** The options of tls.connect(); undefined: no TLS. */
export function tlsOf({
  caFile,
  keyFile,
  certFile,
}: Login = {}): { ca: Buffer; key?: Buffer; cert?: Buffer } | undefined {
  if (caFile === undefined) return undefined
  const own = keyFile && certFile && { key: readFileSync(keyFile), cert: readFileSync(certFile) }
  return { ca: readFileSync(caFile), ...own }
}

/** As in real clients, all connections of a login share a context, which takes long to make. */
const CONTEXTS = new WeakMap<Login, SecureContext>()

/** undefined: no TLS. */
export function contextOf(login: Login): SecureContext | undefined {
  if (login.caFile === undefined) return undefined
  const { ecdhCurve = 'auto' } = login
  const context = CONTEXTS.get(login) ?? createSecureContext({ ...tlsOf(login), ecdhCurve })
  CONTEXTS.set(login, context)
  return context
}

export function rdkafkaSettingsOf({ sasl, ...files }: Login = {}): Record<string, string> {
  const all = {
    'security.protocol': `${sasl ? 'SASL_' : ''}${files.caFile ? 'SSL' : 'PLAINTEXT'}`,
    'ssl.ca.location': files.caFile,
    'ssl.key.location': files.keyFile,
    'ssl.certificate.location': files.certFile,
    'sasl.mechanisms': sasl?.mechanism,
    'sasl.username': sasl?.username,
    'sasl.password': sasl?.password,
    ...(sasl?.mechanism === 'OAUTHBEARER' && {
      'sasl.oauthbearer.method': 'oidc',
      'sasl.oauthbearer.client.id': sasl.username,
      'sasl.oauthbearer.client.secret': 'any',
      'sasl.oauthbearer.token.endpoint.url': sasl.password,
      'sasl.oauthbearer.extensions': 'traceId=7',
    }),
  }
  return JSON.parse(JSON.stringify(all)) as Record<string, string>
}

/** Asks the issuer by the grant `client_credentials`. */
export async function fetchToken({ username, password: url }: Sasl): Promise<string> {
  const headers = { authorization: `Basic ${btoa(`${username}:any`)}` }
  const answer = await fetch(url, {
    method: 'POST',
    headers,
    body: 'grant_type=client_credentials',
  })
  return ((await answer.json()) as { access_token: string }).access_token
}

/** A load of logins must not spend its time in PBKDF2. */
const SALTED = new Map<string, Buffer>()

export function saltedPassword(
  { mechanism, password }: Sasl,
  salt: Buffer,
  iterations: number,
): Buffer {
  const bits = Number(mechanism.slice(-3))
  const key = JSON.stringify([bits, password, salt, iterations])
  const salted = SALTED.get(key) ?? pbkdf2Sync(password, salt, iterations, bits / 8, `sha${bits}`)
  SALTED.set(key, salted)
  return salted
}

/** @param send gives the broker a token, and resolves with its reply */
export async function sendTokens(
  sasl: Sasl,
  send: (token: Buffer) => Promise<Uint8Array>,
): Promise<void> {
  const say = async (text: string): Promise<string> =>
    Buffer.from(await send(Buffer.from(text))).toString()
  const { mechanism, username, password } = sasl
  if (mechanism === 'PLAIN') {
    await say(`\0${username}\0${password}`)
    return
  }
  const first = `n=${username.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${randomUUID()}`
  const { token, expected } = answerChallenge(sasl, first, await say(`n,,${first}`))
  if ((await say(token)) !== expected) throw new Error("the broker's proof is wrong")
}

/** The last token of SCRAM, and the broker's right reply. @param first without its header */
export function answerChallenge(
  sasl: Sasl,
  first: string,
  challenge: string,
): { token: string; expected: string } {
  const hash = `sha${sasl.mechanism.slice(-3)}`
  const hmac = (key: Buffer, text: string): Buffer => createHmac(hash, key).update(text).digest()
  const [nonce, salt, iterations] = challenge.split(',').map(part => part.slice(2))
  const salted = saltedPassword(sasl, Buffer.from(salt, 'base64'), Number(iterations))
  const final = `c=biws,r=${nonce}`
  const signed = [first, challenge, final].join()
  const key = hmac(salted, 'Client Key')
  const signature = hmac(createHash(hash).update(key).digest(), signed)
  const proof = Buffer.from(key.map((byte, i) => byte ^ signature[i])).toString('base64')
  const expected = `v=${hmac(hmac(salted, 'Server Key'), signed).toString('base64')}`
  return { token: `${final},p=${proof}`, expected }
}
