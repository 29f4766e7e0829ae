/**
 * Lets a part that is built on a store, such as a LeaderlessLog, report through the store's logger,
 * metrics and status page. All values are plain data, so that an attached thread can post them.
 */

import type { BucketLoad } from '../../shared/bucket/bucket-signs.ts'
import { checkFunction } from './checks.ts'
import type { Logger } from './logger.ts'
import type { Traffic } from './traffic-types.ts'

/** A line of Prometheus's text. */
export interface MetricSeries {
  readonly metricName: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

/** A metric with all its series. */
export interface MetricFamily {
  readonly name: string
  readonly help: string
  readonly type: string
  readonly labelNames: readonly string[]
  readonly values: readonly MetricSeries[]
}

/** The reports of a part. Its functions must not fail. */
export interface Reporter {
  traffic(): Traffic
  /** The part's own metrics. The store adds the label `log`, which tells the parts apart. */
  ownMetrics(): MetricFamily[]
  /** The metrics of the whole node, for which the store asks only one part. */
  nodeMetrics(): Promise<MetricFamily[]>
}

/** See `Metastore.host`. */
export interface Host {
  readonly logger: Logger
  /** Lets the part adapt its uploads. */
  readonly bucket?: BucketLoad | undefined
  /** @returns the function that removes the reporter */
  add(reporter: Reporter): () => void
}

/** @throws INVALID_REQUEST */
export function checkReporter(reporter: Reporter): void {
  for (const name of ['traffic', 'ownMetrics', 'nodeMetrics'] as const) {
    checkFunction(reporter?.[name], `reporter.${name}`)
  }
}

/** The host on the thread that has opened the store. */
export class OwnerHost implements Host {
  readonly logger: Logger
  readonly bucket: BucketLoad | undefined
  /** By the label `log`. A new reporter takes the lowest free number, to keep the series few. */
  readonly #reporters = new Map<number, Reporter>()

  constructor(logger: Logger, bucket?: BucketLoad) {
    this.logger = logger
    this.bucket = bucket
  }

  add(reporter: Reporter): () => void {
    checkReporter(reporter)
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

  async metrics(): Promise<MetricFamily[]> {
    const [oldest] = this.#reporters.values()
    const ofNode = (await oldest?.nodeMetrics()) ?? []
    const families = new Map<string, MetricFamily>()
    for (const [number, reporter] of this.#reporters) {
      const log = String(number)
      for (const family of reporter.ownMetrics()) {
        const added = family.values.map(one => ({ ...one, labels: { ...one.labels, log } }))
        const values = families.get(family.name)?.values.concat(added) ?? added
        families.set(family.name, { ...family, labelNames: [...family.labelNames, 'log'], values })
      }
    }
    return [...families.values(), ...ofNode]
  }
}
