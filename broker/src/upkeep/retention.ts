/**
 * Removes what is too old: records by the configs of their topic, the rows of producers that are
 * gone, and the data of deleted topics. Each broker does it for the partitions that it leads, one
 * after the other, so that clients do not notice it.
 */

import { type Logger, type Metastore, MetastoreError, type Partition } from 'waymark'
import { clock, type Timer } from 'waymark/internal'
import type { Leadership } from '../cluster/leadership.ts'
import type { ExtentReader } from '../log/extent-reader.ts'
import type { Logs } from '../log/logs.ts'
import { type PartitionLog, PRODUCER_ROWS } from '../log/partition-log.ts'
import { decodeProducer } from '../log/producers.ts'
import { orNothing, TimeSearch } from '../log/time-search.ts'
import type { TopicConfigs } from '../topics/configs.ts'
import type { Topic, TopicRegistry } from '../topics/registry.ts'

const INTERVAL_MS = 60_000
const PRODUCERS_INTERVAL_MS = 3_600_000
/** Rows that one write deletes. */
const DELETIONS_MAX = 500
/** Partitions that are worked on side by side while a test waits for them. */
const HURRIED_LANES = 32

interface UpkeepParts {
  readonly store: Metastore
  readonly nodeId: number
  readonly leadership: Leadership
  readonly topics: TopicRegistry
  readonly logs: Logs
  readonly logger: Logger
}

export class Upkeep {
  readonly #broker: UpkeepParts
  readonly #realTime: () => number
  readonly #brokerTime: () => number
  #timer: Timer | undefined
  #running: Promise<unknown> = Promise.resolve()
  #producersAt = Number.NEGATIVE_INFINITY
  #isClosed = false

  /**
   * Both times are in milliseconds since 1970.
   * @param realTime by which clients stamp their records
   * @param brokerTime which a test may have moved ahead
   */
  constructor(
    broker: UpkeepParts,
    realTime: () => number = () => clock.wallMs(),
    brokerTime: () => number = realTime,
  ) {
    this.#broker = broker
    this.#realTime = realTime
    this.#brokerTime = brokerTime
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isClosed) return
    this.#timer = clock.setTimeout(() => {
      this.#running = this.#running.then(() => this.run()).finally(() => this.#schedule())
    }, INTERVAL_MS)
    this.#timer.unref()
  }

  /** Does everything that is due now. What fails is logged, and done again by the next run. */
  async run(): Promise<void> {
    const now = this.#realTime()
    // A clock that was set back must not put the turn off until it is back.
    const isProducersTurn =
      now < this.#producersAt || now >= this.#producersAt + PRODUCERS_INTERVAL_MS
    if (isProducersTurn) this.#producersAt = now
    const failures = await this.#sweep(now, isProducersTurn, 1)
    if (failures.length === 0 || this.#isClosed) return
    this.#broker.logger.warn(
      { err: failures[0] },
      `upkeep has failed ${failures.length} times; this is the first`,
    )
  }

  /** Does everything that is due by the broker's time, in a hurry. @throws its first failure */
  async catchUp(): Promise<void> {
    const sweep = this.#running.then(() => this.#sweep(this.#brokerTime(), true, HURRIED_LANES))
    this.#running = sweep
    const failures = await sweep
    if (failures.length > 0) throw failures[0]
  }

  /**
   * @param recordsTime the time by which records are judged
   * @param lanes how many partitions are worked on side by side
   * @returns the errors of what has failed
   */
  async #sweep(recordsTime: number, isProducersTurn: boolean, lanes: number): Promise<unknown[]> {
    const { store, topics, logs, leadership, nodeId } = this.#broker
    const failures: unknown[] = []
    const attempt = async (work: () => Promise<void>): Promise<void> => {
      try {
        await work()
      } catch (error) {
        failures.push(error)
      }
    }
    await attempt(() => topics.refresh())
    // Another broker may have raised a retention that this copy does not have yet.
    if (failures.length > 0) return failures
    if (topics.controller === nodeId) await attempt(() => topics.removeDeleted())
    const silentSince = this.#brokerTime() - Number(topics.configs.get('producer.id.expiration.ms'))
    // The lanes share this iterator, so each partition is taken once.
    const partitions = partitionsOf(topics.all())
    const lane = async (): Promise<void> => {
      for (const { topicId, partition, configs } of partitions) {
        if (this.#isClosed) return
        const term = leadership.termOf({ topicId, partition })
        if (term === undefined) continue
        const handle = store.partition(topicId, partition)
        await attempt(async () => {
          const open = (): Promise<PartitionLog> => logs.open(topicId, partition)
          await applyRetention(handle, configs, recordsTime, open, logs.extents)
          if (!isProducersTurn) return
          await removeProducers(handle, term, silentSince)
          logs.get(topicId, partition)?.forgetIdleProducers()
        })
      }
    }
    await Promise.all(Array.from({ length: lanes }, lane))
    return failures
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clock.clear(this.#timer)
    await this.#running
  }
}

