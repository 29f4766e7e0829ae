/**
 * Retries with exponential backoff and full jitter, within one deadline. An attempt that reports
 * progress is not ended while it does. An attempt of several requests reports each response.
 */

import { type ErrorCode, MetastoreError } from '../../codec/errors.ts'
import { backoffMs } from '../backoff.ts'
import { clock, sleep, type Timer } from '../clock.ts'
import { pendingLookupNote } from '../system/name-lookup.ts'

export interface RetryOptions {
  /** For all attempts and pauses together, in milliseconds. */
  readonly deadlineMs: number
  /** For one attempt; default: the rest of the deadline. */
  readonly attemptTimeoutMs?: number
  /** Default: as many as the deadline allows. */
  readonly attemptsMax?: number
  /** The longest first pause; it doubles with every attempt. Default 50. */
  readonly baseDelayMs?: number
  /** No pause is longer; default 5000. */
  readonly maxDelayMs?: number
  /** Ends attempt and pause at once; the rejection is the signal's reason. */
  readonly signal?: AbortSignal
  /** Default: `isRetryable`. */
  readonly isRetryable?: (error: unknown) => boolean
  /** Default Math.random; for tests. */
  readonly random?: () => number
}

/**
 * For the requests that acknowledgements wait for: the put of records, and that of a tail with the
 * reads before it. In a bucket that throttles, they come back sooner than reads and upkeep.
 */
export const AWAITED_PAUSES = { maxDelayMs: 1000 } as const

type Call<T> = (signal: AbortSignal, onProgress: () => void) => Promise<T>

/** The longest time that a timer of Node can wait. */
const TIMER_MS_MAX = 2 ** 31 - 1

/**
 * The time in which so many attempts made progress does not count towards the deadline. A transfer
 * that always breaks off after a while must come to an end too.
 */
const UNCOUNTED_ATTEMPTS = 2

/** One throttled request is chance. From the second on, the pause doubles so many times more. */
const THROTTLED_DOUBLINGS = 2

const STEP_ATTEMPTS_MAX = 4

const FINAL_CODES: ReadonlySet<ErrorCode> = new Set([
  'INVALID_REQUEST',
  'CONFLICT',
  'CLOSED',
  'CORRUPTION',
  'NEWER_FORMAT',
])

/**
 * False for the codes above, and for an error with `details.isRefusal`: for example, a store
 * refuses access until its permissions are changed. Errors of other packages are retried, because
 * failed connections look like any of them.
 */
export function isRetryable(error: unknown): boolean {
  if (!(error instanceof MetastoreError)) return true
  const { isRefusal } = (error.details ?? {}) as { isRefusal?: boolean }
  return !FINAL_CODES.has(error.code) && isRefusal !== true
}

/** Whether the bucket asks for fewer requests. S3 and Azure answer 503 then, and Google 429. */
export function isThrottling(error: unknown): boolean {
  const { details } = (error ?? {}) as { details?: { status?: unknown; code?: unknown } | null }
  // A single key of DeleteObjects has no status.
  return details?.status === 429 || details?.status === 503 || details?.code === 'SlowDown'
}

/**
 * Calls until one attempt succeeds. An attempt must end when its signal aborts; one that ignores
 * the signal is abandoned, and may still take effect.
 * @throws UNAVAILABLE after the deadline or the last attempt (cause: the last failure); the error
 *   itself when it is not retryable; the signal's reason when aborted
 */
