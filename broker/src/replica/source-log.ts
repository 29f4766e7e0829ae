/** A partition of the source, as far as a refresh has found it in the bucket. */
import type { ReadReplica, TopicPartition } from 'waymark'
import type { LogHandle, ReadableLog } from '../log/readable-log.ts'
import { Tail } from '../log/tail-cache.ts'
import { orNothing } from '../log/time-search.ts'
import type { KafkaError } from '../protocol/errors.ts'

export class SourceLog implements ReadableLog {
  readonly handle: LogHandle
  readonly term: number
  /** It stays empty: all records come from the bucket. */
  readonly tail: Tail = new Tail()
  start = 0
  committed = 0
  /** A consumer may bring any offset along from the source, which is ahead. */
  readonly end: number = Number.POSITIVE_INFINITY
  dropped: KafkaError | undefined
  readonly watchers: Set<() => void> = new Set()

  /** @param shard of the replica's own metastore, which this broker leads in `term` */
  constructor(
    replica: ReadReplica,
    place: TopicPartition & { topicId: string },
    shard: number,
    term: number,
  ) {
    const route = replica.route(place)
    this.term = term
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

  /** Reads the offsets again. @throws MetastoreError */
  async update(): Promise<void> {
    const offsets = await orNothing(this.handle.getOffsets())
    if (offsets !== undefined) this.#moveTo(offsets.startOffset, offsets.nextOffset)
  }

  onTruncated(offset: number): void {
    this.#moveTo(offset, offset)
  }

  /** Reads may overtake each other, so the greater offsets count. */
  #moveTo(start: number, committed: number): void {
    if (start <= this.start && committed <= this.committed) return
    this.start = Math.max(this.start, start)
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
