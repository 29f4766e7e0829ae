/**
 * The forwarded reads that wait for room on the connection to a leader. One append may wake more
 * fetches than a connection takes, and a caller cannot limit that.
 *
 * Invariants
 *  1. The reads for a member are sent in their order.
 *  2. A write waits for the queued reads that it could change, and for no others. After
 *     WRITE_WAIT_MS those fail instead, so reads that hang on the bucket do not stop writes.
 *  3. A read leaves the queue when its time is over, or its shard has another leader.
 */
import { MetastoreError } from '../../codec/errors.ts'
import { clock, type Timer } from '../../shared/clock.ts'
import { Queue } from '../base/queue.ts'
import type { PeerTransport } from '../net/transport.ts'
import { KeyCounts } from '../shard/key-counts.ts'
import { overloaded } from '../shard/overloaded.ts'
import type { RoutedRead } from '../shard/routed-read.ts'
import { subjectsChangedBy } from '../shard/unconfirmed-reads.ts'
import { subjectsOf } from '../shard/writes-under-way.ts'
import { READ_HEADER_BYTES_MAX } from './forwarded-reads.ts'
import type { LeaderClient } from './leader-client.ts'
import { MEMBER_REQUEST } from './member-requests.ts'

/** The limits of all queues of a node together. */
export const QUEUED_READS_MAX = 131_072
export const QUEUED_BYTES_MAX: number = 64 * 1024 * 1024
/**
 * Half of the default time of a call, so that the write keeps the other half. That time is the same
 * on every network, so this one must not grow either.
 */
export const WRITE_WAIT_MS = 5000
const SWEEP_MS = 50

type Client = Pick<LeaderClient, 'leader' | 'read' | 'resumeWrites'>

export interface LeaderRead {
  readonly shard: number
  readonly leader: number
  readonly read: RoutedRead
  /** As LeaderClient.read() takes it. */
  readonly bytes: Uint8Array
  readonly dueMs: number
}

interface QueuedRead extends LeaderRead {
  readonly subjects: readonly number[]
  readonly queuedAtMs: number
  resolve(response: Promise<Uint8Array>): void
  reject(error: unknown): void
}

/** The queued reads of one shard that keep their order with writes. */
interface OrderedReads {
  count: number
  readonly subjects: KeyCounts
  holdsUpWrite: boolean
}

export class QueuedReads {
  readonly #transport: PeerTransport
  readonly #clients: readonly Client[]
  /** Neither map has an empty entry. */
  readonly #byLeader = new Map<number, Queue<QueuedRead>>()
  readonly #byShard = new Map<number, OrderedReads>()
  #count = 0
  #sizeBytes = 0
  #timer: Timer | undefined

  /** @param clients by shard */
  constructor(transport: PeerTransport, clients: readonly Client[]) {
    this.#transport = transport
    this.#clients = clients
  }

  /** Sends the read now, or when it has room. Rejects with OVERLOADED if it gets none. */
  send(one: LeaderRead): Promise<Uint8Array> {
    if (!this.#byLeader.has(one.leader) && this.#hasRoom(one)) return this.#sendNow(one)
    return new Promise((resolve, reject) => {
      if (this.#count >= QUEUED_READS_MAX || this.#sizeBytes >= QUEUED_BYTES_MAX)
        throw this.#noRoom(one)
      const subjects = subjectsOf(one.read.name, one.read.args)
      const queued = { ...one, subjects, queuedAtMs: clock.monotonicMs(), resolve, reject }
      const queue = this.#byLeader.get(one.leader) ?? new Queue()
      this.#byLeader.set(one.leader, queue)
      queue.push(queued)
      this.#account(queued, 1)
      this.#planSweep()
    })
  }

  /** Whether the next write of a shard has to wait, because it could change a queued read. */
  holdsUp(shard: number, write: Uint8Array): boolean {
    const reads = this.#byShard.get(shard)
    if (reads === undefined) return false
    reads.holdsUpWrite = subjectsChangedBy(write)?.some(one => reads.subjects.has(one)) ?? true
    return reads.holdsUpWrite
  }

  #hasRoom({ leader, bytes }: LeaderRead): boolean {
    const payloadBytes = READ_HEADER_BYTES_MAX + bytes.length
    return this.#transport.hasRoom?.(leader, MEMBER_REQUEST.rankedRead, payloadBytes) ?? true
  }

  #sendNow({ shard, leader, read, bytes, dueMs }: LeaderRead): Promise<Uint8Array> {
    const response = this.#clients[shard].read(leader, bytes, dueMs, read.limits)
    const sendNext = (): void => this.#sendQueued(leader)
    response.then(sendNext, sendNext)
    return response
  }

