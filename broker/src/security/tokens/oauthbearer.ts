/**
 * The broker's side of OAUTHBEARER (RFC 7628, KIP-255). `^A` is the byte 1.
 *
 *   client   n,{a=acts as},^Aauth=Bearer {token}^A{name=value^A ...}^A
 *   broker   nothing; or for a bad token {"status":"invalid_token"}, which the client answers by ^A
 *
 * The further pairs are extensions (KIP-342). Nobody signs them, so they are ignored, as by Kafka's
 * own validator.
 */
import { LoginError } from '../../network/stranger.ts'
import { type Exchange, expectOwnName, type Step, unescapedName } from '../logins/exchange.ts'

export interface Bearer {
  readonly user: string
  /** By clock.wallMs(). */
  readonly expiresAt: number
}

/** A login that may have to wait for the issuer. */
export interface Waiter {
  /** Aborts when the connection closes. */
  readonly signal: AbortSignal
  onWait(): void
}

export interface Tokens {
  /** @throws LoginError, which has no part of the token */
  check(token: string, waiter: Waiter): Promise<Bearer>
  close(): Promise<void>
}

const SEPARATOR = '\x01'
const HEADER = /^[ny],(?:a=([^,]+))?,$/
const PAIR = /^[A-Za-z]+=[ -~\t\r\n]*$/
const AUTH = /^auth=(\w+) +([\w.~+/-]+=*)$/
const INVALID_TOKEN = '{"status":"invalid_token"}'

export class BearerExchange implements Exchange {
  readonly #tokens: Tokens
  readonly #waiter: Waiter

  constructor(tokens: Tokens, waiter: Waiter) {
    this.#tokens = tokens
    this.#waiter = waiter
  }

  async step(message: Buffer): Promise<Step> {
    const { token, actsAs } = partsOf(message.toString())
    let bearer: Bearer
    try {
      bearer = await this.#tokens.check(token, this.#waiter)
    } catch (failure) {
      if (failure instanceof LoginError) return { reply: Buffer.from(INVALID_TOKEN), failure }
      throw failure
    }
    expectOwnName(bearer.user, actsAs)
    return { reply: new Uint8Array(0), ...bearer }
  }
}

function partsOf(message: string): { token: string; actsAs: string } {
  if (!message.endsWith(SEPARATOR + SEPARATOR)) malformed()
  const [header, ...pairs] = message.slice(0, -2).split(SEPARATOR)
  const [, actsAs = ''] = HEADER.exec(header) ?? malformed()
  const auths = pairs.filter(pair => pair.startsWith('auth='))
  if (auths.length !== 1 || !pairs.every(pair => PAIR.test(pair))) malformed()
  const [, scheme, token] = AUTH.exec(auths[0]) ?? malformed()
  if (scheme.toLowerCase() !== 'bearer') malformed()
  return { token, actsAs: unescapedName(actsAs, malformed) }
}

function malformed(): never {
  throw new LoginError('protocol', 'a message is not that of OAUTHBEARER')
}
