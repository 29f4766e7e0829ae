/** Reads the metrics of a broker, strictly. Names are written without their prefix. */

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { readPrometheusText, type Series } from '../../../test/support/prometheus-text.ts'

export const PREFIX = 'waymark_broker_'
const PATIENCE_MS = 30_000

type Labels = Readonly<Record<string, string>>

export class Scrape {
  readonly series: readonly Series[]

  constructor(text: string) {
    this.series = [...readPrometheusText(text).values()].flatMap(({ series }) => series)
  }

  static async of(broker: { metrics(): Promise<string> }): Promise<Scrape> {
    return new Scrape(await broker.metrics())
  }

  /** Scrapes until a condition holds. */
  static async when(
    broker: { metrics(): Promise<string> },
    holds: (scrape: Scrape) => boolean,
  ): Promise<Scrape> {
    for (const deadline = performance.now() + PATIENCE_MS; ; await sleep(25)) {
      const scrape = await Scrape.of(broker)
      if (holds(scrape)) return scrape
      assert.ok(performance.now() < deadline, `never true: ${holds}`)
    }
  }

  all(name: string, labels: Labels = {}): Series[] {
    const fits = (one: Series): boolean =>
      Object.entries(labels).every(([label, value]) => one.labels[label] === value)
    return this.series.filter(one => one.name === PREFIX + name && fits(one))
  }

  /** The sum of all series that have these labels; 0 without any. */
  sum(name: string, labels?: Labels): number {
    return this.all(name, labels).reduce((sum, { value }) => sum + value, 0)
  }

  /** The values by one of their labels. */
  by(label: string, name: string, labels?: Labels): Record<string, number> {
    return Object.fromEntries(this.all(name, labels).map(one => [one.labels[label], one.value]))
  }
}
