/**
 * Runs the periodic duties that are overdue soon after the start, because a broker that restarts
 * often may never reach their timers. They run one after the other, and a duty is overdue at no
 * more than one start in each of its periods.
 */
import type { Logger, Metastore } from 'waymark'
import { clock, type Timer } from 'waymark/internal'

/** The first clients are served before. */
const ALONE_MS = 1000
/** After so many election timeouts, the other members have given this broker its shards back. */
const MEMBER_TIMEOUTS = 10

export interface Duty {
  readonly periodMs: number
  run(): Promise<void>
}

export class OverdueDuties {
  readonly #timer: Timer
  #isClosed = false

  constructor(store: Metastore, duties: readonly Duty[], isAlone: boolean, logger: Logger) {
    const delayMs = isAlone ? ALONE_MS : MEMBER_TIMEOUTS * store.electionTimeoutMs
    // A duty with a shorter period has run by then.
    const overdue = duties.filter(
      ({ periodMs }) => periodMs > delayMs && store.isOverdue(Math.ceil(periodMs)),
    )
    this.#timer = clock.setTimeout(() => void this.#run(overdue, logger), delayMs).unref()
  }

  /** No further duty begins. The one in flight ends with the part that owns it. */
  close(): void {
    this.#isClosed = true
    clock.clear(this.#timer)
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
