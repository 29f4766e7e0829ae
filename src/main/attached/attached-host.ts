/**
 * The host (base/host.ts) on an attached thread. It posts its reports, so that a scrape never waits
 * for a busy thread.
 *
 * Invariant: a reporter has at most one report in flight, and none follows its removal.
 */
import { type BucketLoad, BucketSigns } from '../../shared/bucket/bucket-signs.ts'
import { clock, type Timer } from '../../shared/clock.ts'
import { checkReporter, type Host, type Reporter } from '../base/host.ts'
import type { Logger } from '../base/logger.ts'
import type { OwnerLine } from './owner-line.ts'

const REPORT_INTERVAL_MS = 2000

export class AttachedHost implements Host {
  readonly logger: Logger = {
    debug: (details, message) => this.#log('debug', details, message),
    info: (details, message) => this.#log('info', details, message),
    warn: (details, message) => this.#log('warn', details, message),
    error: (details, message) => this.#log('error', details, message),
  }
  readonly bucket: BucketLoad | undefined
  readonly #line: OwnerLine
  /** Each reporter has an entry until it is removed. */
  readonly #timers = new Map<number, Timer>()
  #lastNumber = 0

  constructor(line: OwnerLine, signWords: Int32Array | undefined) {
    this.bucket = signWords && new BucketSigns(signWords)
    this.#line = line
  }

  add(reporter: Reporter): () => void {
    checkReporter(reporter)
    const number = ++this.#lastNumber
    const schedule = (delayMs: number, hasNode: boolean): void => {
      // A report fails only when the store has ended.
      const run = (): void => void post(hasNode).catch(() => this.#remove(number))
      this.#timers.set(number, clock.setTimeout(run, delayMs).unref())
    }
    const post = async (hasNode: boolean): Promise<void> => {
      const ofNode = hasNode ? { nodeMetrics: await reporter.nodeMetrics() } : {}
      if (!this.#timers.has(number)) return
      const report = { traffic: reporter.traffic(), ownMetrics: reporter.ownMetrics(), ...ofNode }
      const needsNode = await this.#line.call('report', number, report)
      if (this.#timers.has(number)) schedule(REPORT_INTERVAL_MS, needsNode)
    }
    schedule(0, false)
    return () => this.#remove(number)
  }

  close(): void {
    for (const number of this.#timers.keys()) this.#remove(number)
  }

  #remove(number: number): void {
    clock.clear(this.#timers.get(number))
    if (this.#timers.delete(number)) this.#line.tell('removeReporter', number)
  }

  /** A value that cannot be cloned would take the other calls of its message with it. */
  #log(level: keyof Logger, details: object, message: string): void {
    let copy: object
    try {
      copy = structuredClone(details)
    } catch {
      copy = Object.fromEntries(Object.entries(details).map(([key, value]) => [key, `${value}`]))
    }
    this.#line.tell('log', level, copy, message)
  }
}
