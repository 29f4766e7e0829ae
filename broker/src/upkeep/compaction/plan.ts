/** Decides whether a partition is due for compaction, and how far that goes. */
import type { CompactionInfo, Extent, OffsetRange, Partition } from 'waymark'
import {
  OPEN_KEY,
  OpenTransactions,
  TRANSACTION_ROWS,
} from '../../log/producers/transaction-rows.ts'
import { writtenBy } from '../../log/upload/uploads.ts'
import type { TopicConfigs } from '../../topics/configs.ts'
import { AS_UPKEEP } from '../read-options.ts'
import type { KnownDirt, Ripe } from './known-dirt.ts'

/** Fewer dirty bytes wait until they are old: each compaction reads the whole log. */
const DIRTY_BYTES_MIN = 1024 * 1024
/** Often the first extent is too young already. */
const RIPE_PAGE_EXTENTS = 250

/** The configs of a topic that compaction obeys, and the time by which it judges records. */
export interface Policy {
  readonly now: number
  /** A test waits: all dirty records are due, however few and new they are. */
  readonly isHurried: boolean
  readonly dirtyRatioMin: number
  /** From this age on, few dirty bytes are enough. */
  readonly ripeMs: number
  readonly lagMsMin: number
  readonly lagMsMax: number
  readonly tombstoneMs: number
}

export interface Plan {
  /** The epoch of the partition's compaction state in the metastore. */
  readonly epoch: number
  /** The size of the whole log. */
  readonly sizeBytes: number
  readonly startOffset: number
  readonly lastOffset: number
  /** The keys from `dirtyFrom` to before `bound` are mapped. Equal: only tombstones are due. */
  readonly dirtyFrom: number
  readonly bound: number
  /** The marker offset of the log's last aborted transaction; -1: there is none. */
  readonly lastAbort: number
  /** The ranges whose tombstones have been kept long enough. */
  readonly removable: OffsetRange[]
}

/** @param ripeMsMax takes the place of a longer `segment.ms` */
export function policyOf(
  configs: TopicConfigs,
  { now, isHurried }: Pick<Policy, 'now' | 'isHurried'>,
  ripeMsMax: number,
): Policy {
  const numberOf = (name: string): number => Number(configs.get(name))
  return {
    ...{ now, isHurried },
    dirtyRatioMin: numberOf('min.cleanable.dirty.ratio'),
    ripeMs: Math.min(numberOf('segment.ms'), ripeMsMax),
    lagMsMin: numberOf('min.compaction.lag.ms'),
    lagMsMax: numberOf('max.compaction.lag.ms'),
    tombstoneMs: numberOf('delete.retention.ms'),
  }
}

/** false: planOf() would find nothing to do. It takes no further read. */
export function mayBeDue(info: CompactionInfo, policy: Policy): boolean {
  return info.removableTombstoneRanges.length > 0 || mayDirtBeDue(info, policy)
}

function mayDirtBeDue(info: CompactionInfo, policy: Policy): boolean {
  const { dirtyRatio: ratio, earliestDirtyTimestamp: oldest } = info
  return oldest !== null && isDirtDue({ ratio, oldest, sizeBytes: DIRTY_BYTES_MIN }, policy)
}

interface Dirt {
  readonly sizeBytes: number
  /** Its share of the bytes that compaction may look at. */
  readonly ratio: number
  /** The time of its oldest extent. */
  readonly oldest: number
}

function isDirtDue({ sizeBytes, ratio, oldest }: Dirt, policy: Policy): boolean {
  const ageMs = policy.now - oldest
  if (policy.isHurried || ageMs >= policy.lagMsMax) return true
  return ratio >= policy.dirtyRatioMin && (sizeBytes >= DIRTY_BYTES_MIN || ageMs >= policy.ripeMs)
}

/** undefined: nothing is due. @throws MetastoreError */
export async function planOf(
  partition: Partition,
  info: CompactionInfo,
  policy: Policy,
  known?: KnownDirt,
): Promise<Plan | undefined> {
  const [{ startOffset, nextOffset }, { sizeBytes }] = await Promise.all([
    partition.getOffsets(AS_UPKEEP),
    partition.getSize(AS_UPKEEP),
  ])
  // Read after the offsets, so that the row knows all transactions below `nextOffset`.
  const open = new OpenTransactions(
    await partition.records(TRANSACTION_ROWS).get(OPEN_KEY, AS_UPKEEP),
  )
  const stable = open.stableBelow(nextOffset)
  const lastOffset = nextOffset - 1
  // A tombstone at the last offset stays, so the metastore must go on tracking it.
  const removable = info.removableTombstoneRanges
    .map(range => ({ ...range, lastOffset: Math.min(range.lastOffset, lastOffset - 1) }))
    .filter(range => range.lastOffset >= Math.max(range.baseOffset, startOffset))
  // Each compaction goes on where the one before has ended, so one range is dirty.
  const dirtyFrom = Math.max(startOffset, info.dirtyRanges.at(0)?.baseOffset ?? nextOffset)
  const dirty = { baseOffset: dirtyFrom, lastOffset: stable - 1 }
  const isWorthALook = dirtyFrom < stable && mayDirtBeDue(info, policy)
  const cleanBytes = sizeBytes * (1 - info.dirtyRatio)
  const isDue = ({ sizeBytes, oldest }: Ripe): boolean =>
    // Records that are too young do not count, or a long lag would make a log due at every look.
    isDirtDue({ sizeBytes, ratio: sizeBytes / (sizeBytes + cleanBytes), oldest }, policy)
  let bound = dirtyFrom
  if (isWorthALook) {
    const before = known?.ripe
    let ripe = await ripeIn(partition, dirty, policy, before)
    // The looks before may have had another lag, so their sum decides only against a compaction.
    if (before !== undefined && isDue(ripe)) ripe = await ripeIn(partition, dirty, policy)
    if (known !== undefined) known.ripe = ripe
    if (isDue(ripe)) bound = ripe.bound
  }
  if (bound === dirtyFrom && removable.length === 0) return undefined
  const offsets = { startOffset, lastOffset, dirtyFrom, bound, lastAbort: open.lastAbort }
  return { epoch: info.epoch, sizeBytes, ...offsets, removable }
}

/** The first extents of a dirty range that are old enough. @param before it goes on from there */
async function ripeIn(
  partition: Partition,
  { baseOffset, lastOffset }: OffsetRange,
  policy: Policy,
  before: Ripe = { bound: baseOffset, sizeBytes: 0, oldest: Number.POSITIVE_INFINITY },
): Promise<Ripe> {
  const ripe = { ...before }
  const query = { minOffset: ripe.bound, maxOffset: lastOffset, limit: RIPE_PAGE_EXTENTS }
  for await (const extent of partition.extents(query, AS_UPKEEP)) {
    // Without a lag, records from the future are compacted too.
    if (policy.lagMsMin > 0 && timeOf(extent) > policy.now - policy.lagMsMin) break
    ripe.bound = Math.min(extent.lastOffset, lastOffset) + 1
    ripe.sizeBytes += extent.sizeBytes
    ripe.oldest = Math.min(ripe.oldest, timeOf(extent))
  }
  return ripe
}

/** An undated extent (log/read/time-search.ts) counts as of its upload. */
export function timeOf({ maxTimestamp, objectId }: Extent): number {
  return maxTimestamp || writtenBy(objectId)
}
