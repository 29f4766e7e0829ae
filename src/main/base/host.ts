/**
 * Lets a part that is built on a store, such as a LeaderlessLog, report through the store's logger,
 * metrics and status page. All values are plain data, so that an attached thread can post them.
 */
import type { Logger } from './logger.ts'
import type { Traffic } from './traffic-types.ts'

/** A line of Prometheus's text, as prom-client takes it. */
export interface Series {
  readonly metricName: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

export interface Family {
  readonly name: string
  readonly help: string
  readonly type: string
  readonly values: readonly Series[]
}

export interface Reporter {
  traffic(): Traffic
  /** The part's own metrics. The store adds the label `log`, which tells the parts apart. */
  ownMetrics(): Family[]
  /** The metrics of the whole node, for which the store asks only one part. It never rejects. */
  nodeMetrics(): Promise<Family[]>
}

export interface Host {
  readonly logger: Logger
  /** @returns the function that removes the reporter */
  add(reporter: Reporter): () => void
}

/** The symbol is registered, because a process may have loaded the package twice. */
const HOST = Symbol.for('waymark.host')

export function setHost(store: object, host: Host | undefined): void {
  Object.defineProperty(store, HOST, { value: host })
}

/** @returns undefined for a store of an earlier release */
export function hostOf(store: object): Host | undefined {
  return Reflect.get(store, HOST)
}

/** The host on the thread that has opened the store. */
export class OwnerHost implements Host {
  readonly logger: Logger
  /** By the label `log`. A new reporter takes the lowest free number, to keep the series few. */
  readonly #reporters = new Map<number, Reporter>()

  constructor(logger: Logger) {
    this.logger = logger
  }

  add(reporter: Reporter): () => void {
    let number = 0
    while (this.#reporters.has(number)) number++
    this.#reporters.set(number, reporter)
    return () => {
      if (this.#reporters.get(number) === reporter) this.#reporters.delete(number)
    }
  }

  traffic(): Traffic[] {
    return Array.from(this.#reporters.values(), reporter => reporter.traffic())
  }

  async metrics(): Promise<Family[]> {
    const [oldest] = this.#reporters.values()
    const ofNode = (await oldest?.nodeMetrics()) ?? []
    const families = new Map<string, Family>()
    for (const [number, reporter] of this.#reporters) {
      const log = String(number)
      for (const family of reporter.ownMetrics()) {
        const added = family.values.map(one => ({ ...one, labels: { ...one.labels, log } }))
        const values = families.get(family.name)?.values.concat(added) ?? added
        families.set(family.name, { ...family, values })
      }
    }
    return [...families.values(), ...ofNode]
  }
}
