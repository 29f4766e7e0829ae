/** All metrics of a broker, and where each gets its values. docs/reference/metrics.md has them. */
import { clock, printable } from 'waymark/internal'
import { nameOfError } from '../../protocol/error-names.ts'
import { ERROR } from '../../protocol/errors.ts'
import type { BrokerContext } from '../../requests/context.ts'
import type { RuleCounts, TopicCounts } from '../counts.ts'
import type { Durations } from '../durations.ts'
import type { Throttled } from '../throttles.ts'
import type { GroupLags, ObjectUse } from './surveys.ts'

/** The label of the topics and groups that have none of their own. No topic can have this name. */
const OTHER = '(other)'

/** The sources of one scrape. */
export interface Scraped extends BrokerContext {
  readonly groupLags: GroupLags | undefined
  readonly objectUse: ObjectUse | undefined
}

/** A value, and those of the metric's labels in their order. undefined: there is no such series. */
export type Sample = readonly [value: number | Durations | undefined, ...labels: string[]]

export interface Definition {
  readonly help: string
  readonly labels?: readonly string[]
  read(scraped: Scraped): readonly Sample[]
}

/** By name without the prefix. Counters end with `_total`, histograms with `_duration_seconds`. */
export const METRICS: Readonly<Record<string, Definition>> = {
  requests_total: {
    help: 'Requests that have ended, by the first error in their response',
    labels: ['api', 'error'],
    read: ({ counts }) =>
      [...counts.apis].flatMap(([api, { byError }]) =>
        Array.from(byError, ([code, count]): Sample => {
          return [count, api, code === ERROR.NONE ? 'NONE' : nameOfError(code)]
        }),
      ),
  },
  request_duration_seconds: {
    help: 'Time from the last byte of a request until its response is ready',
    labels: ['api'],
    read: ({ counts }) => Array.from(counts.apis, ([api, { durations }]) => [durations, api]),
  },
  throttled_requests_total: byThrottled(
    'Requests after which a quota has made the client wait',
    ({ requests }) => requests,
  ),
  throttled_seconds_total: byThrottled(
    'Time for which a quota has muted connections',
    ({ waitMs }) => waitMs / 1000,
  ),
  connections: single('Clients that are connected', ({ counts }) => counts.connections()),
  connections_max: single('The limit of connections', ({ options }) => options.connectionsMax),
  failed_logins_total: byKey(
    'Connections whose TLS handshake or authentication has failed, or whose session has expired',
    'reason',
    ({ counts }) => counts.failedLogins,
  ),
  certificate_expiry_timestamp_seconds: {
    help: "When the first certificate in a listener's cert or ca expires",
    labels: ['listener', 'part'],
    read: ({ counts }) =>
      [...counts.certificateEnds].flatMap(([listener, ends]) =>
        ends().map(([part, seconds]): Sample => [seconds, listener, part]),
      ),
  },

  received_bytes_total: byTopic('Bytes of batches that producers have sent', 'bytesIn'),
  received_records_total: byTopic('Records that producers have sent', 'recordsIn'),
  check_seconds_total: byKey(
    'Time for checking the batches of Produce requests',
    'thread',
    ({ counts: { checkMs } }) => ({ main: checkMs.main / 1000, pool: checkMs.pool / 1000 }),
  ),
  turn_duration_seconds: {
    help: 'Time for which a turn of the event loop that served clients has delayed all else',
    read: ({ counts }) => [[counts.turns]],
  },
  write_step_duration_seconds: byKey(
    'Time of a step of an object',
    'step',
    ({ counts }) => counts.steps,
  ),
  ended_runs_total: byKey(
    'Times that a shard has given up the batches in flight',
    'cause',
    ({ counts }) => counts.endedRuns,
  ),
  unsettled_bytes: single(
    'Acknowledged batches that are not in the bucket yet',
    ({ counts }) => counts.unsettled().bytes,
  ),
  unsettled_age_seconds: single(
    'Age of the oldest acknowledged batch that is not in the bucket yet',
    ({ counts }) => counts.unsettled().oldestMs / 1000,
  ),

  sent_bytes_total: byTopic('Bytes of batches that consumers have fetched', 'bytesOut'),
  sent_records_total: byTopic('Records that consumers have fetched', 'recordsOut'),
  fetched_bytes_total: byKey(
    'Bytes that consumers have fetched, by where they were',
    'from',
    ({ counts }) => counts.fetchedBytes,
  ),
  zone_sent_bytes_total: byKey(
    'Bytes that consumers have fetched from a broker with a rack, by their zone',
    'zone',
    ({ counts }) => counts.zoneBytes,
  ),
  fetch_sessions: single('Incremental fetch sessions', ({ fetchSessions }) => fetchSessions?.count),
  fetch_session_partitions: single(
    'Partitions in incremental fetch sessions',
    ({ fetchSessions }) => fetchSessions?.partitionCount,
  ),
  refused_fetch_sessions_total: single(
    'Fetch sessions that were not begun, or have ended, for lack of memory',
    ({ fetchSessions }) => fetchSessions?.refusedCount,
  ),
  group_lag: {
    help: 'Offsets of a topic that a group has still to read',
    labels: ['group', 'topic'],
    read: ({ groupLags, topics }) => [
      ...(groupLags?.named ?? [])
        // The survey may be older than a deletion.
        .filter(({ topic }) => topics.get(topic) !== undefined)
        .map(({ group, topic, lag }): Sample => [lag, labelOf(group), topic]),
      [groupLags?.other, OTHER, OTHER],
    ],
  },
  rebalances_total: single('Rebalances that groups have begun', ({ counts }) => counts.rebalances),
  replica_lag_seconds: single(
    "How far a read replica may be behind its source's bucket",
    ({ source }) => source && source.lagMs() / 1000,
  ),

  transactions_total: byKey(
    'Transactions that this broker has finished',
    'outcome',
    ({ counts }) => counts.transactions,
  ),
  open_transactions: single(
    'Unfinished transactions that this broker coordinates',
    ({ transactions }) => transactions.open.count,
  ),
  open_transaction_age_seconds: single(
    'Age of the oldest unfinished transaction',
    ({ transactions }) => transactions.open.oldestMs / 1000,
  ),

  upkeep_read_bytes_total: byRule(
    'Bytes of objects that background maintenance has read',
    rule => rule.readBytes,
  ),
  upkeep_written_bytes_total: byRule(
    'Bytes of objects that background maintenance has written',
    rule => rule.writtenBytes,
  ),
  upkeep_failures_total: byRule(
    'Background maintenance jobs that have failed',
    rule => rule.failures,
  ),
  upkeep_wait_seconds: byRule(
    'How long the oldest background maintenance work has been due',
    ({ dueSince }) =>
      dueSince === undefined ? 0 : Math.max(0, clock.monotonicMs() - dueSince) / 1000,
  ),
  uncompactable_partitions: single(
    'Partitions whose compaction stops before a batch that cannot be read',
    ({ counts }) => counts.uncompactablePartitions,
  ),
  objects: single('Objects that have live records', ({ objectUse }) => objectUse?.rows),
  object_bytes: single(
    'Bytes of all batches in these objects',
    ({ objectUse }) => objectUse?.dataBytes,
  ),
  object_used_bytes: single(
    'Bytes of the live batches in these objects',
    ({ objectUse }) => objectUse?.usedBytes,
  ),

  memory_bytes: {
    help: 'Bytes that a share of the memory holds',
    labels: ['share'],
    read: ({ counts }) => Array.from(counts.memory, ([name, share]) => [share.usedBytes(), name]),
  },
  memory_max_bytes: {
    help: 'The limit of a share of the memory',
    labels: ['share'],
    read: ({ counts }) => Array.from(counts.memory, ([name, share]) => [share.bytesMax, name]),
  },
  resident_bytes: single('Resident memory of the whole process', () => process.memoryUsage.rss()),
  shards_led: single('Shards that this broker leads', ({ leadership }) => leadership.shards.length),
  bucket_requests_total: byKey(
    'Puts and gets of objects with records',
    'purpose',
    ({ counts }) => counts.bucketRequests,
  ),
}

