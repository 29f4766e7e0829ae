/**
 * Runs the periodic duties that are overdue soon after the start, because a broker that restarts
 * often may never reach their timers. They run one after the other, and a duty is overdue at no
 * more than one start in each of its periods.
 *
 * After a long stop all state of clients looks unused, so a duty that deletes it waits for them.
 */
import type { Logger, Metastore } from 'waymark'
import { clock, type Timer } from 'waymark/internal'

/** The first clients are served before. */
const ALONE_MS = 1000
/** After so many election timeouts, the other members have given this broker its shards back. */
const MEMBER_TIMEOUTS = 10
/** How long clients have to return, as with the first expiry of offsets. */
const RETURN_MS = 60_000

export interface Duty {
  readonly periodMs: number
  /** It deletes state that a returning client would use. */
  readonly waitsForClients?: boolean
  run(): Promise<void>
}

export class OverdueDuties {
  readonly #timers: readonly Timer[]
  #isClosed = false

  constructor(store: Metastore, duties: readonly Duty[], isAlone: boolean, logger: Logger) {
    const delayMs = isAlone ? ALONE_MS : MEMBER_TIMEOUTS * store.electionTimeoutMs
    // A duty with a shorter period has run by then.
    const overdue = duties.filter(
      ({ periodMs }) => periodMs > delayMs && store.isOverdue(Math.ceil(periodMs)),
    )
    const start = (some: readonly Duty[], afterMs: number): Timer =>
      clock.setTimeout(() => void this.#run(some, logger), afterMs).unref()
    const early = overdue.filter(duty => !duty.waitsForClients)
    const late = overdue.filter(duty => duty.waitsForClients)
    this.#timers = [start(early, delayMs), start(late, delayMs + RETURN_MS)]
  }

  /** No further duty begins. The one in flight ends with the part that owns it. */
  close(): void {
    this.#isClosed = true
    for (const timer of this.#timers) clock.clear(timer)
  }

  async #run(duties: readonly Duty[], logger: Logger): Promise<void> {
    for (const duty of duties) {
      if (this.#isClosed) return
      await duty.run().catch((err: unknown) => {
        logger.debug({ err }, 'overdue background maintenance has failed; the broker will retry')
      })
    }
  }
}
