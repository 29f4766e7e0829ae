/** The tokens of one login, whatever its mechanism. */
import { timingSafeEqual } from 'node:crypto'
import { LoginError } from '../../network/stranger.ts'
import type { Credential, Scram } from './credentials.ts'
import type { Users } from './users.ts'

export type Credentials = Pick<Users, 'find' | 'credentialOf'>

export interface Step {
  readonly reply: Uint8Array
  /** Set when the login is complete. */
  readonly user?: string
  /** When the user's credential ends, by clock.wallMs(). */
  readonly expiresAt?: number
  /** The login has failed, and the reply tells the client so. */
  readonly failure?: LoginError
}

export interface Exchange {
  /** @throws LoginError */
  step(token: Buffer): Step | Promise<Step>
}

/** A user, and the credential that a login has begun with. */
export interface Claim {
  readonly scram: Scram
  readonly user: string
  readonly credential: Credential
}

/** @param storedKey follows from the client's proof or password @throws LoginError */
export function expectKey(users: Credentials, claim: Claim, storedKey: Uint8Array): void {
  const { scram, user, credential } = claim
  const fits = timingSafeEqual(storedKey, credential.storedKey)
  const current = users.find(scram, user)
  // A credential that was replaced during the login no longer counts.
  if (fits && current === credential) return
  // An unknown name is not logged: it may be a password in the wrong field.
  const cause = current ? `the password of ${JSON.stringify(user)} is wrong` : 'the user is unknown'
  throw new LoginError('credentials', cause)
}

/** In the messages of SASL, a name has `=2C` for a comma and `=3D` for `=`. */
export function unescapedName(name: string, malformed: () => never): string {
  return name.replace(/=(2C|3D)?/g, (_, code) => (code ? (code === '2C' ? ',' : '=') : malformed()))
}

/** @param actsAs the authorization id of SASL @throws LoginError */
export function expectOwnName(user: string, actsAs: string): void {
  if (actsAs === '' || actsAs === user) return
  throw new LoginError('credentials', 'the client wants to act as another user')
}
