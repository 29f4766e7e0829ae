/**
 * Calls of the public API, as metrics() counts and times them and as the channel `waymark:call`
 * publishes them (docs/run/metrics.md).
 *
 * observeCalls() puts a function in front of each method. Until the store counts its calls, and
 * while the channel has no subscribers, that only calls the method and lets the event loop turn
 * (shared-thread.ts). Afterwards a lookup that memory answers costs an addition more, and any other
 * call a callback of its promise. Of frequent calls only one in TIMED_ONE_IN is timed.
 */

import { MetastoreError } from '../../codec/errors.ts'
import { clock } from '../../shared/clock.ts'
import { CALLS } from './channels.ts'
import { SharedThread } from './shared-thread.ts'

/** Calls that a broker makes thousands of times a second. */
const FREQUENT: ReadonlySet<string> = new Set([
  ...['addObjects', 'findByOffset', 'findByOffsetSync'],
  ...['records.get', 'records.getSync', 'records.batch'],
])
const TIMED_ONE_IN = 32
/**
 * Calls of a single read: when memory has answered that, the call has succeeded. They share the
 * thread by themselves, which takes less time.
 */
const LOOKUPS: ReadonlySet<string> = new Set(['findByOffset', 'records.get'])

type Method = (...args: unknown[]) => unknown

/** The names of all observed calls, by number. */
const NAMES: string[] = []
/** Whether any store of the process has counted its calls. */
let isCounting = false

/** How many reads the calling thread has answered from memory, in one store. */
interface AnsweredReads {
  readonly memory: number
}

/** The calls of one store. */
export class ObservedCalls {
  readonly clusterId: string
  readonly thread: SharedThread = new SharedThread()
  /** By number of the call; undefined until somebody wants to count. */
  counts: readonly CallCounts[] | undefined

  constructor(clusterId: string) {
    this.clusterId = clusterId
  }

  /** Counts all calls from now on. @param onTimed told how many seconds a call has taken */
  count(
    reads: AnsweredReads,
    onTimed: (call: string, seconds: number) => void,
  ): readonly CallCounts[] {
    isCounting = true
    this.counts = NAMES.map(call => new CallCounts(call, reads, onTimed))
    return this.counts
  }
}

/** The calls of one name, in one store. */
export class CallCounts {
  readonly call: string
  succeeded = 0
  /** By the code of the error. */
  readonly failed: Map<string, number> = new Map()
  readonly #reads: AnsweredReads
  readonly #onTimed: (call: string, seconds: number) => void
  readonly #timedOneIn: number
  readonly #isLookup: boolean
  #begun = 0

  constructor(
    call: string,
    reads: AnsweredReads,
    onTimed: (call: string, seconds: number) => void,
  ) {
    this.call = call
    this.#reads = reads
    this.#onTimed = onTimed
    this.#timedOneIn = FREQUENT.has(call) ? TIMED_ONE_IN : 1
    this.#isLookup = LOOKUPS.has(call)
  }

  /** Calls the method of `target`, with its four arguments. */
  run(method: Method, target: unknown, a: unknown, b: unknown, c: unknown, d: unknown): unknown {
    const startedAt = this.#begun++ % this.#timedOneIn === 0 ? clock.monotonicMs() : undefined
    const answered = this.#reads.memory
    let result: unknown
    try {
      result = method.call(target, a, b, c, d)
    } catch (error) {
      this.#fail(error, startedAt)
      throw error
    }
    const isAnswered = this.#isLookup && this.#reads.memory !== answered
    if (isAnswered || !(result instanceof Promise)) {
      this.#succeed(startedAt)
      return result
    }
    return result.then(
      value => {
        this.#succeed(startedAt)
        return value
      },
      error => {
        this.#fail(error, startedAt)
        throw error
      },
    )
  }

  #succeed(startedAt: number | undefined): void {
    this.succeeded++
    if (startedAt !== undefined) this.#time(startedAt)
  }

  #fail(error: unknown, startedAt: number | undefined): void {
    const code = error instanceof MetastoreError ? error.code : 'OTHER'
    this.failed.set(code, (this.failed.get(code) ?? 0) + 1)
    if (startedAt !== undefined) this.#time(startedAt)
  }

  #time(startedAt: number): void {
    this.#onTimed(this.call, (clock.monotonicMs() - startedAt) / 1000)
  }
}

/**
 * Makes methods of a class observable. They take at most four arguments. Their names end with Sync
 * when they return no promise.
 * @param callsOf the calls of the store that an object belongs to
 * @param prefix stands before the names, for example 'records.'
 */
export function observeCalls<T extends object>(
  prototype: T,
  callsOf: (target: T) => ObservedCalls | undefined,
  names: readonly (keyof T & string)[],
  prefix = '',
): void {
  for (const name of names) {
    const method = prototype[name] as Method
    const call = prefix + name
    const number = NAMES.push(call) - 1
    const isSync = name.endsWith('Sync')
    const isBare = isSync || LOOKUPS.has(call)
    // Not ...args: an array for each call would make a lookup a tenth slower.
    const observed = function (this: T, a: unknown, b: unknown, c: unknown, d: unknown): unknown {
      if (isBare && !isCounting && !CALLS.hasSubscribers) return method.call(this, a, b, c, d)
      const calls = callsOf(this)
      const counts = calls?.counts?.[number]
      let result: unknown
      if (CALLS.hasSubscribers) result = traced(calls, this, [a, b, c, d])
      else if (counts === undefined) result = method.call(this, a, b, c, d)
      else result = counts.run(method, this, a, b, c, d)
      return isBare || calls === undefined ? result : calls.thread.share(result as Promise<unknown>)
    }
    const traced = (calls: ObservedCalls | undefined, target: T, args: unknown[]): unknown => {
      const [a, b, c, d] = args
      const counts = calls?.counts?.[number]
      while (args.length > 0 && args.at(-1) === undefined) args.pop()
      const message = { call, arguments: args, clusterId: calls?.clusterId }
      const run = (): unknown =>
        counts ? counts.run(method, target, a, b, c, d) : method.call(target, a, b, c, d)
      if (isSync) return CALLS.traceSync(run, message)
      return CALLS.tracePromise(run as () => Promise<unknown>, message)
    }
    Object.defineProperty(prototype, name, { value: observed, writable: true, configurable: true })
  }
}