export async function withRetry<T>(options: RetryOptions, call: Call<T>): Promise<T> {
  const { deadlineMs, attemptTimeoutMs = Infinity, attemptsMax = Infinity } = options
  const { baseDelayMs = 50, maxDelayMs = 5_000, random = Math.random, signal } = options
  let endsAt = clock.monotonicMs() + deadlineMs
  /** The deadline usually ends the last attempt before it can report the cause. */
  let reported: unknown
  for (let count = 1, leftMs = Math.max(0, deadlineMs); ; count++) {
    signal?.throwIfAborted()
    const attempt = new Attempt()
    try {
      return await attempt.run(call, Math.min(attemptTimeoutMs, leftMs), signal)
    } catch (error) {
      signal?.throwIfAborted()
      if (!(options.isRetryable ?? isRetryable)(error)) throw error
      if (count <= UNCOUNTED_ATTEMPTS) endsAt += attempt.movedAt - attempt.startedAt
      const doublings = count > 1 && isThrottling(error) ? count + THROTTLED_DOUBLINGS : count
      const pauseMs = random() * backoffMs(doublings, baseDelayMs, maxDelayMs)
      const isLate = clock.monotonicMs() + pauseMs >= endsAt
      if (!attempt.isStopped) reported = error
      if (count >= attemptsMax || isLate) throw givenUp(count, deadlineMs, error, reported)
      await sleep(Math.min(pauseMs, TIMER_MS_MAX), { signal })
      // On a busy thread, the pause may have lasted beyond the deadline.
      leftMs = endsAt - clock.monotonicMs()
      if (leftMs <= 0) throw givenUp(count, deadlineMs, error, reported)
    }
  }
}

/** Repeats one of a call's many requests a few times: to begin the call again would cost more. */
export function withFewRetries<T>(
  signal: AbortSignal | undefined,
  step: () => Promise<T>,
): Promise<T> {
  const options = { deadlineMs: Number.POSITIVE_INFINITY, attemptsMax: STEP_ATTEMPTS_MAX }
  return withRetry(signal === undefined ? options : { ...options, signal }, step)
}

/** One call. It makes a single AbortSignal: they are slow to make and to abort. */
class Attempt {
  readonly startedAt = clock.monotonicMs()
  /** When the call last moved bytes. */
  movedAt = this.startedAt
  readonly #stopping = new AbortController()
  #reject: ((reason: unknown) => void) | undefined
  #timer: Timer | undefined

  get isStopped(): boolean {
    return this.#stopping.signal.aborted
  }

  /** Rejects at the signal, or after `timeoutMs` without progress, even if the call goes on. */
  async run<T>(call: Call<T>, timeoutMs: number, signal: AbortSignal | undefined): Promise<T> {
    // AbortSignal.any would leave an entry in the long-lived signal for every attempt.
    const onAbort = (): void => this.#stop(signal?.reason)
    const onProgress = (): void => {
      this.movedAt = clock.monotonicMs()
    }
    const stopped = new Promise<never>((_resolve, reject) => {
      this.#reject = reject
    })
    signal?.addEventListener('abort', onAbort)
    try {
      this.#watch(timeoutMs, timeoutMs)
      return await Promise.race([call(this.#stopping.signal, onProgress), stopped])
    } finally {
      signal?.removeEventListener('abort', onAbort)
      clock.clear(this.#timer)
    }
  }

  #watch(timeoutMs: number, waitMs: number): void {
    const seen = this.movedAt
    const look = (): void => {
      const leftMs = this.movedAt === seen ? 0 : this.movedAt + timeoutMs - clock.monotonicMs()
      if (leftMs > 0) this.#watch(timeoutMs, leftMs)
      else this.#stop(stalled(timeoutMs))
    }
    this.#timer = clock.setTimeout(look, Math.min(waitMs, TIMER_MS_MAX))
  }

  #stop(reason: unknown): void {
    this.#reject?.(reason)
    this.#stopping.abort(reason)
  }
}

function stalled(timeoutMs: number): MetastoreError {
  const text = `no response within ${Math.ceil(timeoutMs)} ms${pendingLookupNote()}`
  return new MetastoreError('UNAVAILABLE', text)
}

/** @param reported the last error that the call itself has given */
function givenUp(
  attempts: number,
  deadlineMs: number,
  cause: unknown,
  reported: unknown,
): MetastoreError {
  const reason = cause instanceof Error ? cause.message : String(cause)
  const earlier =
    reported instanceof Error && reported !== cause ? `; before that: ${reported.message}` : ''
  return new MetastoreError(
    'UNAVAILABLE',
    `given up after ${attempts} attempts (deadline ${deadlineMs} ms): ${reason}${earlier}`,
    { details: { attempts }, cause },
  )
}
