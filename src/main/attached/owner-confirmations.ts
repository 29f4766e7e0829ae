/**
 * How an attached thread learns that the node's replica of a shard is new enough: by the lease that
 * the owner has published in shared memory, or else by a question to the owner.
 *
 * Invariants
 *  1. The lease is checked after the read was called, and before its search.
 *  2. The lease's end is a time of the owner's clock. All threads share one monotonic clock, but on
 *     some runtimes each counts from its own start. So the thread adds an upper bound of that
 *     difference, which each response of the owner narrows. An error only shortens the lease.
 *  3. A read shares only a question that is posted after its call.
 */
import { clock } from '../../shared/clock.ts'
import type { ShardWords } from '../../shared/threads/shard-words.ts'
import type { OwnerLine } from './owner-line.ts'

export class OwnerConfirmations {
  readonly #shard: number
  readonly #words: Pick<ShardWords, 'leaseEndMs'>
  readonly #line: Pick<OwnerLine, 'call'>
  /** The owner's clock is at most so far ahead of this thread's. */
  #aheadMs = Number.POSITIVE_INFINITY
  /** The questions of this turn, by Number(isOptional). */
  readonly #unposted: (Promise<number> | undefined)[] = [undefined, undefined]

  constructor(shard: number, words: Pick<ShardWords, 'leaseEndMs'>, line: Pick<OwnerLine, 'call'>) {
    this.#shard = shard
    this.#words = words
    this.#line = line
  }

  get hasLease(): boolean {
    const { leaseEndMs } = this.#words
    return leaseEndMs > 0 && clock.monotonicMs() + this.#aheadMs < leaseEndMs
  }

  /** ReadSite.confirm(). */
  confirm(isOptional: boolean): Promise<number> {
    const question = this.#unposted[Number(isOptional)] ?? this.#ask(isOptional)
    this.#unposted[Number(isOptional)] = question
    return question
  }

  async #ask(isOptional: boolean): Promise<number> {
    await Promise.resolve()
    this.#unposted[Number(isOptional)] = undefined
    const askedAt = clock.monotonicMs()
    const [outcome, receivedAt] = await this.#line.call('confirm', this.#shard, isOptional)
    this.#aheadMs = Math.min(this.#aheadMs, receivedAt - askedAt)
    return outcome
  }
}
