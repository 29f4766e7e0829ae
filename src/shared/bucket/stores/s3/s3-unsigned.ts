/**
 * Leaves large bodies out of the signature (UNSIGNED-PAYLOAD), because their SHA-256 can cost more
 * than all the rest of a put.
 *
 * Invariants
 *  1. The service verifies a signed checksum of each body: its SHA-256, or over TLS its CRC32. Some
 *     services ignore a CRC32, so it counts only while their answers repeat it.
 *  2. A bucket that takes only signed bodies fails no put.
 */
import type { S3Client } from '@aws-sdk/client-s3'
import { areSameKeys, type S3Credentials } from '../../s3-options.ts'
import { isReset, mayDemandHash, PRECONDITION_FAILED, statusOf } from './s3-errors.ts'

type Headers = Readonly<Record<string, string | undefined>>

interface Request {
  readonly protocol: string
  readonly headers: Headers
  readonly body: unknown
}

/** What a signature depends on, besides its request. */
interface Signer {
  readonly keys: S3Credentials
  readonly clockOffsetMs: number
}

const CRC32 = 'x-amz-checksum-crc32'
const UNSIGNED = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }
const UNSIGNED_BYTES_MIN = 64 * 1024
/** The SDK sets its clock by each answer. Such a step is a correction. */
const CLOCK_STEP_MS = 60_000
const PAUSE_MAX = 1024

export function leaveBodiesUnsigned(client: S3Client): void {
  const bodies = new UnsignedBodies(client)
  client.middlewareStack.add(
    next => call => {
      const request = call.request as Request
      if (request.protocol !== 'https:' || request.headers[CRC32] === undefined) return next(call)
      if (!(request.body instanceof Uint8Array)) return next(call)
      return bodies.send(request.body.length, request.headers, headers =>
        next({ ...call, request: { ...request, headers } }),
      )
    },
    // The SDK has added the CRC32 by then, and signs later.
    { step: 'build', priority: 'low' },
  )
}

class UnsignedBodies {
  readonly #client: S3Client
  #verifiesCrc32 = false
  #demandsHash = false
  /**
   * A refusal is lost if the service closes the connection while the body is on its way. So after
   * a reset, so many large bodies are signed. The pause doubles each time.
   */
  #pauseLeft = 0
  #nextPause = 1

  constructor(client: S3Client) {
    this.#client = client
  }

  async send<Result extends { response: unknown }>(
    sizeBytes: number,
    headers: Headers,
    next: (headers: Headers) => Promise<Result>,
  ): Promise<Result> {
    const sendWith = async (more: Headers): Promise<Result> => {
      const result = await next({ ...headers, ...more })
      const answered = (result.response as { headers: Headers }).headers
      this.#verifiesCrc32 = answered[CRC32] === headers[CRC32]
      return result
    }
    if (sizeBytes < UNSIGNED_BYTES_MIN || this.#demandsHash) return await sendWith({})
    if (this.#verifiesCrc32 && this.#pauseLeft === 0) return await this.#sendUnsigned(sendWith)
    const result = await sendWith({})
    if (this.#pauseLeft > 0) this.#pauseLeft--
    return result
  }

  async #sendUnsigned<Result>(sendWith: (more: Headers) => Promise<Result>): Promise<Result> {
    const signer = await this.#signer()
    try {
      const result = await sendWith(UNSIGNED)
      this.#nextPause = 1
      return result
    } catch (error) {
      if (isReset(error)) this.#pause()
      if (!mayDemandHash(error)) throw error
    }
    try {
      const result = await sendWith({})
      await this.#onHashTaken(signer)
      return result
    } catch (error) {
      // A condition is checked only for a request that is allowed.
      if (statusOf(error) === PRECONDITION_FAILED) await this.#onHashTaken(signer)
      throw error
    }
  }

  #pause(): void {
    if (this.#pauseLeft > 0) return
    this.#pauseLeft = this.#nextPause
    this.#nextPause = Math.min(PAUSE_MAX, 2 * this.#nextPause)
  }

  /** The hash has cured a refusal, unless the clock or the credentials have changed meanwhile. */
  async #onHashTaken(refused: Signer): Promise<void> {
    const now = await this.#signer().catch(() => undefined)
    if (now === undefined || !areSameKeys(now.keys, refused.keys)) return
    this.#demandsHash ||= Math.abs(now.clockOffsetMs - refused.clockOffsetMs) < CLOCK_STEP_MS
  }

  async #signer(): Promise<Signer> {
    const { config } = this.#client
    return { keys: await config.credentials(), clockOffsetMs: config.systemClockOffset }
  }
}
