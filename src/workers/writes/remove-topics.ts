/**
 * removeTopics: writes a marker for each topic, which refuses late writes, and deletes all rows of
 * its partitions, in steps of limited size. After each step the rest of a partition is a valid log.
 * A step goes on where the last one ended (topic-removals.ts).
 *
 * Extents of the same age share their objects, whose rows cost more than the extents. So a step
 * shortens a group of logs in proportion, and updates each object once for the group.
 */
import type { ByteWriter } from '../../codec/bytes.ts'
import { keyTopicPartition, ROW_TYPE } from '../../codec/keys.ts'
import { decodePartition, encodeRemovedTopic, type PartitionRow } from '../../codec/rows.ts'
import { withAppends } from '../../shared/reads/read.ts'
import { scanTerms } from '../../shared/reads/term-scan.ts'
import { type ColdRead, misses, sideBySide } from '../../shared/tables/cold-read.ts'
import { STEP_ROWS_MAX } from '../../shared/writes/write-kinds.ts'
import { ObjectChanges } from './object-changes.ts'
import type { RemovalPlace } from './topic-removals.ts'
import { moveStart, trimExtents } from './truncation.ts'
import { isTopicRemoved, keys, scratch, type WriteContext } from './write-context.ts'

const GROUP_LOGS = 50
/** A group that shares its objects may delete so many times the budget's rows. */
const GROUP_GAIN = 1.5
/** The time of an object's update and of a log's searches, in deletes of extents. */
const COST = { object: 3, log: 15 }
/** Appends wait behind a step. It costs at most as much as one of setStartOffset. */
const STEP_COST_MAX = STEP_ROWS_MAX * (1 + COST.object)

interface Log {
  readonly key: Uint8Array
  readonly tp: Uint8Array
  /** The sequence of the partition's stored row. */
  readonly sequence: number
  row: PartitionRow
}

/** Answers u8 1 when all rows of the topics are deleted, 0 when another step is needed. */
export function removeTopics(
  context: WriteContext,
  topics: readonly Uint8Array[],
  out: ByteWriter,
): void {
  for (const topic of topics) {
    if (isTopicRemoved(context, topic)) continue
    const marker = encodeRemovedTopic(scratch, { removedAt: context.now })
    context.rows.put(keys.removedTopic(topic), marker)
  }
  const changes = new ObjectChanges(context)
  const budget = { rows: STEP_ROWS_MAX }
  let isDone = true
  for (const topic of topics) {
    const from = context.removals.placeOf(topic)
    if (from === 'done') continue
    // Appends look for the marker only when a partition has no head. While the removal has a place,
    // no append has got past the marker, so later steps need not read all heads again.
    if (from === undefined) context.heads.forgetTopic(topic)
    // Partitions have lesser keys than records, so one key says where a removal is.
    const place: RemovalPlace =
      removePartitions(context, changes, topic, from, budget) ??
      removeRecords(context, topic, from, budget) ??
      'done'
    // A topic that takes one step leaves few deletes: it needs no entry.
    if (place !== 'done' || from !== undefined) context.removals.stage(topic, place)
    isDone &&= place === 'done'
  }
  changes.write()
  out.u8(isDone ? 1 : 0)
}

/** @returns the key of the first partition that is left */
function removePartitions(
  context: WriteContext,
  changes: ObjectChanges,
  topic: Uint8Array,
  from: Uint8Array | undefined,
  budget: { rows: number },
): Uint8Array | undefined {
  const scan = context.view.cursor(keys.topicPrefix(ROW_TYPE.partition, topic))
  let cold: ColdRead | undefined
  scan.seek(from ?? scan.bounds.prefix)
  while (scan.valid && budget.rows > 0) {
    const logs: Log[] = []
    for (; scan.valid && logs.length < Math.min(GROUP_LOGS, budget.rows); scan.next()) {
      const key = scan.key().slice()
      const row = decodePartition(key, scan.value())
      logs.push({ key, tp: keyTopicPartition(key), sequence: scan.sequence, row })
    }
    try {
      if (!removeGroup(context, changes, logs, budget) && cold === undefined) return logs[0].key
    } catch (error) {
      cold = misses.note(error, cold)
      budget.rows -= logs.length
    }
  }
  if (cold !== undefined) throw cold
  return scan.valid ? scan.key().slice() : undefined
}

/** @returns whether the budget was enough for all the logs. If not, the step ends */
function removeGroup(
  context: WriteContext,
  changes: ObjectChanges,
  logs: readonly Log[],
  budget: { rows: number },
): boolean {
  let extents = 0
  sideBySide(logs, log => {
    log.row = withAppends(context.view, log.tp, log.row, log.sequence)
    extents += log.row.extentCount
  })
  if (extents <= budget.rows) {
    budget.rows -= extents + logs.length
    sideBySide(logs, log => removeLog(context, changes, log))
    return true
  }
  const { rows } = budget
  budget.rows = 0
  // A small rest of the budget would not repay a search in every log.
  if (rows < STEP_ROWS_MAX / 2) return false
  return removeShare(context, changes, logs, Math.min(1, (GROUP_GAIN * rows) / extents))
}

/** Takes a share of each log's extents, within STEP_COST_MAX. @returns whether all logs are gone */
function removeShare(
  context: WriteContext,
  changes: ObjectChanges,
  logs: readonly Log[],
  share: number,
): boolean {
  let gone = 0
  sideBySide(logs, log => {
    const { tp, row } = log
    const cost = context.rows.count + COST.object * changes.count + COST.log * (logs.length - 1)
    const affordable = Math.ceil((STEP_COST_MAX - cost) / (1 + COST.object))
    const count = Math.min(Math.floor(share * row.extentCount), affordable)
    // Short logs stay until the group ends, or each later step would pass their deletes.
    if (share === 1 && count === row.extentCount) {
      removeLog(context, changes, log)
      gone++
    } else if (count > 0) {
      const trimmed = trimExtents(context, changes, { tp, row, offset: row.nextOffset }, count)
      moveStart(context, tp, row, trimmed)
    }
  })
  return gone === logs.length
}

function removeLog(context: WriteContext, changes: ObjectChanges, { key, tp, row }: Log): void {
  trimExtents(context, changes, { tp, row, offset: row.nextOffset }, STEP_ROWS_MAX)
  const terms = scanTerms(context.view, tp, row.startOffset)
  for (; terms.valid; terms.next()) context.rows.delete(terms.key())
  const compaction = keys.cleaning(tp)
  if (context.view.get(compaction) !== undefined) context.rows.delete(compaction)
  context.rows.delete(key)
}

/** @returns the key of the first record that is left */
function removeRecords(
  context: WriteContext,
  topic: Uint8Array,
  from: Uint8Array | undefined,
  budget: { rows: number },
): Uint8Array | undefined {
  const scan = context.view.cursor(keys.topicPrefix(ROW_TYPE.record, topic))
  for (scan.seek(from ?? scan.bounds.prefix); scan.valid; scan.next()) {
    if (budget.rows <= 0) return scan.key().slice()
    budget.rows--
    context.rows.delete(scan.key())
  }
  return undefined
}
