/** An issuer of tokens on loopback. It signs with Node's own functions, and so without jose. */
import { constants, generateKeyPairSync, type KeyObject, randomUUID, sign } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { OAuthOptions } from '../../src/index.ts'

export const ISSUER = 'https://issuer.example'
export const AUDIENCE = 'kafka'
export const TOKEN_SECONDS = 600

type Fields = Record<string, unknown>

export const encoded = (value: unknown): string =>
  Buffer.from(JSON.stringify(value)).toString('base64url')

export class SigningKey {
  readonly kid: string = randomUUID()
  readonly publicKey: KeyObject
  readonly privateKey: KeyObject
  readonly #alg: string

  constructor(alg: 'RS256' | 'ES256' | 'EdDSA' = 'ES256', modulusLength = 2048) {
    const pair = {
      RS256: () => generateKeyPairSync('rsa', { modulusLength }),
      ES256: () => generateKeyPairSync('ec', { namedCurve: 'P-256' }),
      EdDSA: () => generateKeyPairSync('ed25519'),
    }[alg]()
    this.publicKey = pair.publicKey
    this.privateKey = pair.privateKey
    this.#alg = alg
  }

  get jwk(): Fields {
    return { ...this.publicKey.export({ format: 'jwk' }), kid: this.kid, use: 'sig' }
  }

  /** A good token of alice, but for the given fields. Those that are undefined are left out. */
  token(claims: Fields = {}, header: Fields = {}): string {
    const iat = Math.floor(Date.now() / 1000)
    const good = { iss: ISSUER, aud: AUDIENCE, sub: 'alice', iat, exp: iat + TOKEN_SECONDS }
    const head = { alg: this.#alg, kid: this.kid, ...header }
    const signed = `${encoded(head)}.${encoded({ ...good, ...claims })}`
    const signature = sign(this.#alg === 'EdDSA' ? null : 'sha256', Buffer.from(signed), {
      key: this.privateKey,
      dsaEncoding: 'ieee-p1363',
      ...(head.alg === 'PS256' && { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: 32 }),
    })
    return `${signed}.${signature.toString('base64url')}`
  }
}

export const keySetOf = (...keys: SigningKey[]): string =>
  JSON.stringify({ keys: keys.map(({ jwk }) => jwk) }, null, 2)

export class Issuer implements AsyncDisposable {
  /** The published keys. The first one signs the tokens that clients ask for. */
  keys: SigningKey[]
  /** The requests for keys that have come. */
  fetches = 0
  /** Answers those requests instead. */
  answer: ((response: ServerResponse) => void) | undefined
  url = ''
  readonly #server: Server

  private constructor(keys: SigningKey[], tls: { key: string; cert: string } | undefined) {
    const serve = this.#serve.bind(this)
    this.keys = keys
    this.#server = tls ? createSecureServer(tls, serve) : createServer(serve)
  }

  static async start(
    keys: SigningKey[] = [new SigningKey()],
    tls?: { key: string; cert: string },
  ): Promise<Issuer> {
    const issuer = new Issuer(keys, tls)
    await once(issuer.#server.listen(0, '127.0.0.1'), 'listening')
    const { port } = issuer.#server.address() as AddressInfo
    issuer.url = `${tls ? 'https' : 'http'}://127.0.0.1:${port}`
    return issuer
  }

  /** The option `oauth` of a broker that trusts this issuer. */
  get oauth(): OAuthOptions {
    return { issuer: ISSUER, audience: AUDIENCE, jwksUrl: `${this.url}/keys` }
  }

  #serve({ url, headers }: IncomingMessage, response: ServerResponse): void {
    response.setHeader('content-type', 'application/json')
    if (url === '/token') {
      const [sub] = atob(String(headers.authorization).slice('Basic '.length)).split(':')
      const grant = { access_token: this.keys[0].token({ sub }), expires_in: TOKEN_SECONDS }
      response.end(JSON.stringify({ ...grant, token_type: 'Bearer' }))
      return
    }
    this.fetches++
    if (this.answer === undefined) response.end(keySetOf(...this.keys))
    else this.answer(response)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#server.listening) return
    const closed = once(this.#server.close(), 'close')
    this.#server.closeAllConnections()
    await closed
  }
}
