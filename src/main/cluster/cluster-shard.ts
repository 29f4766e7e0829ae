/**
 * A shard as callers see it, whichever node leads it. A write is committed by the node that
 * leads (shard/commit.ts); in a cluster, leader-client.ts takes it there. A read is answered by
 * this node if its replica is known to be new enough, else by the leader. A call is sent again only
 * if it did nothing, or if that is safe: for a read or a write with a request id.
 */
import type { ReadOptions } from '../../api.ts'
import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { MetastoreError } from '../../codec/errors.ts'
import {
  type ArgumentsOf,
  decodeRead,
  putRead,
  type ReadName,
  type ResultOf,
} from '../../shared/reads/index.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import { isTransient, noReplica, notLeading } from '../shard/not-leading.ts'
import type { RecordWatcher } from '../shard/record-watches.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import { CONSISTENCIES } from './member-requests.ts'
import type { Members } from './members.ts'

/** How long a write with `overload: 'wait'` and without timeoutMs waits for its turn. */
const TURN_MS = 10_000

export class ClusterShard {
  readonly number: number
  /** This node's own replica. */
  readonly local: LocalShard
  readonly #members: Members | undefined
  /** How long writes without options wait while the shard has no room. */
  readonly #waitMs: number

  /**
   * @param members undefined in a cluster of one
   * @param waits whether writes wait by default while the shard has no room
   */
  constructor(local: LocalShard, members: Members | undefined, waits = false) {
    this.number = local.number
    this.local = local
    this.#members = members
    this.#waitMs = waits ? TURN_MS : 0
  }

  /**
   * Rejects with UNAVAILABLE if no leader takes the write in time, with INDETERMINATE if it may or
   * may not have been applied, and with the leader's error if it refuses the write.
   * @param write as encodeWrite() made it
   * @param isRepeatable it has a request id
   * @param limits those of the call; the caller wraps the result in within()
   */
  write<T>(
    write: Uint8Array,
    decode: (reader: ByteReader) => T,
    isRepeatable = false,
    limits?: CallLimits,
  ): Promise<T> {
    const client = this.#members?.clients[this.number]
    const waitMs = limits === undefined ? this.#waitMs : this.#waitMsOf(limits)
    if (client === undefined) return this.local.commit.write(write, decode, waitMs, limits)
    return client.write(write, decode, isRepeatable, waitMs, limits)
  }

  #waitMsOf({ waits = this.#waitMs > 0, timeoutMs = TURN_MS }: CallLimits): number {
    return waits ? timeoutMs : 0
  }

  /** @param sequence of a live snapshot of this node's replica */
  read<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence?: number,
    consistency: ReadOptions['consistency'] = 'linearizable',
    limits?: CallLimits,
  ): Promise<ResultOf<N>> {
    limits?.expectGoing()
    const members = this.#members
    return members === undefined || sequence !== undefined
      ? this.local.reads.read(name, args, sequence, limits)
      : this.#readInCluster(members, name, args, consistency, limits)
  }

  async #readInCluster<N extends ReadName>(
    members: Members,
    name: N,
    args: ArgumentsOf<N>,
    consistency: NonNullable<ReadOptions['consistency']>,
    limits: CallLimits | undefined,
  ): Promise<ResultOf<N>> {
    const isStale = consistency === 'stale'
    const client = members.clients[this.number]
    // The leader answers behind the writes that may change the result.
    const mayBeHere = consistency === 'linearizable' && !client.mayChange(name, args)
    const isHere = isStale
      ? members.usesReplica(this.number)
      : mayBeHere && (await members.reads.isConfirmedHere(this.number))
    if (isHere) return this.local.reads.read(name, args, undefined, limits)
    const encode = (): Uint8Array => {
      const out = new ByteWriter(256).u8(CONSISTENCIES.indexOf(consistency))
      putRead(out, name, args)
      return out.view()
    }
    const decode = (answer: Uint8Array): ResultOf<N> =>
      decodeRead(name, new ByteReader(answer, 'answer of a member'))
    if (isStale) return decode(await members.readReplica(this.number, encode(), limits))
    return await client.call(
      isTransient,
      async () => {
        const { returned } = client
        if (consistency === 'linearizable') await members.reads.confirmed(this.number)
        const read = this.local.reads.read(name, args, undefined, limits)
        await read.catch(() => {})
        // If a write came back, this node has lost leadership, and the read may lack that write.
        if (client.returned !== returned) throw notLeading(this.number)
        return await read
      },
      async (leader, dueMs) => {
        const { returned } = client
        const answer = await client.read(leader, encode(), dueMs, limits).catch(unansweredRead)
        if (client.returned === returned) return decode(answer)
        // The leader had taken that write, but it still waited for the bucket.
        throw new MetastoreError('UNAVAILABLE', 'a write before this read has to be sent again')
      },
      limits,
    )
  }

  /** Whether this node's replica answers a linearizable read now, without asking other members. */
  isCurrent(): boolean {
    return this.#members === undefined || this.#members.isCurrent(this.number)
  }

  /** Whether only this thread can write to the shard: there is no other member or thread. */
  get isOnlyWriter(): boolean {
    return this.#members === undefined && this.local.sharing === undefined
  }

  /** See ReadsHere.readSync(). @throws UNAVAILABLE when this node has no replica of the shard */
  readSync<N extends ReadName>(name: N, args: ArgumentsOf<N>, sequence?: number): ResultOf<N> {
    this.expectReplica()
    return this.local.here.readSync(name, args, sequence)
  }

  /**
   * Tells the watcher of changes in this node's replica. Another node's would not do: the watch
   * would begin there after the call, and a read meanwhile could miss a change.
   * @throws UNAVAILABLE when this node has no replica of the shard
   */
  watch(watcher: RecordWatcher): void {
    this.expectReplica()
    this.local.watches.add(watcher)
  }

  hasReplica(): boolean {
    return this.#members?.hasReplica(this.number) ?? true
  }

  /** Call it before each use of the replica. @throws UNAVAILABLE when this node has none */
  expectReplica(): void {
    if (this.#members?.usesReplica(this.number) === false) throw noReplica(this.number)
  }

  /**
   * For an attached thread: resolves with whether this node's replica has every write that was
   * acknowledged before the call. The main thread's writes under way do not concern that thread.
   */
  async confirmReplica(): Promise<boolean> {
    const members = this.#members
    if (members === undefined || members.isCurrent(this.number)) return true
    if (!this.local.isLeading) return await members.reads.isConfirmedHere(this.number)
    return await members.reads.confirmed(this.number).then(
      () => true,
      // The leader answers a read that is not confirmed.
      () => false,
    )
  }
}

/** A read changes nothing: that its answer was lost is no reason for INDETERMINATE. */
function unansweredRead(error: unknown): never {
  if (!(error instanceof MetastoreError) || error.code !== 'INDETERMINATE') throw error
  throw new MetastoreError('UNAVAILABLE', 'the leader did not respond to the read', {
    cause: error,
  })
}