function* partitionsOf(
  topics: readonly Topic[],
): Generator<{ topicId: string; partition: number; configs: TopicConfigs }> {
  for (const { topicId, partitions, configs } of topics) {
    for (let partition = 0; partition < partitions; partition++) {
      yield { topicId, partition, configs }
    }
  }
}

/**
 * Deletes the records below `offset`.
 * @throws MetastoreError OUT_OF_RANGE when the offset is past the end
 */
export async function deleteBefore(log: PartitionLog, offset: number): Promise<void> {
  if (offset <= log.start) return
  await log.handle.setStartOffset(offset)
  log.onTruncated(offset)
}

/** Deletes the records that are too old or too many. @param open gives the partition's log */
async function applyRetention(
  partition: Partition,
  { retentionMs, retentionBytes }: TopicConfigs,
  now: number,
  open: () => Promise<PartitionLog>,
  extents: ExtentReader,
): Promise<void> {
  if (retentionMs < 0 && retentionBytes < 0) return
  // These offsets are read first: when no extent is new enough, what was appended since then stays.
  const offsets = await orNothing(partition.getOffsets())
  if (offsets === undefined || offsets.startOffset === offsets.nextOffset) return
  if (retentionBytes >= 0) {
    const start = (await orNothing(partition.getOffsetForBytes(retentionBytes))) ?? 0
    if (start > offsets.startOffset) await deleteBefore(await open(), start)
  }
  if (retentionMs < 0) return
  const time = Math.max(0, now - retentionMs)
  const end = (await orNothing(partition.findByTimestamp(time)))?.baseOffset ?? offsets.nextOffset
  if (end <= offsets.startOffset) return
  const log = await open()
  await deleteBefore(log, await new TimeSearch(extents, log).expiredUpTo(end, time))
}

/** Removes the rows of producers whose last batch is older than `time`. */
async function removeProducers(partition: Partition, term: number, time: number): Promise<void> {
  const rows = partition.records(PRODUCER_ROWS)
  let silent: { key: Uint8Array; value: Uint8Array }[] = []
  const remove = async (): Promise<void> => {
    const operations = silent.map(({ key }) => ({ type: 'delete' as const, key }))
    try {
      await rows.batch(operations, { expect: silent, leaderTerm: term })
    } catch (error) {
      // One of them has just sent a batch again, or another broker leads. The next run goes on.
      if (!(error instanceof MetastoreError) || error.code !== 'CONFLICT') throw error
    }
    silent = []
  }
  for await (const row of rows.scan()) {
    if ((decodeProducer(row.value).batches.at(-1)?.time ?? 0) < time) silent.push(row)
    if (silent.length === DELETIONS_MAX) await remove()
  }
  if (silent.length > 0) await remove()
}
