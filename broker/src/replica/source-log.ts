/** A partition of the source, as far as a refresh has found it in the bucket. */
import type { ReadReplica, TopicPartition } from 'waymark'
import { Aborts } from '../log/producers/aborts.ts'
import { type ReadableRows, rowsIn } from '../log/producers/local-rows.ts'
import { OPEN_KEY, OpenTransactions, TRANSACTION_ROWS } from '../log/producers/transaction-rows.ts'
import type { LogHandle, ReadableLog } from '../log/read/readable-log.ts'
import { Tail } from '../log/read/tail-cache.ts'
import { orNothing } from '../log/read/time-search.ts'
import type { KafkaError } from '../protocol/errors.ts'

export class SourceLog implements ReadableLog {
  readonly handle: LogHandle
  readonly term: number
  /** It stays empty: all records come from the bucket. */
  readonly tail: Tail = new Tail()
  start = 0
  committed = 0
  stable = 0
  readonly aborts: Aborts = new Aborts(() => this.#rows, -1)
  hasHadTransactions = false
  /** The source had uploaded the offsets below this one when a consumer last asked for them. */
  uploaded = 0
  /** A consumer may bring an offset along from the source, which is ahead: see positions.ts. */
  readonly end: number = Number.POSITIVE_INFINITY
  dropped: KafkaError | undefined
  readonly watchers: Set<() => void> = new Set()
  readonly #rows: ReadableRows

  /** @param shard of the replica's own metastore, which this broker leads in `term` */
  constructor(
    replica: ReadReplica,
    place: TopicPartition & { topicId: string },
    shard: number,
    term: number,
  ) {
    const route = replica.route(place)
    this.term = term
    this.#rows = rowsIn(replica, place, TRANSACTION_ROWS)
    this.handle = {
      ...{ ...place, shard },
      getOffsets: (...call) => replica.getOffsets(route, ...call),
      findByOffset: (...call) => replica.findByOffset(route, ...call),
      findByTimestamp: (...call) => replica.findByTimestamp(route, ...call),
      listExtents: (...call) => replica.listExtents(route, ...call),
      extents: (...call) => replica.extents(route, ...call),
      getTermForOffset: (...call) => replica.getTermForOffset(route, ...call),
      getEndOffsetForTerm: (...call) => replica.getEndOffsetForTerm(route, ...call),
    }
  }

  /** A replica knows only extents. */
  get settled(): number {
    return this.committed
  }

  /** The source has at least the offsets below this one. */
  get reach(): number {
    return Math.max(this.committed, this.uploaded)
  }

  /** Reads the offsets again. @throws MetastoreError */
  async update(): Promise<void> {
    const offsets = await orNothing(this.handle.getOffsets())
    if (offsets === undefined) return
    const { startOffset, nextOffset } = offsets
    if (nextOffset <= this.committed) return this.#moveTo(startOffset, startOffset, startOffset)
    // A refresh may come between the reads. This row is then the newer one, which does no harm.
    const open = new OpenTransactions(await this.#rows.get(OPEN_KEY))
    this.aborts.onStored(open.lastAbort)
    this.hasHadTransactions ||= open.isUsed
    this.#moveTo(startOffset, open.stableBelow(nextOffset), nextOffset)
  }

  onTruncated(offset: number): void {
    this.#moveTo(offset, offset, offset)
  }

  /** Reads may overtake each other, so the greater offsets count. */
  #moveTo(start: number, stable: number, committed: number): void {
    if (start <= this.start && stable <= this.stable && committed <= this.committed) return
    this.start = Math.max(this.start, start)
    this.stable = Math.max(this.stable, stable, start)
    this.committed = Math.max(this.committed, committed)
    this.#tell()
  }

  drop(error: KafkaError): void {
    this.dropped ??= error
    this.#tell()
  }

  #tell(): void {
    for (const watcher of this.watchers) watcher()
  }
}
