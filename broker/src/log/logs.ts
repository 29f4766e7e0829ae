/**
 * The partitions that this broker leads. It leads a partition when its node of the metastore leads
 * the shard that the partition belongs to.
 */
import {
  type LeaderChange,
  type Logger,
  type Metastore,
  MetastoreError,
  type Partition,
} from 'waymark'
import { clock } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { BacklogReader } from './backlog-reader.ts'
import { ExtentReader } from './extent-reader.ts'
import { PartitionLog } from './partition-log.ts'
import { PieceCache } from './piece-cache.ts'
import { type RunOptions, ShardLog } from './shard-log.ts'
import { TailCache } from './tail-cache.ts'
import { UploadRounds } from './upload-rounds.ts'
import { Uploads } from './uploads.ts'

/** For so long after a change of leaders, a batch may still be with the one before. */
const NEW_LEADER_MS = 60_000

export interface LogsOptions extends RunOptions {
  readonly uploadIntervalMs: number
  /** The bucket is a directory. */
  readonly isBucketOnDisk: boolean
  /** The broker's node id in the metastore. */
  readonly nodeId: number
  /** Of committed batches that are kept in memory. */
  readonly cacheBytesMax: number
  /** The limit of the cache for records read from the bucket. */
  readonly readCacheBytesMax: number
  readonly logger: Logger
  /** The time by which producers expire; default: the real one. */
  readonly now?: () => number
}

/** A partition that was asked for. */
interface Place {
  /** The last state; it may be dropped. */
  log: PartitionLog | undefined
  /** A new state is being read. */
  loading: Promise<void> | undefined
}

export class Logs {
  readonly extents: ExtentReader
  readonly backlogs: BacklogReader
  readonly #pieces: PieceCache
  readonly #store: Metastore
  readonly #options: LogsOptions
  readonly #uploads: Uploads
  readonly #cache: TailCache
  /** All shards share the rounds of a disk. With another bucket each has its own. */
  readonly #diskRounds: UploadRounds | undefined
  /** By shard. */
  readonly #shards = new Map<number, ShardLog>()
  /** By topic id and partition number. */
  readonly #topics = new Map<string, Map<number, Place>>()
  /** By shard: when it got its present leader. Empty for a single broker. */
  readonly #ledSince = new Map<number, { wallMs: number; monotonicMs: number }>()
  #isClosed = false

  constructor(store: Metastore, options: LogsOptions) {
    this.#store = store
    this.#options = options
    this.#uploads = new Uploads(store)
    this.#cache = new TailCache(options.cacheBytesMax)
    this.#pieces = new PieceCache(store, options.readCacheBytesMax)
    this.extents = new ExtentReader(this.#pieces, options.logger)
    this.backlogs = new BacklogReader(this.#pieces, this.extents)
    if (options.isBucketOnDisk) this.#diskRounds = new UploadRounds(options.uploadIntervalMs, true)
    for (let shard = 0; shard < store.shardCount; shard++) this.#noteNewLeader(shard)
    store.on('leader', this.#onLeader)
  }

  #noteNewLeader(shard: number): void {
    if (this.#store.members().length === 1) return
    this.#ledSince.set(shard, { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() })
  }

  /**
   * Whether producers may still have batches with the broker that led a shard before.
   * @param createdAt of the topic: a newer one than this leadership has had no other leader
   */
  isLeaderNew(shard: number, createdAt = 0): boolean {
    const since = this.#ledSince.get(shard)
    if (since === undefined || createdAt > since.wallMs) return false
    return clock.monotonicMs() - since.monotonicMs < NEW_LEADER_MS
  }

  /** Whether this broker leads a partition, as far as it knows. */
  leads(topicId: string, partition: number): boolean {
    const leader = this.#store.leaderOf(this.#store.shardOf({ topicId, partition }))
    return leader?.nodeId === this.#options.nodeId
  }

  /** As open(), but undefined when the partition has to be read from the metastore first. */
  get(topicId: string, partition: number): PartitionLog | undefined {
    const log = this.#isClosed ? undefined : this.#topics.get(topicId)?.get(partition)?.log
    return log?.isUsable ? log : undefined
  }

  /**
   * The log of a partition that this broker leads; read from the metastore at first use.
   * @throws KafkaError NOT_LEADER_OR_FOLLOWER; UNKNOWN_TOPIC_OR_PARTITION after remove()
   */
  async open(topicId: string, partition: number): Promise<PartitionLog> {
    for (;;) {
      const log = this.get(topicId, partition)
      if (log !== undefined) return log
      const places = this.#topics.get(topicId) ?? new Map<number, Place>()
      this.#topics.set(topicId, places)
      const place = places.get(partition) ?? { log: undefined, loading: undefined }
      places.set(partition, place)
      const handle = this.#store.partition(topicId, partition)
      place.loading ??= this.#load(place, handle).finally(() => {
        place.loading = undefined
      })
      await place.loading
      // A second state of a deleted topic would assign the offsets of the first one again.
      if (!this.#isClosed && this.#topics.get(topicId) !== places) throw topicDeleted()
    }
  }

  /** @throws KafkaError */
  async #load(place: Place, handle: Partition): Promise<void> {
    const shard = this.#shardOf(handle.shard)
    place.log?.drop(notLeading())
    try {
      const offsets = await offsetsOf(handle)
      place.log = new PartitionLog(
        handle,
        offsets,
        shard,
        this.#cache,
        place.log,
        this.#options.now,
      )
    } catch (error) {
      throw new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, (error as Error).message)
    }
  }

