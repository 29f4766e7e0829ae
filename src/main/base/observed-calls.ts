/**
 * Calls of the public API, as metrics() counts and times them and as the channel `waymark:call`
 * publishes them (docs/run/metrics.md).
 *
 * observeCalls() puts a function in front of each method. Until the store counts its calls, and
 * while the channel has no subscribers, that only calls the method and lets the event loop turn
 * (shared-thread.ts). Afterwards a lookup that memory answers costs an addition more, and any other
 * call a callback of its promise. Of frequent calls only one in TIMED_ONE_IN is timed. Each thread
 * counts its own calls (thread-counts.ts).
 */

import { MetastoreError } from '../../codec/errors.ts'
import { clock } from '../../shared/clock.ts'
import { CALLS } from './channels.ts'
import { CALL_NAMES, CALL_TRAITS, type PartitionsOf, type RowsOf } from './counted-calls.ts'
import type { PartitionSamples } from './partition-samples.ts'
import { SharedThread } from './shared-thread.ts'
import { LATENCY, OUTCOMES, type ThreadCounts } from './thread-counts.ts'

const TIMED_ONE_IN = 32
const OK = OUTCOMES.indexOf('OK')

type Method = (...args: unknown[]) => unknown

/** Whether any store on this thread may be counting its calls. */
let mayCount = false

/** The calls of one store, on one thread. */
export class ObservedCalls {
  readonly clusterId: string
  readonly thread: SharedThread = new SharedThread()
  readonly #counts: ThreadCounts
  /** By number of the call. */
  #counters: readonly CallCounter[] = []

  constructor(clusterId: string, counts: ThreadCounts) {
    this.clusterId = clusterId
    this.#counts = counts
  }

  /** From now on, calls are counted whenever the thread's counts are turned on. */
  prepareCounting(): void {
    mayCount = true
    this.#counters = CALL_NAMES.map((_, number) => new CallCounter(number, this.#counts))
  }

  /** @returns undefined while calls are not counted */
  counterOf(number: number): CallCounter | undefined {
    return this.#counts.isOn ? this.#counters[number] : undefined
  }

  /** For a call of which only a part counts as read latency. @returns the argument of endRead() */
  beginRead(): number | undefined {
    return this.#counts.isOn ? clock.monotonicMs() : undefined
  }

  endRead(startedAt: number | undefined): void {
    if (startedAt === undefined) return
    this.#counts.addLatency(LATENCY.read, (clock.monotonicMs() - startedAt) / 1000)
  }
}

/** Counts the calls of one name. */
class CallCounter {
  readonly #number: number
  readonly #counts: ThreadCounts
  readonly #untimedMax: number
  readonly #succeeded: Float64Array
  readonly #isRead: boolean
  readonly #rowsOf: RowsOf | undefined
  readonly #samples: PartitionSamples | undefined
  readonly #partitionsOf: PartitionsOf | undefined
  /** The calls that come before the next timed one. */
  #untimed = 0

  constructor(number: number, counts: ThreadCounts) {
    const traits = CALL_TRAITS[CALL_NAMES[number]]
    this.#number = number
    this.#counts = counts
    this.#untimedMax = traits.isFrequent ? TIMED_ONE_IN - 1 : 0
    this.#succeeded = counts.endedWord(number, OK)
    this.#isRead = traits.hasReadLatency
    this.#rowsOf = traits.rowsOf
    const [kind, partitionsOf] = traits.partitions ?? []
    this.#samples = kind && counts.samplesOf(kind)
    this.#partitionsOf = partitionsOf
  }

  /** The reads that memory has answered on this thread. */
  get memoryReads(): number {
    return this.#counts.memory
  }

