/**
 * A shard's part in its Raft group: committed entries go to the worker, on every node in the same
 * order; and one node, the leader, takes the shard's writes and brings its data to the bucket.
 *
 * The leader's worker inserts rows before they are committed, the other workers afterwards.
 * Inserted rows that another leader replaces in the log cannot be taken out of a memtable: then the
 * worker begins anew (a rebuild) from the newest manifest and the log behind it.
 *
 * Invariants
 *  1. The worker is given each committed entry once, in order, from the manifest on, except the
 *     entries that this node has proposed: it has their rows.
 *  2. The leader takes writes only when the group has committed an entry of its term, and reads on
 *     this node see everything before it. So a write is checked against the newest state there is.
 *  3. An entry takes effect (Progress) when every read on this node sees it. No read sees less than
 *     one before it, rebuilds included.
 */

import {
  decodeManifest,
  encodeManifest,
  isNewerManifest,
  type Manifest,
} from '../../codec/bucket/manifest.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { lastSequenceOf } from '../../codec/row-batch.ts'
import { clock, nextTurn, type Timer } from '../../shared/clock.ts'
import { giveBack, isLeased } from '../../shared/writes/write-memory.ts'
import { Queue } from '../base/queue.ts'
import { ENTRY_KIND, expectKnownKind } from '../log/replicated-log.ts'
import type { Entry, Snapshot } from '../raft/entry.ts'
import type { Role } from '../raft/raft.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { Leader } from '../shard/not-leading.ts'
import { LOG_IS_FULL } from '../shard/overloaded.ts'
import type { ShardOwner } from '../shard/shard-state.ts'
import type { Tenure } from '../shard/tenure.ts'
import type { GroupLog } from './group-log.ts'
import type { GroupOwner, RaftNode } from './raft-node.ts'

/** Bytes of entries that are read from the log at once, to catch up. */
const READ_BYTES = 1024 * 1024
/** Pause before the worker reads the request ids again, when it needed the bucket in vain. */
const READ_IDS_AGAIN_MS = 1000

/** What a replica asks of the node that drives its group. */
export type GroupNode = Pick<
  RaftNode,
  | 'propose'
  | 'runTurn'
  | 'isFull'
  | 'isQuorumFull'
  | 'isAlone'
  | 'isOnlyVoter'
  | 'readIndex'
  | 'cut'
  | 'resume'
  | 'lastIndex'
>

export interface ReplicaOptions {
  readonly shard: LocalShard
  readonly log: GroupLog
  /** Milliseconds in which a deposed leader may learn what became of its writes. */
  readonly patienceMs: number
  /** The group has another leader or term. The leader may not be ready for writes yet. */
  readonly onLeader?: (leader: Leader) => void
  /** A tenure begins or ends to take writes. */
  readonly onTenure: (tenure: Tenure) => void
  readonly onFailure: (error: unknown) => void
}

export class Replica implements GroupOwner, ShardOwner {
  readonly node: GroupNode
  readonly #options: ReplicaOptions
  readonly #shard: LocalShard
  /** The last committed entry that was handled: the worker was given it, or had it. */
  #handledIndex: number
  /** The last entry for which something was sent to the worker. */
  #sentIndex: number
  /** Up to here the worker has confirmed what it was sent; -1: nothing of this generation. */
  #confirmedIndex = -1
  /** The last sequence up to #handledIndex. */
  #sequence = 0
  /** The last entry that is known to be committed, and its term. */
  #committedIndex: number
  #committedTerm = 0
  /** The newest manifest that the worker was given. */
  #manifest: Manifest | null = null
  /** The last entry that the installed manifest covers. */
  #coveredIndex = 0
  /**
   * Committed entries that came while the worker had no room, so that they need not be read again.
   * Raft hands out only a limited number of bytes while this replica is behind.
   */
  readonly #waiting = new Queue<Entry>()
  #isCatchingUp = false
  #isSyncing = false
  #role: Role = 'follower'
  #term = 0
  /** The term of the last tenure. */
  #ledTerm = 0
  #isPreparing = false
  /** When it fires, a deposed leader's unanswered writes are INDETERMINATE. */
  #abandoning: Timer | undefined
  #readingIdsAgain: Timer | undefined
  #isClosed = false

