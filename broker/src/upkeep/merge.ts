/**
 * The rule that joins the small extents of each partition, in three sizes: a byte is rewritten
 * about once for each. A pass begins where the last one has left a log level (levelled.ts). It also
 * cuts deleted records off the first extent of a log.
 */
import type { LevelingInfo, OffsetRange } from 'waymark'
import { mapConcurrent, nextTurn } from 'waymark/internal'
import { inTurns } from '../base/in-slices.ts'
import { sorting } from '../base/sorting.ts'
import { inParts } from '../base/write-room.ts'
import { orNothing } from '../log/read/time-search.ts'
import { jobsOf } from './job.ts'
import { joinable } from './joining.ts'
import { Levelled } from './levelled.ts'
import { inLayoutOrder, type LedPartition, MINUTE_MS, scaled, type UpkeepParts } from './parts.ts'
import type { Pass } from './pass.ts'
import { AS_UPKEEP } from './read-options.ts'
import { epochsOf, Rewrite, unlessGone } from './rewrite.ts'
import type { Rule } from './rule.ts'
import { Trimming } from './trimming.ts'

const KIB = 1024
/** A larger extent is left alone: it fills half of what a consumer asks of a partition. */
export const SMALL_EXTENT_BYTES: number = 512 * KIB
/** A fetch of 1 MiB takes at most five GETs of such extents, which is enough for a busy shard. */
export const FAIR_EXTENT_BYTES: number = 224 * KIB
/** Extents below each size are joined when together they reach it. */
const SIZES: readonly number[] = [SMALL_EXTENT_BYTES, 64 * KIB, 4 * KIB]
/** A fetch reads whole extents, so large ones in many partitions would overrun the read cache. */
const RANGE_BYTES_MAX = 1024 * KIB
/** One call asks about so many partitions. */
const PARTITIONS_AT_ONCE = 256
/** The ranges of so many partitions may share a job. */
const LEVELLED_TOGETHER = 8192

type Range = LevelingInfo['ranges'][number] & {
  readonly log: Levelled
  /** Its place among the ranges of its partition. */
  readonly nth: number
}

export class Merge implements Rule {
  readonly name = 'merge'
  readonly periodMs: number
  readonly #broker: UpkeepParts
  readonly #trimming: Trimming

  constructor(broker: UpkeepParts) {
    this.#broker = broker
    this.#trimming = new Trimming(broker)
    this.periodMs = scaled(broker.options, 10 * MINUTE_MS)
  }

