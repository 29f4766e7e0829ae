/** Makes the clients of one listener prove who they are: by TLS, then by SASL. */

import type { X509Certificate } from 'node:crypto'
import { ANONYMOUS, type Identity, principalOf } from '../../network/identity.ts'
import type { Guard } from '../../network/listener.ts'
import { LoginError, type Stranger } from '../../network/stranger.ts'
import { NO_LOGGER } from '../../options/broker-options.ts'
import type { BrokerContext } from '../../requests/context.ts'
import { type OuterSteps, serveRequest } from '../../requests/serve.ts'
import { SCRAMS } from '../logins/credentials.ts'
import {
  advertisedHost,
  type CheckedListener,
  type SaslMechanism,
} from '../logins/listener-options.ts'
import type { PlainLogins } from '../logins/plain.ts'
import { ScramExchange } from '../logins/scram.ts'
import { spellingsOfSubject } from '../logins/subject.ts'
import type { TlsFront } from '../logins/tls-front.ts'
import type { Users } from '../logins/users.ts'
import { SaslLogin } from './sasl-login.ts'

/** A string of Kafka's protocol holds no more, and members of groups store their principal. */
const PRINCIPAL_BYTES_MAX = 32_767

/** The parts that all listeners with SASL share. */
export interface SaslParts {
  readonly users: Users
  readonly plain: PlainLogins
  readonly faults: OuterSteps['faults']
}

export class ListenerGuard implements Guard {
  readonly #broker: BrokerContext
  readonly #listener: CheckedListener
  readonly #tls: TlsFront | undefined
  readonly #sasl: SaslParts | undefined

  /** @param sasl undefined: no listener of the broker has SASL */
  constructor(
    broker: BrokerContext,
    listener: CheckedListener,
    tls: TlsFront | undefined,
    sasl: SaslParts | undefined,
  ) {
    this.#broker = broker
    this.#listener = listener
    this.#tls = tls
    this.#sasl = sasl
    if (tls !== undefined) report(tls, broker, listener)
  }

  async identify(stranger: Stranger): Promise<Identity> {
    const { name: listener, sasl: mechanisms } = this.#listener
    const certificate = await this.#tls?.secure(stranger)
    if (mechanisms !== undefined) return await this.#logIn(stranger, mechanisms)
    return { listener, principal: certificate ? principalOfCertificate(certificate) : ANONYMOUS }
  }

  async #logIn(stranger: Stranger, mechanisms: readonly SaslMechanism[]): Promise<Identity> {
    const broker = this.#broker
    const { users, plain, faults } = this.#sasl as SaslParts
    const listener = this.#listener.name
    const origin = { listener, principal: ANONYMOUS, remoteAddress: stranger.remoteAddress }
    const { user, mechanism } = await new SaslLogin(stranger, {
      mechanisms,
      exchangeOf(chosen) {
        const scram = SCRAMS.find(one => one.mechanism === chosen)
        if (scram !== undefined) return new ScramExchange(scram, users)
        return { step: token => plain.check(token, stranger.signal) }
      },
      serve(frame, login) {
        const connection = { ...origin, isClosed: stranger.isClosed, close: () => stranger.close() }
        return serveRequest(broker, frame, connection, { faults, login })
      },
    }).run()
    const scrams = SCRAMS.filter(one => mechanism === 'PLAIN' || one.mechanism === mechanism)
    const isRevoked = (): boolean => scrams.every(scram => users.find(scram, user) === undefined)
    return { listener, principal: `User:${user}`, isRevoked }
  }

  onFailure(error: LoginError, client: string): void {
    this.#broker.counts.failedLogins[error.reason]++
    this.#broker.refusals.addFailedLogin(error, this.#listener.name, client)
  }
}

/** Enters a listener's certificates into the broker's metrics, and their flaws into its log. */
function report(tls: TlsFront, { counts, logger }: BrokerContext, listener: CheckedListener): void {
  counts.certificateEnds.set(listener.name, () => tls.certificates.ends)
  tls.serve(advertisedHost(listener), flaw => {
    const message = `clients may fail to connect: ${flaw.message}`
    if (logger !== NO_LOGGER) logger.warn({ listener: listener.name }, message)
    else process.emitWarning(message, { code: 'WAYMARK_CERTIFICATE' })
  })
}

/** @throws LoginError */
function principalOfCertificate(certificate: X509Certificate): string {
  const refusal = (problem: string): LoginError =>
    new LoginError('tls', `the client's certificate ${problem}`)
  let spellings: string[]
  try {
    spellings = spellingsOfSubject(certificate)
  } catch (error) {
    throw error instanceof RangeError ? refusal('is not in DER') : error
  }
  if (spellings.length === 0) throw refusal('has no subject')
  const principal = principalOf(spellings.map(subject => `User:${subject}`))
  if (Buffer.byteLength(principal) > PRINCIPAL_BYTES_MAX) throw refusal('has too long a subject')
  return principal
}
