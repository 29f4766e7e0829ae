/** The metrics and the traffic of a LeaderlessLog, under the broker's names. */
import type { Logger, MetricFamily, Reporter, Traffic } from 'waymark'
import { clock } from 'waymark/internal'
import type { SharedResult } from '../base/shared-result.ts'
import { familiesOf } from '../metrics/families.ts'
import { COUNTED_METRICS, NODE_METRICS, type ObjectUse } from '../metrics/log-tables.ts'
import { sharedSurvey } from '../metrics/shared-survey.ts'
import { surveyObjects } from '../upkeep/object-survey.ts'
import { isWritable, type LogParts } from './parts.ts'

const LISTED_MAX = 10
/** The log knows no names, so a topic's id stands for its name. */
const TOPICS = { byId: (name: string): { name: string } => ({ name }) }

export class LogReporter implements Reporter {
  readonly #parts: LogParts
  readonly #logger: Logger
  /** It is dropped after a change of leaders, because the new leader reports those objects. */
  #survey: { led: string; objects: SharedResult<ObjectUse | undefined> } | undefined

  constructor(parts: LogParts, logger: Logger) {
    this.#parts = parts
    this.#logger = logger
  }

  traffic(): Traffic {
    const rates = this.#parts.observer.counts.recent.rates(clock.monotonicMs(), LISTED_MAX)
    const partitions = rates.partitions.map(({ topicId, ...rest }) => ({ topic: topicId, ...rest }))
    return { ...rates, partitions, throttled: [], hasPrivateNames: false }
  }

  ownMetrics(): MetricFamily[] {
    return familiesOf(COUNTED_METRICS, { counts: this.#parts.observer.counts, topics: TOPICS })
  }

  async nodeMetrics(): Promise<MetricFamily[]> {
    const { store, closing } = this.#parts
    const leads = (shard: number): boolean =>
      isWritable(store) && store.leaderOf(shard)?.nodeId === store.nodeId
    const leadership = { shards: [...new Array(store.shardCount).keys()].filter(leads) }
    const led = String(leadership.shards)
    if (this.#survey?.led !== led) {
      const onFailure = (err: unknown): void => {
        if (!closing.aborted) this.#logger.warn({ err }, 'some metrics could not be read')
      }
      const objects = sharedSurvey(() => surveyObjects({ store, leadership }, closing), onFailure)
      this.#survey = { led, objects }
    }
    return familiesOf(NODE_METRICS, { leadership, objectUse: await this.#survey.objects.get() })
  }
}