  /** @returns the present time, if the call is to be timed */
  begin(first: unknown, target: unknown): number | undefined {
    if (this.#samples?.isDue()) this.#sample(this.#samples, first, target)
    if (--this.#untimed >= 0) return undefined
    this.#untimed = this.#untimedMax
    return clock.monotonicMs()
  }

  /** For a call that has succeeded before it returned. */
  succeed(startedAt: number | undefined): void {
    this.#succeeded[0]++
    if (startedAt !== undefined) this.#time(startedAt)
  }

  fail(error: unknown, startedAt: number | undefined): void {
    this.#end(outcomeOf(error), startedAt)
  }

  #sample(samples: PartitionSamples, first: unknown, target: unknown): void {
    try {
      const rows = this.#partitionsOf?.(first, target)
      samples.add(Array.isArray(rows) ? rows : [rows])
    } catch {
      // A getter in the argument has thrown. The call itself reports that.
    }
  }

  /** Counts the call when its promise settles. `a` and `b` are its first arguments. */
  whenSettled(result: Promise<unknown>, a: unknown, b: unknown, startedAt?: number): unknown {
    // The rows are counted now, because the caller may change its arrays once the call returns.
    const rows = this.#rowsOf?.(a, b) ?? 0
    return result.then(
      value => {
        this.#counts.addRows(this.#number, rows)
        this.#end(OK, startedAt)
        return value
      },
      error => {
        this.fail(error, startedAt)
        throw error
      },
    )
  }

  #end(outcome: number, startedAt: number | undefined): void {
    this.#counts.addEnded(this.#number, outcome)
    if (startedAt !== undefined) this.#time(startedAt)
  }

  #time(startedAt: number): void {
    const seconds = (clock.monotonicMs() - startedAt) / 1000
    this.#counts.addTime(this.#number, seconds)
    if (this.#isRead) this.#counts.addLatency(LATENCY.read, seconds)
  }
}

function outcomeOf(error: unknown): number {
  const outcome = error instanceof MetastoreError ? OUTCOMES.indexOf(error.code) : -1
  return outcome > OK ? outcome : OUTCOMES.indexOf('OTHER')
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
    const number = CALL_NAMES.indexOf(call)
    if (number < 0) throw new Error(`${call} is missing in CALL_TRAITS`)
    const isSync = name.endsWith('Sync')
    const isLookup = CALL_TRAITS[call].isLookup === true
    // Each method has its own functions, so that V8 can inline the method into them. They do not
    // take ...args: an array for each call would make a lookup a tenth slower.
    const counted: Method = function (this: T, a, b, c, d) {
      const counter = callsOf(this)?.counterOf(number)
      if (counter === undefined) return method.call(this, a, b, c, d)
      const startedAt = counter.begin(a, this)
      const reads = isLookup ? counter.memoryReads : 0
      let result: unknown
      try {
        result = method.call(this, a, b, c, d)
      } catch (error) {
        counter.fail(error, startedAt)
        throw error
      }
      const hasEnded = isSync || (isLookup && counter.memoryReads !== reads)
      if (!hasEnded && result instanceof Promise)
        return counter.whenSettled(result, a, b, startedAt)
      counter.succeed(startedAt)
      return result
    }
    const traced = (target: T, args: unknown[]): unknown => {
      const [a, b, c, d] = args
      while (args.length > 0 && args.at(-1) === undefined) args.pop()
      const message = { call, arguments: args, clusterId: callsOf(target)?.clusterId }
      const run = (): unknown => counted.call(target, a, b, c, d)
      if (isSync) return CALLS.traceSync(run, message)
      return CALLS.tracePromise(run as () => Promise<unknown>, message)
    }
    const bare: Method = function (this: T, a, b, c, d) {
      if (CALLS.hasSubscribers) return traced(this, [a, b, c, d])
      return mayCount ? counted.call(this, a, b, c, d) : method.call(this, a, b, c, d)
    }
    const sharing: Method = function (this: T, a, b, c, d) {
      const thread = callsOf(this)?.thread
      const result = bare.call(this, a, b, c, d) as Promise<unknown>
      return thread === undefined ? result : thread.share(result)
    }
    const observed = isSync || isLookup ? bare : sharing
    Object.defineProperty(prototype, name, { value: observed, writable: true, configurable: true })
  }
}
