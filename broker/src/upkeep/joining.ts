/**
 * Decides which neighbouring extents may become one. Retention deletes whole extents, so an extent
 * must stay small beside what its topic keeps, in bytes and in time.
 *
 * Time is cut into fixed windows, and no extent joins an earlier one from a later window. A limit
 * on the distance of timestamps would not do: a joined extent has the time of its newest record,
 * and so could be joined with newer ones again and again, and would never expire.
 */
import type { ExtentRange } from 'waymark'
import { UNDATED } from '../log/read/time-search.ts'
import type { CheckedOptions } from '../options/broker-options.ts'
import type { TopicConfigs } from '../topics/configs.ts'

const EXTENT_BYTES_MAX = 8 * 1024 * 1024
/** An extent has at most this share of a topic's retention. */
const RETENTION_SHARE = 1 / 8
/** The gap of a restore has so many offsets. Earlier releases can read it only if it is alone. */
const GAP_OFFSETS_MIN = 2 ** 40

type Joined = Omit<ExtentRange, 'position'>

/**
 * @param extents of one partition, by offset. Each is in one group, and some are alone
 * @param isClean compaction has seen them, so their times matter only to retention
 */
export function joinable<T extends Joined>(
  extents: readonly T[],
  configs: TopicConfigs,
  options: Pick<CheckedOptions, 'upkeep'>,
  isClean = false,
): T[][] {
  const { bytesMax, windowMs } = limitsOfJoining(configs, options, isClean)
  const groups: T[][] = []
  let [nextOffset, bytes, time] = [-1, 0, 0]
  const fits = ({ sizeBytes, maxTimestamp }: T): boolean => {
    if (sizeBytes === 0 || bytes === 0) return true
    // Only the records of an undated extent know its time.
    if (bytes + sizeBytes > bytesMax || time === UNDATED || maxTimestamp === UNDATED) return false
    return Math.floor(maxTimestamp / windowMs) <= Math.floor(time / windowMs)
  }
  for (const extent of extents) {
    const isGap = extent.lastOffset + 1 - extent.baseOffset >= GAP_OFFSETS_MIN
    if (extent.baseOffset !== nextOffset || isGap || !fits(extent)) {
      groups.push([])
      bytes = 0
    }
    groups[groups.length - 1].push(extent)
    if (bytes === 0) time = extent.maxTimestamp
    bytes += extent.sizeBytes
    nextOffset = isGap ? -1 : extent.lastOffset + 1
  }
  return groups
}

/** The most bytes of a joined extent, and the length of the windows. */
export function limitsOfJoining(
  configs: TopicConfigs,
  { upkeep }: Pick<CheckedOptions, 'upkeep'>,
  isClean = false,
): { bytesMax: number; windowMs: number } {
  const bytesMax = Math.min(EXTENT_BYTES_MAX, shareOf(configs.retentionBytes))
  const spanMs = Math.min(
    isClean ? Number.POSITIVE_INFINITY : dirtySpanMs(configs),
    shareOf(configs.retentionMs),
  )
  // Retention looks once in each interval, so a shorter window would free nothing sooner.
  return { bytesMax, windowMs: Math.max(spanMs, upkeep.intervalMs) }
}

/** The offsets and the time of a group that has become one extent. */
export function joinedRange(group: readonly Joined[]): Omit<Joined, 'sizeBytes'> {
  const filled = group.filter(({ sizeBytes }) => sizeBytes > 0)
  const dated = filled.length > 0 ? filled : group
  return {
    baseOffset: group[0].baseOffset,
    lastOffset: group[group.length - 1].lastOffset,
    maxTimestamp: dated.reduce((most, { maxTimestamp }) => Math.max(most, maxTimestamp), 0),
  }
}

/** A joined extent is as young as its newest record, which puts off its compaction. */
function dirtySpanMs(configs: TopicConfigs): number {
  const lagMs = configs.isCompacted ? Number(configs.get('max.compaction.lag.ms')) : -1
  return Math.min(Number(configs.get('segment.ms')), shareOf(lagMs))
}

/** @param limit negative: there is none */
function shareOf(limit: number): number {
  return limit < 0 ? Number.POSITIVE_INFINITY : limit * RETENTION_SHARE
}
