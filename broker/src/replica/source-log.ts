/** A partition of the source, as far as a refresh has found it in the bucket. */
import type { ReadReplica, TopicPartition } from 'waymark'
import { rowsIn } from '../log/producers/local-rows.ts'
import { TRANSACTION_ROWS } from '../log/producers/transaction-rows.ts'
import { ExtentLog } from '../log/read/extent-log.ts'
import type { LogHandle } from '../log/read/readable-log.ts'

type Place = TopicPartition & { topicId: string }

export class SourceLog extends ExtentLog {
  /** The source had uploaded the offsets below this one when a consumer last asked for them. */
  uploaded = 0

  /** @param shard of the replica's own metastore, which this broker leads in `term` */
  constructor(replica: ReadReplica, place: Place, shard: number, term: number) {
    super(handleOf(replica, place, shard), rowsIn(replica, place, TRANSACTION_ROWS), term)
  }

  /** The source has at least the offsets below this one. */
  get reach(): number {
    return Math.max(this.committed, this.uploaded)
  }
}

function handleOf(replica: ReadReplica, place: Place, shard: number): LogHandle {
  const route = replica.route(place)
  return {
    ...place,
    shard,
    getOffsets: (...call) => replica.getOffsets(route, ...call),
    findByOffset: (...call) => replica.findByOffset(route, ...call),
    findByTimestamp: (...call) => replica.findByTimestamp(route, ...call),
    listExtents: (...call) => replica.listExtents(route, ...call),
    extents: (...call) => replica.extents(route, ...call),
    getTermForOffset: (...call) => replica.getTermForOffset(route, ...call),
    getEndOffsetForTerm: (...call) => replica.getEndOffsetForTerm(route, ...call),
  }
}
