/** A partition as this broker's own replica of its shard has it. No read asks the leader. */
import type { Partition } from 'waymark'
import { localRow, type ReadableRows } from '../log/producers/local-rows.ts'
import { TRANSACTION_ROWS } from '../log/producers/transaction-rows.ts'
import { ExtentLog } from '../log/read/extent-log.ts'
import { type LogHandle, OWN_REPLICA } from '../log/read/readable-log.ts'
import type { Rows } from '../topics/writes.ts'
import { inTime, STALL_MS } from './in-time.ts'

const NO_TERM = -1

export class FollowerLog extends ExtentLog {
  /** Extents from this offset on are new: see worthOf() in log/read/backlog.ts. */
  newFrom = 0
  readonly stallMs: number = STALL_MS
  /** Resolves when the log has its offsets. undefined: it has them. */
  loading: Promise<void> | undefined
  /** A fetch has asked for the log since the last age(). */
  isUsed = true
  /** The end of the log at the last age(). */
  #earlierEnd = 0

  constructor(partition: Partition) {
    const rows = rowsOf(partition, () => this.update())
    super(handleOf(partition), rows, NO_TERM)
    this.loading = inTime(this.#load())
  }

  async #load(): Promise<void> {
    await this.update()
    this.newFrom = this.committed
    this.#earlierEnd = this.committed
    this.loading = undefined
  }

  /** The extents that the log had at the last call are not new any more. */
  age(): void {
    this.newFrom = this.#earlierEnd
    this.#earlierEnd = this.committed
    this.isUsed = false
  }
}

/** @param readStart reads the start of the log again */
function rowsOf(partition: Partition, readStart: () => Promise<void>): ReadableRows {
  const rows: Rows = partition.records(TRANSACTION_ROWS)
  return {
    get: async key => await localRow(rows, key),
    async *scan(...call) {
      try {
        yield* rows.scan(...call)
      } finally {
        // Upkeep deletes the aborts below the start. A fetch that misses one must see that start.
        await readStart()
      }
    },
  }
}

function handleOf(own: Partition): LogHandle {
  return {
    topicId: own.topicId,
    partition: own.partition,
    shard: own.shard,
    getOffsets: () => own.getOffsets(OWN_REPLICA),
    findByOffset: offset => inTime(own.findByOffset(offset, OWN_REPLICA)),
    findByOffsetSync: offset => own.findByOffsetSync(offset),
    // Fetches use none of the following.
    findByTimestamp: (...call) => own.findByTimestamp(...call),
    listExtents: (...call) => own.listExtents(...call),
    extents: (...call) => own.extents(...call),
    getTermForOffset: (...call) => own.getTermForOffset(...call),
    getEndOffsetForTerm: (...call) => own.getEndOffsetForTerm(...call),
  }
}
