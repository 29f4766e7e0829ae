/**
 * What upkeep spares of the data of 0.2.0, which compacted nothing and ignored the configs of
 * brokers. During the grace (topics/grace.ts), only what both releases would delete goes.
 */
import { TopicConfigs } from '../topics/configs.ts'
import { RULES } from '../topics/grace.ts'
import type { Topic } from '../topics/registry.ts'
import type { UpkeepParts } from './parts.ts'

const DAY_MS = 86_400_000
/** The default retention. An inherited one deletes more than 0.2.0 only if it is shorter. */
const GRACE_MS = 7 * DAY_MS

type Parts = Pick<UpkeepParts, 'grace' | 'topics' | 'logger'>

/** The rules that delete a topic's records. */
export type Cleanup = Pick<TopicConfigs, 'retentionMs' | 'retentionBytes' | 'isCompacted'>

/** @param now ms since 1970 */
export function cleanupOf({ grace }: Parts, { configs, createdAt }: Topic, now: number): Cleanup {
  // Only 0.2.0 has stored topics without the time of their creation.
  if (grace === undefined || createdAt !== 0) return configs
  const lagMs = configs.isCompacted ? Number(configs.get('min.compaction.lag.ms')) : 0
  if (now >= grace.startOf(RULES.UPKEEP) + Math.max(GRACE_MS, lagMs)) return configs
  const own = new TopicConfigs(configs.texts)
  return {
    retentionMs: wider(own.retentionMs, configs.retentionMs),
    retentionBytes: wider(own.retentionBytes, configs.retentionBytes),
    isCompacted: false,
  }
}

/** How long a silent producer is remembered. 0.2.0 did so for a day. */
export function producerExpiryMs({ grace, topics }: Parts, now: number): number {
  const ms = Number(topics.configs.get('producer.id.expiration.ms'))
  const isSpared = grace !== undefined && now < grace.startOf(RULES.UPKEEP) + DAY_MS
  return isSpared ? Math.max(ms, DAY_MS) : ms
}

/** Names the topics that will lose records after the grace, while their configs can be changed. */
export function warnOfSpared(parts: Parts, now: number): void {
  const fields = ['retentionMs', 'retentionBytes', 'isCompacted'] as const
  if (parts.grace === undefined) return
  const spared = parts.topics.all().filter(topic => {
    const cleanup = cleanupOf(parts, topic, now)
    return fields.some(field => cleanup[field] !== topic.configs[field])
  })
  if (spared.length === 0) return
  parts.logger.warn(
    { count: spared.length, topics: spared.slice(0, 100).map(({ name }) => name) },
    'topics of 0.2.0 will lose records to compaction or to the configs of brokers, from 7 days ' +
      'after the upgrade on; check their configs',
  )
}

/** A negative limit is none. */
function wider(a: number, b: number): number {
  return a < 0 || b < 0 ? Math.min(b, -1) : Math.max(a, b)
}
