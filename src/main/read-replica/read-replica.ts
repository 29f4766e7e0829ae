/** The API of a read replica: the reads of MetastoreReads, answered from the bucket's data. */
import type { CallOptions } from '../../api.ts'
import { checkCallOptions } from '../api/call-options.ts'
import { MetastoreReads, type ReadEngine } from '../api/metastore-reads.ts'
import { type DataEngine, ObjectData } from '../api/object-data.ts'
import type { ApiShard } from '../api/router.ts'
import { AttachedEngine } from '../attached/attached-engine.ts'
import type { SharedStore } from '../sharing/messages.ts'
import { within } from '../threads/call-limits.ts'
import { ReplicaEngine } from './replica-engine.ts'
import { checkReplicaOptions, type ReadReplicaOptions } from './replica-options.ts'

/** The calls that a read replica has on its own thread and on attached ones. */
export abstract class ReplicaReads extends MetastoreReads {
  /** Gets the data of objects. A replica puts none. */
  readonly objects: Pick<ObjectData, 'get'>

  protected constructor(shards: readonly ApiShard[], engine: ReadEngine & DataEngine) {
    super(shards, engine, ['stale'])
    const data = new ObjectData(engine)
    this.objects = { get: (...call) => data.get(...call) }
  }
}

/** The result of ReadReplica.attach(). close() ends only this attachment. */
export class AttachedReadReplica extends ReplicaReads {
  constructor(engine: AttachedEngine) {
    super(engine.clusterShards, engine)
  }
}

/**
 * Reads a cluster from its bucket, without its nodes. It has all reads of a {@link Metastore},
 * including `planFetch`, `records` and `objects.get`. Every read sees a committed state, and never
 * an older one than a read before it; lagMs() says how old it may be. The only consistency is
 * 'stale'.
 *
 * While refreshes fail, the backoff between them doubles, up to a minute or the interval. If a
 * lease could not be renewed in time, a table may be deleted: a read then refreshes, and fails with
 * CORRUPTION if that does not help.
 */
export class ReadReplica extends ReplicaReads {
  readonly #engine: ReplicaEngine

  private constructor(engine: ReplicaEngine) {
    super(engine.shards, engine)
    this.#engine = engine
  }

  /**
   * Resolves when reads see everything that the bucket had at the call. It reads no table. A shard
   * that has to wait for a flush, as refresh() describes, is logged and opens with its older state.
   * @throws INVALID_REQUEST for a wrong option, for a cluster that is not in the bucket (details
   *   {clusterIds: those that are}), and for a dataDir of another cluster or of a Metastore;
   *   CONFLICT when dataDir is open elsewhere; UNAVAILABLE or CORRUPTION when the bucket cannot be
   *   read
   * @group Open and close
   */
  static async open(options: ReadReplicaOptions): Promise<ReadReplica> {
    return new ReadReplica(await ReplicaEngine.open(checkReplicaOptions(options)))
  }

  /**
   * Validates options as open() does, without opening anything.
   * @throws INVALID_REQUEST naming the option
   * @group Open and close
   */
  static checkOptions(options: ReadReplicaOptions): void {
    checkReplicaOptions(options)
  }

  /**
   * Returns a value for attach(), like Metastore.share().
   * @group Worker threads
   */
  share(): SharedStore {
    return this.#engine.share()
  }

  /**
   * Gives this thread the reads of a replica that another has shared, as Metastore.attach().
   * @group Worker threads
   */
  static async attach(shared: SharedStore): Promise<AttachedReadReplica> {
    return new AttachedReadReplica(await AttachedEngine.attach(shared, 'read replica'))
  }

  /**
   * Reads the new writes from the bucket, so that later reads see everything that was there at the
   * call. This also happens every `refreshIntervalMs`. Concurrent calls share one refresh.
   * @throws UNAVAILABLE or CORRUPTION when the bucket cannot be read; reads then continue with the
   *   older state. UNAVAILABLE, details {shard, sequence, needsFlush: true}, when a shard has to
   *   wait for the source's next flush, because its tail has a gap or does not fit into memory.
   *   Reads then see that shard up to `sequence`, and all other shards completely
   * @group Refresh
   */
  async refresh(options?: CallOptions): Promise<void> {
    const limits = checkCallOptions(options)
    this.#engine.expectOpen()
    await within(limits, this.#engine.refresh())
    this.#engine.expectCaughtUp()
  }

  /**
   * How many milliseconds the replica may be behind the bucket, for the shard that is furthest
   * behind. Add the current leader's `recoveryPointMs` for a bound on the lag behind the cluster. A
   * late upload of a former leader counts there, and not here.
   * @group Refresh
   */
  lagMs(): number {
    return this.#engine.lagMs()
  }
}