function single(help: string, read: (scraped: Scraped) => number | undefined): Definition {
  return { help, read: scraped => [[read(scraped)]] }
}

function byKey(
  help: string,
  label: string,
  read: (scraped: Scraped) => Readonly<Record<string, number | Durations>>,
): Definition {
  return {
    help,
    labels: [label],
    read: scraped => Object.entries(read(scraped)).map(([key, value]) => [value, key]),
  }
}

function byRule(help: string, read: (rule: RuleCounts) => number): Definition {
  return {
    help,
    labels: ['rule'],
    read: ({ counts }) => Object.entries(counts.upkeep).map(([name, rule]) => [read(rule), name]),
  }
}

function byThrottled(help: string, read: (throttled: Throttled) => number): Definition {
  return {
    help,
    labels: ['quota', 'user', 'client_id'],
    read: ({ counts }) =>
      counts.throttles
        .all()
        .map(one => [read(one), one.quota, labelOf(one.user), labelOf(one.clientId)]),
  }
}

function byTopic(help: string, field: Exclude<keyof TopicCounts, 'hasLabel' | 'add'>): Definition {
  return {
    help,
    labels: ['topic'],
    read({ counts, topics }) {
      const samples: Sample[] = []
      for (const [topicId, counted] of counts.topics()) {
        const name = topics.byId(topicId)?.name
        if (counted.hasLabel && name !== undefined) samples.push([counted[field], name])
      }
      const other = counts.otherTopics()[field]
      return other > 0 ? [...samples, [other, OTHER]] : samples
    },
  }
}

/**
 * Escapes the characters that steer, because people read metrics in terminals. A backslash that
 * looks like such an escape is escaped too: two names never get the same label.
 */
function labelOf(name: string): string {
  return printable(name.replace(/\\(?=x[0-9a-f]{2}|u[0-9a-f]{4})/g, '\\x5c'))
}
