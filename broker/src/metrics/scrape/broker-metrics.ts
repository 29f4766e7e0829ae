/** The metrics of one broker as text for Prometheus. Only a scrape does any work here. */
import type { StatusPageOptions } from 'waymark'
import { promClient } from 'waymark/internal'
import type { SharedResult } from '../../base/shared-result.ts'
import type { BrokerContext } from '../../requests/context.ts'
import { BOUNDS_MS, type Durations } from '../durations.ts'
import {
  type GroupLags,
  type ObjectUse,
  sharedSurvey,
  surveyGroups,
  surveyObjects,
} from './surveys.ts'
import { METRICS, type Sample } from './table.ts'

const PREFIX = 'waymark_broker_'
const NAMING_LABELS: ReadonlySet<string> = new Set(['topic', 'group', 'user', 'client_id'])
/** As in table.ts, for the topics and groups without a label of their own. */
const OTHER = '(other)'

/** A line of the text, as prom-client takes it. */
interface Series {
  readonly metricName: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

interface Surveys {
  /** The shards that they are about, as text. */
  readonly led: string
  readonly groups: SharedResult<GroupLags | undefined>
  readonly objects: SharedResult<ObjectUse | undefined>
}

export class BrokerMetrics {
  readonly #broker: BrokerContext
  readonly #closing = new AbortController()
  #surveys: Surveys | undefined

  constructor(broker: BrokerContext) {
    this.#broker = broker
  }

  /** Results from before a change of leaders are dropped: the new leader reports them too. */
  #currentSurveys(): Surveys {
    const broker = this.#broker
    const led = String(broker.leadership.shards)
    if (this.#surveys?.led === led) return this.#surveys
    const { signal } = this.#closing
    const onFailure = (err: unknown): void => {
      if (!signal.aborted) broker.logger.warn({ err }, 'some metrics could not be read')
    }
    const groups = sharedSurvey(() => surveyGroups(broker, signal), onFailure)
    const objects = sharedSurvey(() => surveyObjects(broker, signal), onFailure)
    this.#surveys = { led, groups, objects }
    return this.#surveys
  }

  /** @param hasNames false: all topics, groups and clients are added up under one label */
  async text(hasNames = true): Promise<string> {
    const registry = new (promClient().Registry)()
    const { groups, objects } = this.#currentSurveys()
    const [groupLags, objectUse] = await Promise.all([groups.get(), objects.get()])
    const scraped = { ...this.#broker, groupLags, objectUse }
    for (const [ending, { help, labels: labelNames = [], read }] of Object.entries(METRICS)) {
      const name = PREFIX + ending
      const samples = hasNames ? read(scraped) : withoutNames(labelNames, read(scraped))
      const values = samples.flatMap(sample => seriesOf(name, labelNames, sample))
      const metric = { name, help, labelNames, type: typeOf(name), values }
      // The library's own Histogram cannot take buckets that are counted already.
      registry.registerMetric({ ...metric, get: () => metric } as never)
    }
    return await registry.metrics()
  }

  /** Ends the surveys under way. */
  close(): void {
    this.#closing.abort()
  }
}

/** The option `metrics` of the HTTP port: the broker's text, and then the user's. */
export function besideUsers(
  brokers: () => Promise<string> | string,
  users: StatusPageOptions['metrics'] = () => '',
): NonNullable<StatusPageOptions['metrics']> {
  // serveStatusPage() refuses such a value, and names the option.
  if (typeof users !== 'function') return users
  return async () => (await brokers()) + (await users())
}

function withoutNames(
  labelNames: readonly string[],
  samples: readonly Sample[],
): readonly Sample[] {
  if (!labelNames.some(label => NAMING_LABELS.has(label))) return samples
  const sums = new Map<string, [number, ...string[]]>()
  for (const [value, ...texts] of samples) {
    if (typeof value !== 'number') continue
    const labels = texts.map((text, i) => (NAMING_LABELS.has(labelNames[i]) ? OTHER : text))
    const key = labels.join()
    sums.set(key, [(sums.get(key)?.[0] ?? 0) + value, ...labels])
  }
  return [...sums.values()]
}

function typeOf(name: string): string {
  if (name.endsWith('_total')) return 'counter'
  return name.endsWith('_duration_seconds') ? 'histogram' : 'gauge'
}

function seriesOf(name: string, labelNames: readonly string[], sample: Sample): Series[] {
  const [value, ...texts] = sample
  if (value === undefined) return []
  const labels = Object.fromEntries(labelNames.map((label, i) => [label, texts[i]]))
  if (typeof value === 'number') return [{ metricName: name, labels, value }]
  return histogramOf(name, labels, value)
}

function histogramOf(name: string, labels: Series['labels'], durations: Durations): Series[] {
  let count = 0
  const buckets = Array.from(durations.buckets, (added, i): Series => {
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
