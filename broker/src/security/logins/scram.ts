/**
 * The broker's side of SCRAM (RFC 5802 and 7677), without channel binding.
 *
 *   client   n,,n={user},r={client's nonce}
 *   broker   r={both nonces},s={salt},i={iterations}
 *   client   c=biws,r={both nonces},p={proof}
 *   broker   v={signature}
 */
import { randomBytes } from 'node:crypto'
import { LoginError } from '../../network/stranger.ts'
import { digest, hmac, type Scram } from './credentials.ts'
import {
  type Claim,
  type Credentials,
  type Exchange,
  expectKey,
  expectOwnName,
  type Step,
  unescapedName,
} from './exchange.ts'

/** Extensions may follow the nonce, and are ignored. */
const FIRST = /^([ny],(?:a=([^,]+))?,)(n=([^,]+),r=([!-+\--~]{1,1024})(?:,.*)?)$/s
const FINAL = /^(c=([^,]+),r=([^,]+)(?:,.*)?),p=([^,]+)$/s

interface Begun extends Claim {
  /** The first message's header in base64, which the final one repeats. */
  readonly binding: string
  readonly nonce: string
  /** The first messages of both sides, as they are signed. */
  readonly said: string
}

export class ScramExchange implements Exchange {
  readonly #scram: Scram
  readonly #users: Credentials
  readonly #ownNonce: string
  #begun: Begun | undefined

  constructor(scram: Scram, users: Credentials, nonce: string = randomBytes(18).toString('hex')) {
    this.#scram = scram
    this.#users = users
    this.#ownNonce = nonce
  }

  step(token: Buffer): Step {
    const message = token.toString()
    return this.#begun === undefined ? this.#begin(message) : this.#finish(this.#begun, message)
  }

  #begin(message: string): Step {
    const [, header, actsAs = '', bare, name, clientNonce] = FIRST.exec(message) ?? malformed()
    const user = unescapedName(name, malformed)
    expectOwnName(user, unescapedName(actsAs, malformed))
    const scram = this.#scram
    const credential = this.#users.credentialOf(scram, user)
    const nonce = clientNonce + this.#ownNonce
    const reply = `r=${nonce},s=${base64(credential.salt)},i=${credential.iterations}`
    const binding = base64(Buffer.from(header))
    this.#begun = { scram, user, credential, binding, nonce, said: `${bare},${reply}` }
    return { reply: Buffer.from(reply) }
  }

  #finish(begun: Begun, message: string): Step {
    const [, withoutProof, binding, nonce, proofText] = FINAL.exec(message) ?? malformed()
    // Before version 2.6.1, librdkafka puts its own nonce in front once more. Kafka allows that.
    if (binding !== begun.binding || !nonce.endsWith(begun.nonce)) malformed()
    const { scram, user, credential } = begun
    const signed = `${begun.said},${withoutProof}`
    const signature = hmac(scram, credential.storedKey, signed)
    const proof = Buffer.from(proofText, 'base64')
    if (proof.length !== signature.length) malformed()
    const clientKey = proof.map((byte, i) => byte ^ signature[i])
    expectKey(this.#users, begun, digest(scram, clientKey))
    return { reply: Buffer.from(`v=${base64(hmac(scram, credential.serverKey, signed))}`), user }
  }
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64')
}

function malformed(): never {
  throw new LoginError('protocol', 'a token is not the message of SCRAM that is due')
}
