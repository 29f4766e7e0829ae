/** Makes the clients of one listener prove who they are: by TLS, then by SASL. */

import { SCRAMS } from '../logins/credentials.ts'
import type { CheckedListener, SaslMechanism } from '../logins/listener-options.ts'
import type { PlainLogins } from '../logins/plain.ts'
import { ScramExchange } from '../logins/scram.ts'
import type { TlsFront } from '../logins/tls-front.ts'
import type { Users } from '../logins/users.ts'
import { ANONYMOUS, type Identity } from '../network/identity.ts'
import type { Guard } from '../network/listener.ts'
import { LoginError, type Stranger } from '../network/stranger.ts'
import type { BrokerContext } from '../requests/context.ts'
import { around, serveRequest } from '../requests/serve.ts'
import type { Faults } from '../testing/faults.ts'
import { SaslLogin } from './sasl-login.ts'

/** The parts that all listeners with SASL share. */
export interface SaslParts {
  readonly users: Users
  readonly plain: PlainLogins
  readonly faults: Faults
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
  }

  async identify(stranger: Stranger): Promise<Identity> {
    const { name: listener, sasl: mechanisms } = this.#listener
    const subject = await this.#tls?.secure(stranger)
    if (mechanisms !== undefined) return await this.#logIn(stranger, mechanisms)
    if (subject === '') throw new LoginError('tls', "the client's certificate has no subject")
    return { listener, principal: subject === undefined ? ANONYMOUS : `User:${subject}` }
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
        const intercept = around(faults.interceptorOf(broker, stranger), login)
        return serveRequest(broker, frame, { ...origin, isClosed: stranger.isClosed }, intercept)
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
