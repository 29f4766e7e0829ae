/**
 * The calls of one thread that wait for appends. It limits them, resumes the woken ones in their
 * order, and ends them with the store.
 */
import { MetastoreError } from '../../codec/errors.ts'
import { Queue } from './queue.ts'
import { SharedThread } from './shared-thread.ts'

export const WAITS_MAX = 100_000
/** The partitions of all waiting calls together. */
export const WAITED_PARTITIONS_MAX = 1_000_000
const RETRY_AFTER_MS = 100

export interface OpenWait {
  readonly partitionCount: number
  /** Follows OpenWaits.wake(), also if the wait has ended meanwhile. */
  resume(): void
  /** @param failure undefined: the call returns what it has */
  end(failure?: unknown): void
}

export class OpenWaits {
  /** These are told of end() too. */
  readonly onEnd: Set<OpenWait['end']> = new Set()
  readonly #waits = new Set<OpenWait>()
  readonly #woken = new Queue<OpenWait>()
  readonly #thread = new SharedThread()
  #partitionCount = 0
  #hasEnded = false

  get count(): number {
    return this.#waits.size
  }

  /** @returns false if the store closes, so that the call must not wait @throws OVERLOADED */
  add(wait: OpenWait): boolean {
    if (this.#hasEnded) return false
    const partitionCount = this.#partitionCount + wait.partitionCount
    if (this.#waits.size === WAITS_MAX || partitionCount > WAITED_PARTITIONS_MAX) {
      const message =
        `${this.#waits.size} fetches wait for ${this.#partitionCount} partitions on this thread; ` +
        `the limits are ${WAITS_MAX} and ${WAITED_PARTITIONS_MAX}`
      throw new MetastoreError('OVERLOADED', message, { details: { retryAfterMs: RETRY_AFTER_MS } })
    }
    this.#partitionCount = partitionCount
    this.#waits.add(wait)
    return true
  }

  remove(wait: OpenWait): void {
    if (this.#waits.delete(wait)) this.#partitionCount -= wait.partitionCount
  }

  /** Resumes the wait after the present step. Many woken waits let the event loop turn. */
  wake(wait: OpenWait): void {
    this.#woken.push(wait)
    if (this.#woken.length === 1) void this.#resumeAll()
  }

  async #resumeAll(): Promise<void> {
    for (let wait = this.#woken.peek(); wait !== undefined; wait = this.#woken.peek()) {
      // The callers of earlier waits go on meanwhile, so their time counts too.
      await (this.#thread.isOverdue(wait.partitionCount)
        ? this.#thread.later(undefined)
        : undefined)
      wait.resume()
      this.#woken.shift()
    }
  }

  /** @param failure undefined: the store closes in order */
  end(failure?: MetastoreError): void {
    this.#hasEnded = true
    for (const wait of this.#waits) wait.end(failure)
    for (const onEnd of this.onEnd) onEnd(failure)
  }
}
