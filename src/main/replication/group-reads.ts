/**
 * Linearizable reads of one group that wait for the index that they must see. Reads of one turn of
 * the event loop share a question to the leader, and its promise. A question or its answer may be
 * lost, or only slow. So an overdue question is kept, and a further one is asked.
 *
 * Invariant: an answer releases the reads of its own question and of earlier ones, which all began
 * before it was asked. It never releases a later read, which may have to see a newer write.
 */
import { MetastoreError } from '../../codec/errors.ts'

/** Ticks after which the newest question is followed by another. */
const OVERDUE_TICKS = 3

/** All reads of a turn. */
class Waiter {
  resolve: (index: number) => void = () => {}
  reject: (error: Error) => void = () => {}
  ticks = 0
  readonly index: Promise<number> = new Promise((resolve, reject) => {
    this.resolve = resolve
    this.reject = reject
  })
}

export class GroupReads {
  readonly #ask: (context: number) => boolean
  /** By context, ascending. A question that only follows an overdue one has no waiters. */
  readonly #asked = new Map<number, Waiter[]>()
  #ticksSinceQuestion = 0
  #unasked: Waiter[] = []
  readonly #ticksMax: number
  /** The waiter of this turn, also in #unasked. */
  #newest: Waiter | undefined
  #context: number
  #failure: Error | undefined

  /**
   * @param ask puts a question to the core; false when it knows no leader
   * @param firstContext this and the next numbers were never used by this node, restarts included
   * @param ticksMax a read is refused after so many: without a leader reads must not pile up
   */
  constructor(ask: (context: number) => boolean, firstContext: number, ticksMax: number) {
    this.#ask = ask
    this.#context = firstContext
    this.#ticksMax = ticksMax
  }

  /** Asks with the next send(). Rejects with UNAVAILABLE when the leader does not answer. */
  ask(): Promise<number> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    if (this.#newest === undefined) {
      this.#newest = new Waiter()
      this.#unasked.push(this.#newest)
    }
    return this.#newest.index
  }

  /** Whether no read waits. */
  get isIdle(): boolean {
    return this.#unasked.length === 0 && this.#asked.size === 0
  }

  send(): void {
    this.#newest = undefined
    const isOverdue = this.#asked.size > 0 && this.#ticksSinceQuestion >= OVERDUE_TICKS
    if (this.#unasked.length === 0 && !isOverdue) return
    const context = this.#context++
    // Without a leader the reads wait for the next tick.
    if (!this.#ask(context)) return
    this.#asked.set(context, this.#unasked)
    this.#ticksSinceQuestion = 0
    this.#unasked = []
  }

  /** The answer to a question. Duplicates are ignored. */
  release(context: number, index: number): void {
    if (!this.#asked.has(context)) return
    for (const asked of this.#asked.keys()) {
      if (asked > context) break
      for (const { resolve } of this.#take(asked)) resolve(index)
    }
  }

  /** The question is lost, for example because the leader has changed: it is asked again. */
  drop(context: number): void {
    this.#unasked.push(...this.#take(context))
  }

  #take(context: number): readonly Waiter[] {
    const waiters = this.#asked.get(context)
    this.#asked.delete(context)
    return waiters ?? []
  }

  tick(): void {
    this.#unasked = this.#refuseOld(this.#unasked)
    this.#ticksSinceQuestion++
    let isAwaited = false
    for (const [context, waiters] of this.#asked) {
      const left = this.#refuseOld(waiters)
      isAwaited ||= left.length > 0
      if (isAwaited) this.#asked.set(context, left)
      else this.#asked.delete(context)
    }
  }

  /** @returns the others */
  #refuseOld(waiters: readonly Waiter[]): Waiter[] {
    return waiters.filter(waiter => {
      if (++waiter.ticks < this.#ticksMax) return true
      waiter.reject(new MetastoreError('UNAVAILABLE', 'no leader has confirmed the read in time'))
      return false
    })
  }

  /** Rejects all reads, also later ones. */
  fail(error: Error): void {
    this.#failure ??= error
    for (const context of this.#asked.keys()) this.drop(context)
    for (const { reject } of this.#unasked.splice(0)) reject(error)
    this.#newest = undefined
  }
}