  #shardOf(shard: number): ShardLog {
    const leader = this.#store.leaderOf(shard)
    if (this.#isClosed || leader?.nodeId !== this.#options.nodeId) {
      throw new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, `this broker does not lead shard ${shard}`)
    }
    const known = this.#shards.get(shard)
    if (known?.term === leader.term && known.dropped === undefined) return known
    known?.drop(notLeading())
    const rounds = this.#diskRounds ?? new UploadRounds(this.#options.uploadIntervalMs, false)
    const led = { shard, term: leader.term }
    const log = new ShardLog(this.#store, led, this.#uploads, rounds, this.#options)
    this.#shards.set(shard, log)
    return log
  }

  readonly #onLeader = ({ shard, nodeId, term }: LeaderChange): void => {
    if (nodeId === this.#options.nodeId) this.#noteNewLeader(shard)
    const led = this.#shards.get(shard)
    if (led === undefined || (nodeId === this.#options.nodeId && term === led.term)) return
    this.#shards.delete(shard)
    led.drop(notLeading())
    for (const places of this.#topics.values()) {
      for (const { log } of places.values()) if (log?.handle.shard === shard) log.drop(notLeading())
    }
  }

  /** Forgets the partitions of a topic that was deleted. */
  remove(topicId: string): void {
    this.#drop(topicId, topicDeleted())
    this.#pieces.forget(topicId)
  }

  #drop(topicId: string, error: KafkaError): void {
    const places = this.#topics.get(topicId)
    this.#topics.delete(topicId)
    for (const { log } of places?.values() ?? []) log?.drop(error)
  }

  /** Commits what was appended, and takes no more. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#store.off('leader', this.#onLeader)
    await Promise.all([...this.#shards.values()].map(shard => shard.close()))
    for (const topicId of [...this.#topics.keys()]) this.#drop(topicId, notLeading())
    this.#cache.clear()
    this.#pieces.close()
  }
}

function notLeading(): KafkaError {
  return new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, 'this broker does not lead any more')
}

function topicDeleted(): KafkaError {
  return new KafkaError(ERROR.UNKNOWN_TOPIC_OR_PARTITION, 'the topic was deleted')
}

/** A partition that has never had an extent is unknown to the metastore. */
export async function offsetsOf(
  handle: Partition,
): Promise<{ startOffset: number; nextOffset: number }> {
  try {
    return await handle.getOffsets()
  } catch (error) {
    if (error instanceof MetastoreError && error.code === 'MISSING_PARTITION') {
      return { startOffset: 0, nextOffset: 0 }
    }
    throw error
  }
}
