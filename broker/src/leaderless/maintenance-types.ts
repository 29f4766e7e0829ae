/** The argument and the result of maintain(). */
import type { AnyId } from 'waymark'

/** A topic for maintain(). A limit that is absent or -1 does not apply. The largest is 2^63. */
export interface MaintainedTopic {
  topicId: AnyId
  /** Records without a timestamp count from their append. */
  retentionMs?: number
  /** Each partition is cut to the newest extents that have this many bytes, unless negative. */
  retentionBytes?: number
}

/** The work of one round of maintain(). */
export interface MaintenanceReport {
  /** The partitions that this node has looked at. */
  partitions: number
  /** The records that retention has removed. */
  removedRecords: number
  /** The extents that were merged or moved. */
  rewrittenExtents: number
  /** The objects that replace them. */
  writtenObjects: number
  writtenBytes: number
  /**
   * How long the oldest work that is left has been overdue. Work is due a minute after the last
   * round without a failure began, so this is 0 while maintenance keeps up. Every report
   * of maintain() has it.
   */
  backlogMs?: number
  /** The first 100 failures. The round has gone on after each, and the next one tries again. */
  errors: Error[]
}