  /** @param manifest covers all entries that were cut off, and maybe more; encoded */
  constructor(options: ReplicaOptions, node: GroupNode, manifest: Uint8Array | undefined) {
    this.#options = options
    this.#shard = options.shard
    this.node = node
    options.shard.attach(this)
    const cutIndex = options.log.firstIndex() - 1
    this.#handledIndex = cutIndex
    this.#sentIndex = cutIndex
    this.#begin(cutIndex, manifest)
    this.#committedIndex = this.#handledIndex
    // Without a leader no more may become known to be committed.
    this.#settle()
  }

  /** Whether committed entries wait for the worker. */
  get isBehind(): boolean {
    return this.#isCatchingUp
  }

  /** Attached threads read without the main thread's knowledge. */
  get isAwaited(): boolean {
    const { watches, logWatches, progress, sharing } = this.#shard
    return watches.isActive || logWatches.isActive || progress.isAwaited || sharing !== undefined
  }

  close(): void {
    this.#isClosed = true
    clock.clear(this.#abandoning)
    clock.clear(this.#readingIdsAgain)
  }

  // -------------------------------------------------------------- calls of the shard and of Raft

  confirmLeading(): Promise<number> | undefined {
    const { number } = this.#shard
    return this.node.isAlone(number) ? undefined : this.node.readIndex(number)
  }

  get hasPeers(): boolean {
    return !this.node.isOnlyVoter(this.#shard.number)
  }

  onLostRows(): void {
    const isFull = this.#role === 'leader' && this.node.isFull
    this.#rebuild(isFull ? LOG_IS_FULL : 'this node does not lead any more')
  }

  onTruncated(index: number): void {
    if (index <= this.#shard.batches.proposedIndex) this.#rebuild('another leader has replaced it')
  }

  onRemoved(): void {
    this.#shard.onRemoved()
  }

  onLease(): void {
    this.#shard.sharing?.publishLease()
  }

  unseenBatches(): Uint8Array[] {
    const { progress, visibleSequence } = this.#shard
    const { log } = this.#options
    const batches: Uint8Array[] = []
    if (this.#sequence <= visibleSequence) return batches
    for (let next = Math.max(progress.index + 1, log.firstIndex()); next <= this.#handledIndex; ) {
      const entries = log.entries(next, this.#handledIndex + 1, READ_BYTES) ?? []
      if (entries.length === 0) break
      for (const { kind, payload } of entries) if (kind === ENTRY_KIND.rows) batches.push(payload)
      next += entries.length
    }
    return batches
  }

  onSnapshot({ index, data }: Snapshot): void {
    this.#committedIndex = Math.max(this.#committedIndex, index)
    this.#rebuild('a snapshot has taken the place of the log', index, data.slice())
  }

  onCommitted(entries: readonly Entry[]): void {
    const last = entries[entries.length - 1]
    // At the start the manifest may cover more than these.
    this.#committedIndex = Math.max(this.#committedIndex, last.index)
    this.#committedTerm = last.term
    // A leader's worker has the rows already, so its ring need not have room for them.
    const hasRoom = this.#shard.isLeading || !this.#shard.link.isBacklogged
    if (!this.#isCatchingUp && entries[0].index === this.#handledIndex + 1 && hasRoom) {
      for (const entry of entries) this.#handle(entry)
      this.#settle()
      return
    }
    for (const entry of entries) this.#waiting.push(entry)
    if (!this.#isCatchingUp) void this.#catchUp()
  }

  onRole(role: Role, term: number, leader = 0): void {
    // A tenure is of one term: writes may expect that term (WriteContext.leaderTerm).
    if (role !== 'leader' || term !== this.#term) this.#stopLeading()
    this.#role = role
    this.#term = term
    if (role === 'leader') this.#leadWhenReady()
    this.#options.onLeader?.({ nodeId: leader, term })
  }

  // -------------------------------------------------------------- leading

  /** Invariant 2. */
  #leadWhenReady(): void {
    const isReady =
      this.#role === 'leader' &&
      this.#committedTerm === this.#term &&
      this.#handledIndex === this.#committedIndex &&
      this.#confirmedIndex >= this.#sentIndex &&
      !this.#isCatchingUp
    if (!isReady || this.#shard.isLeading || this.#isPreparing) return
    // After a rebuild within a term, the log may still have uncommitted rows of the last tenure.
    const isAgain = this.#ledTerm === this.#term
    if (isAgain && this.#committedIndex < this.node.lastIndex(this.#shard.number)) return
    this.#isPreparing = true
    const [term, { generation }] = [this.#term, this.#shard]
    void this.#shard
      .beginTerm(term)
      .then(() => {
        this.#isPreparing = false
        const isSame = this.#term === term && this.#shard.generation === generation
        if (this.#role === 'leader' && isSame) this.#lead()
        else this.#leadWhenReady()
      })
      .catch(error => this.#fail(error))
  }

  #lead(): void {
    clock.clear(this.#abandoning)
    const { number, visibleSequence } = this.#shard
    if (visibleSequence !== this.#sequence) {
      throw new Error(`shard ${number} shows sequence ${visibleSequence}, not ${this.#sequence}`)
    }
    this.#ledTerm = this.#term
    this.#readRequestIds(this.#shard.lead(this.#term, this.#options.onTenure))
  }

  /** The worker may need the bucket for that, which may be away. It takes writes all the same. */
  #readRequestIds(tenure: Tenure): void {
    this.#shard.readRequestIds().catch(error => {
      if (this.#isClosed || tenure.hasEnded) return
      const isAway = error instanceof MetastoreError && error.code === 'UNAVAILABLE'
      if (!isAway || this.#shard.failure !== undefined) this.#fail(error)
      else {
        this.#readingIdsAgain = clock
          .setTimeout(() => this.#readRequestIds(tenure), READ_IDS_AGAIN_MS)
          .unref()
      }
    })
  }

  #stopLeading(): void {
    if (!this.#shard.isLeading) return
    clock.clear(this.#readingIdsAgain)
    this.#shard.stopLeading(this.#shard.unavailable('this node does not lead any more'))
    // While it led, this node cut the log only up to the manifest that the bucket's pointer names.
    if (this.#coveredIndex > 0) this.node.cut(this.#shard.number, this.#coveredIndex)
    // The next leader may still commit what this node has proposed.
    this.#abandoning = clock.setTimeout(() => {
      this.#shard.abandon(this.#shard.unavailable('no new leader is known'))
    }, this.#options.patienceMs)
    this.#abandoning.unref()
  }

  // -------------------------------------------------------------- rebuilding

  /**
   * The worker begins anew, because it has rows that will not be committed.
   * @param from entries up to here are in the manifest
   * @param manifest encoded; default: the newest one
   */
  #rebuild(
    why: string,
    from: number = this.#options.log.firstIndex() - 1,
    manifest: Uint8Array | null = this.#manifest && encodeManifest(this.#manifest),
  ): void {
    this.#stopLeading()
    clock.clear(this.#abandoning)
    this.#shard.rebuild(this.#shard.unavailable(why))
    this.#isSyncing = false
    this.#confirmedIndex = -1
    this.#sequence = 0
    this.#manifest = null
    this.#begin(from, manifest ?? undefined)
    void this.#catchUp()
  }

  /** Gives the manifest to the worker, which has nothing. */
  #begin(from: number, manifest: Uint8Array | undefined): void {
    this.#handledIndex = from
    this.#sentIndex = from
    if (manifest === undefined) return
    const decoded = decodeManifest(manifest, `manifest of shard ${this.#shard.number}`)
    this.#handledIndex = Math.max(from, decoded.lastIndex)
    this.#install(decoded, manifest, this.#handledIndex)
  }

  async #catchUp(): Promise<void> {
    const { generation, link, number } = this.#shard
    const { log } = this.#options
    this.#isCatchingUp = true
    try {
      while (this.#handledIndex < this.#committedIndex) {
        if (link.isBacklogged) await link.drained()
        else {
          // Entries that were cut off meanwhile are in the manifest.
          this.#handledIndex = Math.max(this.#handledIndex, log.firstIndex() - 1)
          for (const entry of this.#nextEntries()) this.#handle(entry)
          // Lets readers see what is there: catching up may take long.
          this.#sync()
          await nextTurn()
        }
        if (this.#isClosed || generation !== this.#shard.generation) return
      }
    } catch (error) {
      this.#fail(error)
      return
    }
    this.#waiting.remove(() => true)
    this.#isCatchingUp = false
    this.#settle()
    this.node.resume(number)
  }

  /** Some committed entries that follow #handledIndex: waiting ones, or else from the log. */
  #nextEntries(): readonly Entry[] {
    const waiting = this.#waiting
    const from = this.#handledIndex + 1
    const entries: Entry[] = []
    let sizeBytes = 0
    for (let next = waiting.peek(); next && sizeBytes < READ_BYTES; next = waiting.peek()) {
      if (next.index > from + entries.length) break
      waiting.shift()
      if (next.index < from + entries.length) continue
      entries.push(next)
      sizeBytes += next.payload.length
    }
    if (entries.length > 0) return entries
    const to = waiting.peek()?.index ?? this.#committedIndex + 1
    const read = this.#options.log.entries(from, to, READ_BYTES)
    if (read === undefined) throw new Error(`entry ${from} was truncated`)
    return read
  }

  // -------------------------------------------------------------- giving entries to the worker

  /** Handles a committed entry, in order. */
  #handle({ index, kind, payload }: Entry): void {
    const { batches, commit, number } = this.#shard
    expectKnownKind(kind, number, index)
    this.#handledIndex = index
    if (kind === ENTRY_KIND.rows) {
      const sequence = lastSequenceOf(payload)
      if (sequence <= (this.#manifest?.lastSequence ?? 0)) return
      this.#sequence = sequence
      this.#shard.noteCommitted(payload)
      // The worker has the rows that this node has proposed: their callers are answered.
      if (index <= batches.proposedIndex) {
        commit.acknowledge(index, sequence)
        // Watchers are told by now. A node with followers may still have to send the entry.
        if (isLeased(payload) && this.#options.log.isAlone) giveBack(payload)
      } else {
        this.#shard.applyCommitted(sequence, index, payload)
        this.#sentIndex = index
      }
    } else if (kind === ENTRY_KIND.freeze && index > batches.proposedIndex) {
      this.#sentIndex = index
      this.#shard.freeze()
    } else if (kind === ENTRY_KIND.manifest) this.#giveManifest(index, payload)
  }

  #giveManifest(index: number, bytes: Uint8Array): void {
    const manifest = decodeManifest(bytes, `entry ${index} of shard ${this.#shard.number}`)
    if (this.#manifest !== null && !isNewerManifest(manifest, this.#manifest)) return
    const hasAllRows = this.#sequence <= manifest.lastSequence
    this.#install(manifest, bytes, hasAllRows ? index : manifest.lastIndex)
  }

  /** @param snapshotIndex the manifest covers all entries up to there */
  #install(manifest: Manifest, bytes: Uint8Array, snapshotIndex: number): void {
    const { generation, number } = this.#shard
    this.#manifest = manifest
    this.#sequence = Math.max(this.#sequence, manifest.lastSequence)
    this.#sentIndex = Math.max(this.#sentIndex, this.#handledIndex)
    void this.#shard
      .install(manifest, bytes)
      .then(() => {
        if (generation !== this.#shard.generation || this.#isClosed) return
        this.#options.log.offerSnapshot(snapshotIndex, bytes)
        this.#coveredIndex = manifest.lastIndex
        // The leader cuts its log when the bucket's pointer names the manifest.
        if (!this.#shard.isLeading) this.node.cut(number, manifest.lastIndex)
      })
      .catch(error => this.#fail(error))
  }

  /** Handled entries take effect: at once if the worker has them, else when it confirms them. */
  #settle(): void {
    if (this.#sentIndex > this.#confirmedIndex) this.#sync()
    else this.#shard.tookEffect(this.#handledIndex, this.#sequence)
    this.#leadWhenReady()
  }

  #sync(): void {
    if (this.#isSyncing) return
    this.#isSyncing = true
    const { generation } = this.#shard
    const [index, sequence] = [this.#handledIndex, this.#sequence]
    void this.#shard
      .synced()
      .then(() => {
        if (generation !== this.#shard.generation) return
        this.#isSyncing = false
        this.#confirmedIndex = index
        this.#shard.tookEffect(index, sequence)
        if (!this.#isCatchingUp) this.#settle()
      })
      .catch(error => this.#fail(error))
  }

  #fail(error: unknown): void {
    const isClosing = error instanceof MetastoreError && error.code === 'CLOSED'
    if (!this.#isClosed && !isClosing) this.#options.onFailure(error)
  }
}
