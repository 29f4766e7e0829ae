/** The metrics of one broker as text for Prometheus. Only a scrape does any work here. */
import type { StatusPageOptions } from 'waymark'
import { textOfFamilies } from 'waymark/internal'
import type { SharedResult } from '../../base/shared-result.ts'
import type { BrokerContext } from '../../requests/context.ts'
import { surveyObjects } from '../../upkeep/object-survey.ts'
import { familiesOf, OTHER, type Sample } from '../families.ts'
import type { ObjectUse } from '../log-tables.ts'
import { sharedSurvey } from '../shared-survey.ts'
import { type GroupLags, surveyGroups } from './surveys.ts'
import { METRICS } from './table.ts'

const NAMING_LABELS: ReadonlySet<string> = new Set(['topic', 'group', 'user', 'client_id'])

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
    const { groups, objects } = this.#currentSurveys()
    const [groupLags, objectUse] = await Promise.all([groups.get(), objects.get()])
    const scraped = { ...this.#broker, groupLags, objectUse }
    return await textOfFamilies(familiesOf(METRICS, scraped, hasNames ? undefined : withoutNames))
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