  #sendQueued(leader: number): void {
    const queue = this.#byLeader.get(leader)
    if (queue === undefined) return
    const shards = new Set<number>()
    for (let next = queue.peek(); next !== undefined && this.#hasRoom(next); next = queue.peek()) {
      queue.shift()
      if (this.#rejectIfOver(next, clock.monotonicMs())) continue
      this.#account(next, -1)
      next.resolve(this.#sendNow(next))
      shards.add(next.shard)
    }
    if (queue.length === 0) this.#byLeader.delete(leader)
    this.#planSweep()
    for (const shard of shards) this.#clients[shard].resumeWrites()
  }

  /** @param change 1 for a read that enters a queue, -1 for one that leaves it */
  #account({ shard, bytes, subjects }: QueuedRead, change: number): void {
    this.#count += change
    this.#sizeBytes += change * bytes.length
    if (subjects.length === 0) return
    const reads = this.#byShard.get(shard) ?? {
      count: 0,
      subjects: new KeyCounts(),
      holdsUpWrite: false,
    }
    reads.count += change
    for (const subject of subjects) reads.subjects.add(subject, change)
    if (reads.count === 0) this.#byShard.delete(shard)
    else this.#byShard.set(shard, reads)
  }

  #planSweep(): void {
    if (this.#count > 0) this.#timer ??= clock.setTimeout(() => this.#sweep(), SWEEP_MS)
    else {
      clock.clear(this.#timer)
      this.#timer = undefined
    }
  }

  /** It also finds room that no response has made, as when the socket has taken a backlog. */
  #sweep(): void {
    this.#timer = undefined
    const nowMs = clock.monotonicMs()
    for (const [leader, queue] of [...this.#byLeader]) {
      queue.remove(one => this.#rejectIfOver(one, nowMs))
      this.#sendQueued(leader)
    }
  }

  #rejectIfOver(one: QueuedRead, nowMs: number): boolean {
    try {
      this.#expectWaiting(one, nowMs)
      return false
    } catch (error) {
      this.#account(one, -1)
      one.reject(error)
      return true
    }
  }

  /** @throws why the read leaves the queue. The LeaderClient retries it after UNAVAILABLE */
  #expectWaiting(one: QueuedRead, nowMs: number): void {
    const { shard, read, subjects, queuedAtMs, dueMs } = one
    read.limits?.expectGoing()
    const { nodeId } = this.#clients[shard].leader
    if (nodeId !== 0 && nodeId !== one.leader) {
      throw new MetastoreError('UNAVAILABLE', `node ${nodeId} leads shard ${shard} now`)
    }
    const holdsUpWrite = subjects.length > 0 && this.#byShard.get(shard)?.holdsUpWrite
    if (nowMs >= dueMs || (holdsUpWrite && nowMs >= queuedAtMs + WRITE_WAIT_MS))
      throw this.#noRoom(one)
  }

  #noRoom({ shard, leader }: LeaderRead): MetastoreError {
    const reason = `the connection to node ${leader} is full; ${this.#count} reads are queued`
    return overloaded(shard, reason, SWEEP_MS)
  }
}
