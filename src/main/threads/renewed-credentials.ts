/**
 * The credentials of a caller's provider, for all I/O threads of a pool.
 *
 * Invariants
 *  1. One call of the provider is awaited at a time, and the next begins PAUSE_MS after it at the
 *     earliest, however many threads and requests ask.
 *  2. While the credentials hold and S3 takes them, no request waits for the provider, and none
 *     fails because the provider does.
 *  3. Credentials that arrive after the timeout are kept, unless a later call has brought some.
 */
import {
  areSameKeys,
  type S3Credentials,
  type S3CredentialsProvider,
  type S3Options,
} from '../../shared/bucket/s3-options.ts'
import { clock } from '../../shared/clock.ts'
import { waitUntil } from '../base/waits.ts'
import { checkProvided } from '../options/s3-credentials.ts'
import { ProviderSettings } from './provider-settings.ts'

/** As in the AWS SDK. Credentials that live shorter are renewed after half of their time. */
const AHEAD_MS = 5 * 60_000
const PAUSE_MS = 1000
const TIMEOUT_MS = 10_000

export class RenewedCredentials {
  readonly #provider: S3CredentialsProvider
  readonly #settings: ProviderSettings
  #held: { credentials: S3Credentials; renewAt: number; expiresAt: number } | undefined
  /** The last call of the provider. */
  #renewal: Promise<S3Credentials> | undefined
  #pausedUntil = 0
  /** The calls of the provider so far, and the number of the call whose credentials are held. */
  #calls = 0
  #heldCall = 0

  constructor(provider: S3CredentialsProvider, options: S3Options = {}) {
    this.#provider = provider
    this.#settings = new ProviderSettings(options)
  }

  close(): void {
    this.#settings.close()
  }

  /**
   * @param refused the result of an earlier call, if S3 has refused it
   * @throws an Error with the name NoCredentials, or BadCredentials if waiting does not help
   */
  async get(refused?: S3Credentials): Promise<S3Credentials> {
    const [held, now] = [this.#held, clock.wallMs()]
    if (held === undefined || now >= held.expiresAt) return await this.#renew(false)
    if (refused && areSameKeys(refused, held.credentials)) return await this.#renew(true)
    // Invariant 2. If the provider still fails at the expiry, requests report its error.
    if (now >= held.renewAt) this.#renew(false).catch(() => {})
    return held.credentials
  }

  #renew(forceRefresh: boolean): Promise<S3Credentials> {
    if (this.#renewal === undefined || clock.monotonicMs() >= this.#pausedUntil) {
      this.#pausedUntil = Infinity
      this.#renewal = this.#ask(forceRefresh).finally(() => {
        this.#pausedUntil = clock.monotonicMs() + PAUSE_MS
      })
    }
    return this.#renewal
  }

  async #ask(forceRefresh: boolean): Promise<S3Credentials> {
    const provide = async (): Promise<S3Credentials> => {
      const callerClientConfig = await this.#settings.get()
      return await this.#provider({
        forceRefresh,
        ...(callerClientConfig && { callerClientConfig }),
      })
    }
    const call = ++this.#calls
    const providing = provide()
    const provided = await inTime(providing).catch(error => {
      // Invariant 3. No request waits for a late failure.
      providing.then(late => this.#hold(late, call)).catch(() => {})
      const reason = (error as Error | undefined)?.message ?? String(error)
      throw named('NoCredentials', `the provider in s3.credentials has failed: ${reason}`)
    })
    return this.#hold(provided, call)
  }

  #hold(provided: S3Credentials, call: number): S3Credentials {
    let credentials: S3Credentials
    try {
      credentials = checkProvided(provided)
    } catch (error) {
      throw named('BadCredentials', (error as Error).message)
    }
    if (call < this.#heldCall) return credentials
    this.#heldCall = call
    const expiresAt = credentials.expiration?.getTime() ?? Infinity
    const renewAt = expiresAt - Math.min(AHEAD_MS, (expiresAt - clock.wallMs()) / 2)
    this.#held = { credentials, renewAt, expiresAt }
    return credentials
  }
}

async function inTime<T>(answer: Promise<T>): Promise<T> {
  if (await waitUntil(clock.monotonicMs() + TIMEOUT_MS, answer, false)) return await answer
  throw new Error(`it has not responded in ${TIMEOUT_MS} ms`)
}

function named(name: string, message: string): Error {
  return Object.assign(new Error(message), { name })
}
