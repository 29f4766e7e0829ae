/** The reads of one shard on a member's main thread: the site of its route (read-route.ts). */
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
import { isTransient } from '../shard/not-leading.ts'
import { isConfirmed, ReadRoute, type ReadSite } from '../shard/read-route.ts'
import type { Consistency, RoutedRead } from '../shard/routed-read.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import { BARRIER_READ } from './barrier-read.ts'
import type { LeaderClient } from './leader-client.ts'
import { CONSISTENCIES } from './member-requests.ts'
import type { Members } from './members.ts'
import { ReplicaRead } from './replica-read.ts'

/**
 * A node has at most so many reads in flight that it forwarded ahead of writes. A connection takes
 * 1024 requests, so beyond this limit a write waits for the reads' confirmation instead.
 */
const READS_AHEAD_MAX = 256

export class MemberReads implements ReadSite {
  readonly route: ReadRoute = new ReadRoute(this)
  readonly #local: LocalShard
  readonly #members: Members
  readonly #client: LeaderClient

  constructor(local: LocalShard, members: Members) {
    this.#local = local
    this.#members = members
    this.#client = members.clients[local.number]
    this.#client.forwardReadsAheadOf = write => this.#forwardAheadOf(write)
    const { workerRoute } = local.reads
    local.reads.workerRoute = (name, args, sequence, consistency = 'linearizable', limits) => {
      const ask = (): Promise<ResultOf<typeof name>> =>
        workerRoute(name, args, sequence, consistency, limits)
      if (sequence !== undefined || consistency === 'stale') return ask()
      return this.#onWorker({ name, args, consistency, limits }, ask)
    }
  }

  isCurrent(consistency: Consistency): boolean {
    const { number } = this.#local
    if (consistency === 'stale') return this.#members.usesReplica(number)
    return this.#client.isHere && (consistency === 'leader' || this.#members.isCurrent(number))
  }

  leadingTerm(): number {
    return this.#client.isHere ? this.#members.leadingTerm(this.#local.number) : 0
  }

  mayChange<N extends ReadName>(name: N, args: ArgumentsOf<N>): boolean {
    return this.#client.mayChange(name, args)
  }

  confirm(isOptional: boolean): Promise<number> {
    return this.#members.reads.confirm(this.#local.number, isOptional)
  }

  search<N extends ReadName>(read: RoutedRead<N>): ResultOf<N> | Promise<ResultOf<N>> {
    const { name, args, consistency, limits } = read
    const outcome = this.#local.here.read(name, args, undefined, consistency, limits)
    if (consistency !== 'leader' || this.#local.isLeading || !(outcome instanceof Promise))
      return outcome
    // The caller has asked for the leader, which may reach the bucket while this node does not.
    return outcome.catch(error => (isTransient(error) ? this.forward(read, true) : outcome))
  }

  onBegun(): void {
    this.#client.resumeWrites()
  }

  #forwardAheadOf(write: Uint8Array): boolean {
    const members = this.#members
    const outcomes = this.route.forwardAheadOf(write, READS_AHEAD_MAX - members.readsAhead)
    if (outcomes === undefined) return false
    for (const outcome of outcomes) {
      members.readsAhead++
      void Promise.allSettled([outcome]).then(() => members.readsAhead--)
    }
    return !members.queuedReads.holdsUp(this.#local.number, write)
  }

  /**
   * Has the worker serve a read of the newest state. The read is forwarded instead if it would wait
   * for a rebuild and lose its place, or if this node stops leading before an earlier write ends.
   */
  async #onWorker<N extends ReadName>(
    read: RoutedRead<N>,
    ask: () => Promise<ResultOf<N>>,
  ): Promise<ResultOf<N>> {
    const { tenure, rebuilding } = this.#local
    if (rebuilding !== undefined) return await this.forward(read, false)
    const { returned } = this.#client
    const hasLostWrite = (): boolean => tenure !== undefined && this.#client.returned !== returned
    try {
      const result = await ask()
      if (!hasLostWrite()) return result
    } catch (error) {
      const isDeposed = tenure?.hasEnded && error instanceof MetastoreError && isTransient(error)
      if (this.#local.failure !== undefined || !(isDeposed || hasLostWrite())) throw error
    }
    return await this.forward(read, false)
  }

  async forward<N extends ReadName>(read: RoutedRead<N>, isFirst: boolean): Promise<ResultOf<N>> {
    const members = this.#members
    const answer = await (read.consistency === 'stale'
      ? new ReplicaRead(members, this.#local.number, encode(read), read.limits).result()
      : this.#askLeader(read, isFirst))
    return decodeRead(read.name, new ByteReader(answer, 'answer of a member'))
  }

  /**
   * Makes one confirmation for many reads.
   * @returns the cheapest consistency that then sees every write acknowledged before this call
   */
  async barrier(limits: CallLimits | undefined): Promise<Consistency> {
    const members = this.#members
    const { number } = this.#local
    if (members.isCurrent(number)) return 'stale'
    if (members.hasReplica(number)) {
      return isConfirmed(await this.confirm(false)) ? 'stale' : 'linearizable'
    }
    // An empty read confirms the leader. Once this node knows that leader's term, it sends no read
    // to a leader of an older term.
    const empty: RoutedRead = { ...BARRIER_READ, consistency: 'linearizable', limits }
    const confirmAt = async (leader: number, dueMs: number): Promise<boolean> => {
      await this.#send(empty, encode(empty), leader, dueMs)
      return (await members.search.exchange(leader))?.[number].nodeId === leader
    }
    const isKnown = await this.#client.call(isTransient, async () => false, confirmAt, limits)
    return isKnown ? 'leader' : 'linearizable'
  }

  #send(read: RoutedRead, bytes: Uint8Array, leader: number, dueMs: number): Promise<Uint8Array> {
    const shard = this.#local.number
    return this.#members.queuedReads
      .send({ shard, leader, read, bytes, dueMs })
      .catch(unansweredRead)
  }

  #askLeader(read: RoutedRead, isFirst: boolean): Promise<Uint8Array> {
    const { consistency, limits } = read
    const client = this.#client
    const bytes = encode(read)
    const behindWrites = async (answer: Promise<Uint8Array>): Promise<Uint8Array> => {
      const { returned } = client
      // UNAVAILABLE may name the next leader. Any other outcome may lack a write that came back.
      const isRefused = await answer.then(() => false, isTransient)
      if (isRefused || isFirst || client.returned === returned) return await answer
      // The leader had taken that write, and has lost the leadership before it ran.
      throw new MetastoreError('UNAVAILABLE', 'a write before this read has to be sent again')
    }
    const shard = this.#local
    return client.call(
      isTransient,
      () => behindWrites(this.#members.serve(shard, bytes.subarray(1), consistency, false, limits)),
      (leader, dueMs) => behindWrites(this.#send(read, bytes, leader, dueMs)),
      limits,
      isFirst ? 'first read' : 'read',
    )
  }
}

/** A read as in member-requests.ts, from the consistency on. */
function encode({ name, args, consistency }: RoutedRead): Uint8Array {
  const out = new ByteWriter(256).u8(CONSISTENCIES.indexOf(consistency))
  putRead(out, name, args)
  return out.view()
}

/** A read changes nothing: that its answer was lost is no reason for INDETERMINATE. */
function unansweredRead(error: unknown): never {
  if (!(error instanceof MetastoreError) || error.code !== 'INDETERMINATE') throw error
  throw new MetastoreError('UNAVAILABLE', 'the leader did not respond to the read', {
    cause: error,
  })
}
