/** Turns a table of metrics into the values of one scrape. */
import type { MetricFamily, MetricSeries } from 'waymark'
import { BOUNDS_MS, type Durations } from './durations.ts'

const PREFIX = 'waymark_broker_'
/** The label of the topics and groups that have none of their own. No topic can have this name. */
export const OTHER = '(other)'

/** A value, and those of the metric's labels in their order. undefined: there is no such series. */
export type Sample = readonly [value: number | Durations | undefined, ...labels: string[]]

export interface Definition<S> {
  readonly help: string
  readonly labels?: readonly string[]
  read(scraped: S): readonly Sample[]
}

/** By name without the prefix. Counters end with `_total`, histograms with `_duration_seconds`. */
export type Table<S> = Readonly<Record<string, Definition<S>>>

type Rewrite = (labelNames: readonly string[], samples: readonly Sample[]) => readonly Sample[]

export function familiesOf<S>(table: Table<S>, scraped: S, rewrite?: Rewrite): MetricFamily[] {
  return Object.entries(table).map(([ending, { help, labels = [], read }]) => {
    const name = PREFIX + ending
    const samples = rewrite?.(labels, read(scraped)) ?? read(scraped)
    const values = samples.flatMap(sample => seriesOf(name, labels, sample))
    return { name, help, type: typeOf(name), labelNames: labels, values }
  })
}

export function single<S>(help: string, read: (scraped: S) => number | undefined): Definition<S> {
  return { help, read: scraped => [[read(scraped)]] }
}

export function byKey<S>(
  help: string,
  label: string,
  read: (scraped: S) => Readonly<Record<string, number | Durations>>,
): Definition<S> {
  return {
    help,
    labels: [label],
    read: scraped => Object.entries(read(scraped)).map(([key, value]) => [value, key]),
  }
}

function typeOf(name: string): string {
  if (name.endsWith('_total')) return 'counter'
  return name.endsWith('_duration_seconds') ? 'histogram' : 'gauge'
}

function seriesOf(name: string, labelNames: readonly string[], sample: Sample): MetricSeries[] {
  const [value, ...texts] = sample
  if (value === undefined) return []
  const labels = Object.fromEntries(labelNames.map((label, i) => [label, texts[i]]))
  if (typeof value === 'number') return [{ metricName: name, labels, value }]
  return histogramOf(name, labels, value)
}

function histogramOf(
  name: string,
  labels: MetricSeries['labels'],
  durations: Durations,
): MetricSeries[] {
  let count = 0
  const buckets = Array.from(durations.buckets, (added, i): MetricSeries => {
    count += added
    const le = i < BOUNDS_MS.length ? String(BOUNDS_MS[i] / 1000) : '+Inf'
    return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: count }
  })
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: durations.sumMs / 1000 },
    { metricName: `${name}_count`, labels, value: count },
  ]
}
