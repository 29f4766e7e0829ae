/**
 * Logs why requests were refused. Most answers have room for a code only, and many clients drop the
 * message of the others. Clients repeat what was refused, so the lines of each kind are limited.
 */
import type { Logger } from 'waymark'
import { clock } from 'waymark/internal'
import type { LoginError } from '../network/stranger.ts'
import type { ApiName } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'

/** The most lines logged for one API and code in an interval. */
const LINES_MAX = 10
const INTERVAL_MS = 60_000
/** A client's text is cut to this length in the log. */
const TEXT_LENGTH_MAX = 256

/** These happen to healthy clients, and the code says all: they are logged at the level debug. */
const ORDINARY: ReadonlySet<ErrorCode> = new Set([
  ERROR.OFFSET_OUT_OF_RANGE,
  ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  ERROR.UNKNOWN_TOPIC_ID,
  ERROR.TOPIC_ALREADY_EXISTS,
  ERROR.FENCED_LEADER_EPOCH,
  ERROR.UNKNOWN_LEADER_EPOCH,
  ERROR.NOT_COORDINATOR,
  ERROR.REBALANCE_IN_PROGRESS,
  ERROR.MEMBER_ID_REQUIRED,
  ERROR.UNKNOWN_MEMBER_ID,
  ERROR.ILLEGAL_GENERATION,
  ERROR.FENCED_MEMBER_EPOCH,
  ERROR.STALE_MEMBER_EPOCH,
  ERROR.GROUP_ID_NOT_FOUND,
  ERROR.NON_EMPTY_GROUP,
  ERROR.CONCURRENT_TRANSACTIONS,
  ERROR.TRANSACTIONAL_ID_NOT_FOUND,
])

export interface Refusal {
  /** NONE: nothing was refused. */
  readonly errorCode: ErrorCode
  readonly errorMessage: string | null
}

export const DONE: Refusal = { errorCode: ERROR.NONE, errorMessage: null }

/** A refused attempt has no result. */
type Attempted<T> = [outcome: Refusal, result?: T]

/** Does one of the things that a request asks for, and tells how it went. */
export async function attempt<T>(action: () => Promise<T>): Promise<Attempted<T>> {
  try {
    return [DONE, await action()]
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error
    return [{ errorCode: error.code, errorMessage: error.message }]
  }
}

/** The sender of a request. */
interface Client {
  readonly version: number
  readonly clientId: string
  readonly host: string
}

interface Lines {
  /** When the interval began. */
  since: number
  written: number
  /** Since the last line. */
  leftOut: number
}

export class RefusalLog {
  readonly #logger: Logger
  readonly #lines = new Map<string, Lines>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** @param subject the topic, partition or group that was refused */
  add(api: ApiName, client: Client, { errorCode, errorMessage }: Refusal, subject = ''): void {
    const leftOut = errorCode === ERROR.NONE ? undefined : this.#take(`${api} ${errorCode}`)
    if (leftOut === undefined) return
    const details = {
      api,
      version: client.version,
      client: client.host,
      clientId: client.clientId.slice(0, TEXT_LENGTH_MAX),
      subject: subject.slice(0, TEXT_LENGTH_MAX),
      errorCode,
      reason: errorMessage,
      // Loggers that show only the message and `err` tell the reason too.
      err: { message: errorMessage },
      leftOut,
    }
    this.#logger[ORDINARY.has(errorCode) ? 'debug' : 'warn'](details, 'a request was refused')
  }

  /** As the function attempt(), and logs a refusal. */
  async attempt<T>(
    api: ApiName,
    client: Client,
    subject: string,
    action: () => Promise<T>,
  ): Promise<Attempted<T>> {
    const attempted = await attempt(action)
    this.add(api, client, attempted[0], subject)
    return attempted
  }

  /** A connection was closed in place of an answer. @param client its host, if it is known */
  addClosed(err: unknown, client: string | undefined): void {
    // By the name of the error, so that bad requests do not hide a defect.
    const leftOut = this.#take(String((err as Error | undefined)?.name))
    if (leftOut === undefined) return
    this.#logger.warn({ err, client, leftOut }, 'a connection was closed')
  }

  addFailedLogin({ reason, message }: LoginError, listener: string, client: string): void {
    const leftOut = this.#take(`login ${reason}`)
    if (leftOut === undefined) return
    this.#logger.warn(
      { listener, client, reason, err: { message }, leftOut },
      'a client has failed to authenticate',
    )
  }

  /** @returns the lines that were left out before this one; undefined: leave it out too */
  #take(kind: string): number | undefined {
    const now = clock.monotonicMs()
    const lines = this.#lines.get(kind) ?? { since: now, written: 0, leftOut: 0 }
    this.#lines.set(kind, lines)
    if (now >= lines.since + INTERVAL_MS) {
      lines.since = now
      lines.written = 0
    }
    if (lines.written === LINES_MAX) {
      lines.leftOut++
      return undefined
    }
    const { leftOut } = lines
    lines.written++
    lines.leftOut = 0
    return leftOut
  }
}
