/**
 * The frames of one login: ApiVersions, SaslHandshake, and then the tokens of the mechanism. After
 * version 1 of the handshake they come in SaslAuthenticate, and after version 0 as bare frames.
 *
 * Invariants
 *  1. No other request is decoded, and each frame is answered before the next one is read.
 *  2. The first failure ends the login. Its answer and its time do not tell the cause.
 */
import { clock, sleep } from 'waymark/internal'
import { LoginError, type Stranger } from '../../network/stranger.ts'
import { APIS, type RequestOf, type ResponseOf } from '../../protocol/apis.ts'
import { ERROR } from '../../protocol/errors.ts'
import { WireWriter } from '../../protocol/wire.ts'
import type { Step } from '../../requests/request.ts'
import type { Exchange } from '../logins/exchange.ts'
import type { SaslMechanism } from '../logins/listener-options.ts'

/** A login takes at most five, with one ApiVersions that is too new. */
const FRAMES_MAX = 8
/** A failure is told so long after its token came, however long the check has taken until then. */
const FAILURE_MS = 100
/** Kafka's words, which some clients look for. */
const FAILED = 'Authentication failed: Invalid username or password'

const API_VERSIONS = APIS.ApiVersions.request.api
const HANDSHAKE = APIS.SaslHandshake.request.api
const AUTHENTICATE = APIS.SaslAuthenticate.request.api

type Answer = readonly Uint8Array[] | undefined

export interface SaslSettings {
  readonly mechanisms: readonly SaslMechanism[]
  exchangeOf(mechanism: SaslMechanism): Exchange
  /** As serveRequest(). */
  serve(frame: Buffer, login: Step): Promise<Answer>
}

export interface LoggedIn {
  readonly user: string
  readonly mechanism: SaslMechanism
}

export class SaslLogin {
  readonly #stranger: Stranger
  readonly #settings: SaslSettings
  #chosen: { mechanism: SaslMechanism; exchange: Exchange; isBare: boolean } | undefined
  #outcome: LoggedIn | LoginError | undefined

  constructor(stranger: Stranger, settings: SaslSettings) {
    this.#stranger = stranger
    this.#settings = settings
  }

  /** @throws LoginError, ProtocolError; AbortError when the connection ends */
  async run(): Promise<LoggedIn> {
    const stranger = this.#stranger
    for (let count = 0; count < FRAMES_MAX; count++) {
      const frame = await stranger.read()
      stranger.waitsSince = undefined
      const answer = await (this.#chosen?.isBare ? this.#bare(frame) : this.#request(frame))
      stranger.waitsSince = clock.monotonicMs()
      if (answer !== undefined) await stranger.write(answer)
      if (this.#outcome instanceof LoginError) throw this.#outcome
      if (this.#outcome !== undefined) return this.#outcome
    }
    throw new LoginError('protocol', `the client has not logged in within ${FRAMES_MAX} requests`)
  }

  #request(frame: Buffer): Promise<Answer> {
    const due = this.#chosen === undefined ? [API_VERSIONS, HANDSHAKE] : [AUTHENTICATE]
    if (frame.length < 2 || !due.includes(frame.readInt16BE())) {
      throw new LoginError('protocol', 'the client has sent another request before its login')
    }
    return this.#settings.serve(frame, async ({ name, content, client }, next) => {
      if (name === 'ApiVersions') return await next()
      if (name === 'SaslHandshake') {
        return this.#handshake(content as RequestOf<'SaslHandshake'>, client.version)
      }
      return await this.#authenticate(content as RequestOf<'SaslAuthenticate'>)
    })
  }

  #handshake(request: RequestOf<'SaslHandshake'>, version: number): ResponseOf<'SaslHandshake'> {
    const mechanisms = [...this.#settings.mechanisms]
    const mechanism = mechanisms.find(offered => offered === request.mechanism)
    if (mechanism === undefined) {
      this.#fail(new LoginError('mechanism', `the listener offers only ${mechanisms.join(', ')}`))
      return { errorCode: ERROR.UNSUPPORTED_SASL_MECHANISM, mechanisms }
    }
    const exchange = this.#settings.exchangeOf(mechanism)
    this.#chosen = { mechanism, exchange, isBare: version === 0 }
    return { errorCode: ERROR.NONE, mechanisms }
  }

  async #authenticate({
    authBytes: token,
  }: RequestOf<'SaslAuthenticate'>): Promise<ResponseOf<'SaslAuthenticate'>> {
    const reply = await this.#step(Buffer.from(token))
    return {
      errorCode: reply === undefined ? ERROR.SASL_AUTHENTICATION_FAILED : ERROR.NONE,
      errorMessage: reply === undefined ? FAILED : null,
      authBytes: reply ?? new Uint8Array(0),
      sessionLifetimeMs: 0,
    }
  }

  /** A bare frame has no place for an error, so a failure gets no answer. */
  async #bare(token: Buffer): Promise<Answer> {
    const reply = await this.#step(token)
    if (reply === undefined) return undefined
    const writer = new WireWriter()
    writer.int32(reply.length)
    writer.raw(reply)
    return writer.take()
  }

  /** @returns the broker's token; undefined: the login has failed */
  async #step(token: Buffer): Promise<Uint8Array | undefined> {
    const { mechanism, exchange } = this.#chosen as { mechanism: SaslMechanism; exchange: Exchange }
    const failsAt = clock.monotonicMs() + FAILURE_MS
    try {
      const { reply, user } = await exchange.step(token)
      if (user !== undefined) this.#outcome = { user, mechanism }
      return reply
    } catch (error) {
      if (error instanceof LoginError) this.#fail(error)
      else if (!this.#stranger.isClosed) throw error
      // A client that has failed must not keep its place while others need one.
      this.#stranger.waitsSince = Number.NEGATIVE_INFINITY
      const { signal } = this.#stranger
      // The sleep fails when the connection has ended, and nobody waits for the answer then.
      await sleep(Math.max(0, failsAt - clock.monotonicMs()), { signal }).catch(() => {})
      return undefined
    }
  }

  #fail(error: LoginError): void {
    this.#outcome = error
    this.#stranger.fail(error)
  }
}
