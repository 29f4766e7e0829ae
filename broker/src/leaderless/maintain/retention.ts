/**
 * One pass of retention over the logs that this node leads. It reads only metadata.
 *
 * Invariants
 *  1. A log's start moves only over extents that the pass has read. The log's end is never a
 *     reason, because it may have grown meanwhile.
 *  2. A truncation is sent only while the limits that led to it are the topic's newest.
 *  3. Ages count from the call that gave the limit, however late the pass reaches a log.
 */
import type { Extent, PartitionRoute } from 'waymark'
import { mapConcurrent } from 'waymark/internal'
import { TURNS } from '../../base/turns.ts'
import { inParts } from '../../base/write-room.ts'
import { orNothing } from '../../log/read/time-search.ts'
import { inLayoutOrder } from '../../upkeep/parts.ts'
import { groupBy } from '../collections.ts'
import { LOGS_AT_ONCE, PAGE_EXTENTS_MAX, type Round } from './round.ts'
import { type MaintainedLog, type Topic, timeOf } from './runs.ts'

/** The reads of more logs in a row would keep appends waiting on this thread. */
const LOGS_IN_STEP = 32
/**
 * The store runs the truncations of one turn as one write, which updates each object's row once.
 * Appends wait behind that write, so it has more than LOGS_AT_ONCE logs only within this limit.
 */
const BURST_EXTENTS = 128

interface Cut {
  readonly log: MaintainedLog
  readonly offset: number
  /** Infinity if it is unknown. */
  readonly extentCount: number
  readonly firstKept: Extent | undefined
}

export class Retention {
  readonly #round: Round
  readonly #topics: ReadonlyMap<string, Topic>
  /** Neighbouring logs lose about as many extents, and in an idle round none. */
  #firstPageSize = 1

  /** @param topics has the newest limits of the round's topics at any time */
  constructor(round: Round, topics: ReadonlyMap<string, Topic>) {
    this.#round = round
    this.#topics = topics
  }

  /** @returns the logs of each shard, in the order in which objects have them */
  async run(): Promise<Map<number, MaintainedLog[]>> {
    const round = this.#round
    const logs: MaintainedLog[] = []
    for (const [shard, routes] of groupBy(await this.#ledPartitions(), route => route.shard)) {
      for (const some of inParts(routes, LOGS_IN_STEP, () => 1)) {
        if (!TURNS.hasTime()) await TURNS.later()
        const found = await mapConcurrent(some, LOGS_AT_ONCE, route =>
          round.attempt('retention', shard, () => this.#find(route)),
        )
        const cuts = found.filter(cut => cut !== undefined)
        await this.#sendAll(shard, cuts)
        for (const { log, offset, firstKept } of cuts) {
          if (log.startOffset === offset) log.firstOffset = firstKept?.baseOffset
          logs.push(log)
        }
      }
    }
    round.report.partitions = logs.length
    return groupBy(logs, ({ route }) => route.shard)
  }

  async #ledPartitions(): Promise<PartitionRoute[]> {
    const round = this.#round
    const { store } = round.parts
    const isLed = Array.from({ length: store.shardCount }, (_, shard) => round.leads(shard))
    if (!isLed.includes(true)) return []
    const routes = await mapConcurrent(round.topicIds, LOGS_AT_ONCE, async topicId => {
      const partitions = await store
        .listPartitions(topicId, round.reading)
        .catch(error => round.onError('retention', error, { topicId }))
      return partitions?.map(partition => store.route({ topicId, partition })) ?? []
    })
    return routes.flatMap(some => some.filter(({ shard }) => isLed[shard])).sort(inLayoutOrder)
  }

  async #find(route: PartitionRoute): Promise<Cut> {
    const { reading } = this.#round
    const { store } = this.#round.parts
    const { startOffset, nextOffset } = await store.getOffsets(route, reading)
    const topic = this.#topics.get(route.topicId) as Topic
    const { retentionMs, retentionBytes } = topic
    let offset = startOffset
    if (retentionBytes >= 0) {
      offset = (await orNothing(store.getOffsetForBytes(route, retentionBytes, reading))) ?? offset
    }
    const isCutBySize = offset > startOffset
    const keptSince = topic.givenAtMs - retentionMs
    let expiredCount = 0
    let firstKept: Extent | undefined
    for (let size = this.#firstPageSize; retentionMs >= 0; size *= 8) {
      const query = { minOffset: offset, limit: Math.min(size, PAGE_EXTENTS_MAX) }
      const { extents, endOfStream } = await store.listExtents(route, query, reading)
      firstKept = extents.find(extent => timeOf(extent) >= keptSince)
      for (const extent of extents) {
        if (extent === firstKept) break
        offset = extent.lastOffset + 1
        expiredCount++
      }
      if (firstKept !== undefined || endOfStream) break
    }
    this.#firstPageSize = expiredCount + 1
    const log = {
      route,
      topic,
      startOffset,
      nextOffset,
      firstOffset: undefined,
      hasFailed: false,
      unread: undefined,
      outageCount: 0,
    }
    const extentCount = isCutBySize ? Number.POSITIVE_INFINITY : expiredCount
    return { log, offset, extentCount, firstKept }
  }

  async #sendAll(shard: number, cuts: readonly Cut[]): Promise<void> {
    const due = cuts.filter(({ log, offset }) => offset > log.startOffset)
    const weightOf = (cut: Cut): number => Math.min(cut.extentCount, BURST_EXTENTS / LOGS_AT_ONCE)
    for (const burst of inParts(due, BURST_EXTENTS, weightOf)) {
      await Promise.all(
        burst.map(cut => this.#round.attempt('retention', shard, () => this.#send(cut))),
      )
    }
  }

  async #send({ log, offset }: Cut): Promise<void> {
    const { parts, report, writing } = this.#round
    // The call that has changed the limits has a pass of its own.
    if (!hasSameLimits(log.topic, this.#topics.get(log.route.topicId) as Topic)) return
    await parts.store.setStartOffset(log.route, offset, writing)
    report.removedRecords += offset - log.startOffset
    log.startOffset = offset
  }
}

function hasSameLimits(a: Topic, b: Topic): boolean {
  return a.retentionMs === b.retentionMs && a.retentionBytes === b.retentionBytes
}