  async run(pass: Pass): Promise<void> {
    const all = await inTurns(sorting(await pass.partitions(), inLayoutOrder))
    for (const shard of this.#broker.leadership.shards) {
      const own = all.filter(partition => partition.shard === shard)
      for (const some of inParts(own, LEVELLED_TOGETHER, () => 1)) {
        await pass.attempt(() => this.#level(pass, some))
      }
    }
  }

  /** @param partitions of one shard, in the order of the layout */
  async #level(pass: Pass, partitions: readonly LedPartition[]): Promise<void> {
    const slices: Levelled[][] = []
    for (const some of inParts(partitions, PARTITIONS_AT_ONCE, () => 1)) {
      await pass.attempt(async () => {
        slices.push(await this.#levelledOf(pass, await this.#trimming.trim(pass, some)))
      })
    }
    for (const sizeBytes of SIZES) {
      // Quiet partitions have few ranges, which share their GETs only in a full job.
      let found: Range[] = []
      for (const logs of slices) {
        found = found.concat(worthJoining(await this.#rangesIn(logs, sizeBytes), pass))
        const isLast = logs === slices.at(-1)
        if (!isLast && jobsOf(found, pass, range => range).length < 2) continue
        await this.#joinAll(pass, found.splice(0), sizeBytes)
      }
    }
    if (pass.isOver) return
    await mapConcurrent(slices.flat(), pass.lanes, log => log.write(this.#broker.store))
  }

  /** The runs of extents below this size that together reach it. */
  async #rangesIn(logs: readonly Levelled[], minExtentBytes: number): Promise<Range[]> {
    const specs = logs.map(({ partition: topicPartition, from: minOffset }) => {
      return { topicPartition, minExtentBytes, maxRangeBytes: RANGE_BYTES_MAX, minOffset }
    })
    const infos = await this.#broker.store.getLevelingInfo(specs, AS_UPKEEP)
    await nextTurn()
    return infos.flatMap((info, i) => {
      const runs = unlessGone(info)?.ranges ?? []
      logs[i].skipTo(runs.at(0)?.baseOffset)
      return runs.map((one, nth) => ({ ...one, log: logs[i], nth }))
    })
  }

  /** The ranges of a job that fails wait for the next pass. */
  async #joinAll(pass: Pass, ranges: Range[], sizeBytes: number): Promise<void> {
    // The nth ranges of neighbouring partitions lie in the same objects, and so share GETs.
    ranges.sort((a, b) => a.nth - b.nth)
    const jobs = jobsOf(ranges, pass, range => range)
    await mapConcurrent(jobs, pass.jobsAtOnce, some =>
      pass.attempt(() =>
        this.#join(pass, some, sizeBytes).catch(error => {
          for (const { log, baseOffset } of some) log.rewrites(baseOffset)
          throw error
        }),
      ),
    )
  }

  async #levelledOf(pass: Pass, partitions: readonly LedPartition[]): Promise<Levelled[]> {
    const epochs = await epochsOf(this.#broker, partitions)
    return await mapConcurrent(epochs, pass.lanes, ([one, epoch]) =>
      Levelled.read(this.#broker, one, epoch, RANGE_BYTES_MAX),
    )
  }

  #join(pass: Pass, ranges: readonly Range[], sizeBytes: number): Promise<void> {
    const { store, options } = this.#broker
    return pass.pacedJob(async job => {
      const partitions = [...new Set(ranges.map(({ log }) => log.partition))]
      const rewrite = await Rewrite.begin(this.#broker, pass, job, partitions)
      const add = async (range: Range): Promise<void> => {
        const { log, baseOffset, lastOffset } = range
        const { partition } = log
        const query = { minOffset: baseOffset, maxOffset: lastOffset, limit: pass.jobExtentsMax }
        const { extents = [] } =
          (await orNothing(store.listExtents(partition, query, AS_UPKEEP))) ?? {}
        const own = extents.filter(extent => isWithin(extent, range))
        const groups = joinable(own, partition.configs, options)
        // The part after the last cut may still grow, and would be rewritten in every pass.
        const lastBytes = groups.at(-1)?.reduce((sum, extent) => sum + extent.sizeBytes, 0) ?? 0
        if (groups.length > 1 && lastBytes < sizeBytes) groups.pop()
        for (const group of groups.filter(({ length }) => length > 1)) {
          rewrite.add(partition, group)
          log.rewrites(baseOffset)
        }
      }
      await mapConcurrent(ranges, pass.lanes, add)
      await rewrite.commit(false)
    })
  }
}

/** Fair extents are joined only if they fit one job. A busy shard would be copied twice. */
function worthJoining(ranges: Range[], pass: Pass): Range[] {
  const isFair = (range: Range): boolean => range.sizeBytes >= range.extentCount * FAIR_EXTENT_BYTES
  const isBusy = jobsOf(ranges.filter(isFair), pass, range => range).length > 1
  return isBusy ? ranges.filter(range => !isFair(range)) : ranges
}

/**
 * Another job may have joined extents across the border of two ranges since they were found. Both
 * ranges would rewrite that extent. The first range may begin within an extent, at the log's start.
 */
function isWithin({ baseOffset, lastOffset }: OffsetRange, range: Range): boolean {
  return lastOffset <= range.lastOffset && (baseOffset >= range.baseOffset || range.nth === 0)
}
