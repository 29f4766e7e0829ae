/**
 * Ships the tail of one shard to the bucket: the rows that are committed and not flushed
 * (docs/inside/storage.md). The shipper keeps positions only, and reads the rows from the log again
 * for each attempt, however long the bucket does not answer.
 *
 * It ships only rows that are committed and have taken effect here. Those are the same on every
 * node for ever, so a leader that was deposed and does not know it yet ships nothing wrong.
 *
 * Invariants
 *  1. The bucket has all rows up to #sequence, in tail objects or in a manifest that its pointer
 *     names or is about to name. #index is a log entry that has no later rows.
 *  2. An object begins right after #sequence. One is under way at a time.
 *  3. An object is put only into this node's bucket, and only while the object before it is there.
 *     So a bucket that was not mounted for a while gets no gap: shipping begins again after the
 *     manifest.
 *  4. Each object has its own two reads for that, which run side by side. They begin after its rows
 *     were committed, and end before its put begins. Beside the put, they would let a replaced copy
 *     of dataDir add its own history to the bucket.
 *
 * An object's name has one content: if it exists from an attempt whose answer was lost, its batches
 * are compared. A new leader lists the tail once, and goes on where it ends. A manifest counts only
 * when the pointer names it, because a restore would not find it earlier.
 */

import { tailKey } from '../../codec/bucket/bucket-layout.ts'
import type { TailName } from '../../codec/bucket/tail.ts'
import { ByteReader } from '../../codec/bytes.ts'
import { lastSequenceOf, readBatchHeader } from '../../codec/row-batch.ts'
import type { TailSettings } from '../../shared/bucket/io-tasks.ts'
import { AWAITED_PAUSES } from '../../shared/bucket/retry.ts'
import { clock, nextTurn } from '../../shared/clock.ts'
import { packBatches } from '../../shared/threads/packed-batches.ts'
import { warnOfDanger } from '../base/logger.ts'
import { ENTRY_KIND } from '../log/replicated-log.ts'
import type { Entry } from '../raft/entry.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { Tenure } from '../shard/tenure.ts'
import type { ManifestCommitter } from './manifest-committer.ts'
import { ageMs, unflushedSince } from './recovery-point.ts'
import type { StorageContext } from './storage-context.ts'

/** Read from the log in one turn of the event loop: some milliseconds of the main thread. */
const READ_BYTES = 256 * 1024
/** An object is full at this size. The last read may exceed it. */
const OBJECT_BYTES = 4 * 1024 * 1024

/** The shard, or the state in which a former leader has left it (final-upload.ts). */
type ShippedShard = Pick<
  LocalShard,
  'number' | 'uuid' | 'manifest' | 'memtables' | 'visibleSequence'
> & { readonly progress: { readonly index: number } }

/** The manifest that the bucket's pointer names, and the tenure that ships. */
type Announcer = Pick<
  ManifestCommitter,
  'announced' | 'announcedSequence' | 'isAnnounced' | 'announce'
> & { readonly tenure: Pick<Tenure, 'term' | 'sequenceBefore'> }

export interface Shipment {
  /** Bytes of the object; 0: none was put. */
  readonly sizeBytes: number
  /** Whether the goal that look() has set needs another object. */
  readonly hasMore: boolean
}

const NOTHING_SHIPPED: Shipment = { sizeBytes: 0, hasMore: false }

/** Everything that was committed at a time. */
interface Goal {
  readonly takenAt: number
  /** The same moment by the wall clock: the time in its tail objects. */
  readonly createdAt: number
  readonly index: number
  readonly sequence: number
  /** The keys of transient rows that were deleted by then. Its objects lack their puts. */
  readonly omitted: Uint8Array | undefined
}

/** The last entry that was read, and the last sequence up to there. */
interface Reach {
  readonly index: number
  readonly sequence: number
}

interface Gathered extends Reach {
  readonly batches: readonly Uint8Array[]
}

interface Put extends Reach {
  /** The first sequence in the object. */
  readonly first: number
  /** Bytes of the object; 0: there were no rows. */
  readonly sizeBytes: number
  /** Unless an I/O thread has read them. */
  readonly batches?: readonly Uint8Array[]
}

export class TailShipper {
  readonly #context: StorageContext
  readonly #shard: ShippedShard
  readonly #committer: Announcer
  /** The last row and log entry in the manifest that this tenure began with. */
  readonly #base: number
  readonly #baseIndex: number
  #index: number
  #sequence: number
  /** The newest object of this tenure. */
  #previous: TailName | null = null
  /** Whether the bucket was asked how far the leader before has shipped. */
  #hasAsked = false
  /** Everything that was committed before this time is in the bucket; by the monotonic clock. */
  #coveredAt: number
  /** Set by look(), until it is reached or an attempt has failed. */
  #goal: Goal | undefined
  /** When the oldest goal was set that was not reached. */
  #waitingSince: number | undefined
  #shipping: Promise<Shipment> | undefined
  #isClosed = false

  constructor(context: StorageContext, shard: ShippedShard, committer: Announcer) {
    this.#context = context
    this.#shard = shard
    this.#committer = committer
    this.#base = shard.manifest?.lastSequence ?? 0
    this.#baseIndex = shard.manifest?.lastIndex ?? 0
    this.#index = this.#baseIndex
    this.#sequence = this.#base
    this.#coveredAt = this.#oldestUnflushedAt
  }

  /** The bucket has everything up to here, in tables or tail objects. */
  get shippedSequence(): number {
    return Math.max(this.#sequence, this.#committer.announcedSequence)
  }

  /** Whether a restore would find all writes up to the sequence. */
  hasShipped(sequence: number): boolean {
    return sequence <= this.shippedSequence && this.isBaseAnnounced
  }

  /** As recoveryPointMs() of recovery-point.ts, for the writes of this tenure. */
  get recoveryPointMs(): number {
    if (this.hasShipped(this.#committedSequence)) return 0
    const { isAnnounced } = this.#committer
    const since = isAnnounced ? this.#shard.memtables.unflushedSince : undefined
    return ageMs(Math.max(this.#coveredAt, since ?? this.#coveredAt))
  }

  /** How long rows have waited that should be in the bucket; 0 when none wait. */
  get lagMs(): number {
    const now = clock.monotonicMs()
    return Math.round(now - (this.#waitingSince ?? now))
  }

  /** Ships all rows that are committed by now, object by object, in turns with other shards. */
  async shipCommitted(): Promise<void> {
    const hasRows = this.look()
    // Else the tail could follow a gap, which a restore cannot tell from a lost object.
    if (!this.isBaseAnnounced) await this.#committer.announce()
    const { counts, slots } = this.#context
    for (let hasMore = hasRows; hasMore; ) {
      const shipment = await slots.shipments.run(() => this.ship())
      if (shipment.sizeBytes > 0) counts.tails.puts++
      counts.tails.bytes += shipment.sizeBytes
      hasMore = shipment.hasMore
      // The rows are about to take effect. The caller may retry at once, and must let that happen.
      if (shipment.sizeBytes === 0) await nextTurn()
    }
  }

  /** Sets the goal: all that is committed by now. @returns whether there is anything to ship */
  look(): boolean {
    if (this.#isClosed) return false
    this.#passFlushed()
    const takenAt = clock.monotonicMs()
    const sequence = this.#committedSequence
    if (sequence <= this.#sequence) {
      this.#reached(takenAt)
      return false
    }
    this.#waitingSince ??= takenAt
    if (this.#shipping !== undefined) return false
    this.#goal ??= {
      takenAt,
      createdAt: clock.wallMs(),
      index: this.#shard.progress.index,
      sequence,
      omitted: this.#context.transient.deletedIn(this.#shard.number),
    }
    return true
  }

  /** Ships the next object on the way to the goal. @throws the error of the attempt */
  ship(): Promise<Shipment> {
    this.#shipping ??= this.#attempt().finally(() => {
      this.#shipping = undefined
    })
    return this.#shipping
  }

  /** Ships no more. Resolves when the attempt under way has ended. */
  async close(): Promise<void> {
    this.#isClosed = true
    // The caller of ship() gets its failure.
    await this.#shipping?.catch(() => {})
  }

  async #attempt(): Promise<Shipment> {
    try {
      const [hasLost] = await Promise.all([this.#hasLostPrevious(), this.#context.claim.check()])
      // The bucket may have gone just after the claim was read, so the next attempt checks again.
      if (hasLost) return this.#beginAgain()
      await this.#passShipped()
      return this.#goal === undefined ? NOTHING_SHIPPED : await this.#shipTowards(this.#goal)
    } catch (error) {
      if (this.#isClosed) return NOTHING_SHIPPED
      // The next attempt ships everything that is committed by then.
      this.#goal = undefined
      throw error
    }
  }

  async #shipTowards(goal: Goal): Promise<Shipment> {
    this.#passFlushed()
    const put = (await this.#putInPool(goal)) ?? (await this.#gatherAndPut(goal))
    if (put === undefined) return NOTHING_SHIPPED
    const { index, first, sequence, sizeBytes } = put
    if (sizeBytes > 0) {
      this.#previous = { ...this.#origin, first, last: sequence }
      // An object that a flush has overtaken is garbage already.
      const isNeeded = sequence > this.#committer.announcedSequence
      if (isNeeded) this.#context.claim.noteTail?.(tailKey(this.#previous), put.batches)
    }
    // Meanwhile a flush may have passed these positions.
    this.#index = Math.max(this.#index, index)
    this.#sequence = Math.max(this.#sequence, sequence)
    const isReached = this.#index >= goal.index || this.#sequence >= goal.sequence
    // Without batches, a flush has cut the log: the next look() sets a new goal.
    const hasMore = !isReached && sizeBytes > 0
    if (!hasMore) {
      this.#goal = undefined
      if (this.#sequence >= goal.sequence) this.#reached(goal.takenAt)
    }
    return { sizeBytes, hasMore }
  }

  /**
   * Has an I/O thread read the next object's rows from the log's files, and put it.
   * @returns undefined when there is little to read, or the log has changed meanwhile
   */
  async #putInPool(goal: Goal): Promise<Put | undefined> {
    const { disk, io } = this.#context
    const [group, firstIndex, after] = [this.#shard.number, this.#index + 1, this.#sequence]
    const places = disk.places(group, {
      from: firstIndex,
      to: goal.index + 1,
      bytesMax: OBJECT_BYTES,
    })
    const logBytes = places.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    if (logBytes < READ_BYTES || this.#isClosed) return undefined
    const rows = { group, firstIndex, places, kind: ENTRY_KIND.rows, after }
    const put = await io.run({ type: 'putLogTail', ...this.#settings(goal), ...this.#origin, rows })
    if (put === null) return undefined
    const index = firstIndex + places.length - 1
    return { index, first: after + 1, sequence: put.last, sizeBytes: put.sizeBytes }
  }

  /** @returns undefined when the shipper was closed meanwhile */
  async #gatherAndPut(goal: Goal): Promise<Put | undefined> {
    const { batches, index, sequence } = await this.#gather(goal)
    if (this.#isClosed) return undefined
    if (batches.length === 0) return { index, first: sequence + 1, sequence, sizeBytes: 0 }
    const { first } = readBatchHeader(new ByteReader(batches[0], 'entry of rows'))
    const sizeBytes = await this.#context.io.run({
      ...{ type: 'putTail', ...this.#settings(goal), batches: packBatches(batches) },
      name: { ...this.#origin, first, last: sequence },
    })
    return { index, first, sequence, sizeBytes, batches }
  }

  /** Reads the rows after #sequence from the log, as many as one object takes. */
  async #gather(goal: Goal): Promise<Gathered> {
    const batches: Uint8Array[] = []
    let [index, sequence, sizeBytes] = [this.#index, this.#sequence, 0]
    while (index < goal.index && sizeBytes < OBJECT_BYTES && !this.#isClosed) {
      const entries = await this.#entries(index, goal.index)
      // A flush has cut the log.
      if (entries.length === 0) break
      const found = rowsAfter(sequence, entries)
      if (found.length > 0) {
        const { first } = readBatchHeader(new ByteReader(found[0], 'entry of rows'))
        if (first !== sequence + 1) {
          if (batches.length > 0) break
          // A flush may have cut the log while this read waited for its turn.
          this.#passFlushed()
          if (this.#sequence > sequence) return await this.#gather(goal)
          throw new Error(`the log goes on at ${first}, and the bucket has all up to ${sequence}`)
        }
        sequence = lastSequenceOf(found[found.length - 1])
      }
      for (const batch of found) {
        batches.push(batch)
        sizeBytes += batch.length
      }
      index = entries[entries.length - 1].index
    }
    return { batches, index, sequence }
  }

  /** Some entries after `after`, up to `to`. Then other work of the main thread has its turn. */
  #entries(after: number, to: number): Promise<readonly Entry[]> {
    const { log, slots } = this.#context
    return slots.logReads.run(async () => {
      const entries = log.entries(this.#shard.number, after + 1, to + 1, READ_BYTES)
      await nextTurn()
      return entries
    })
  }

  get #origin(): Pick<TailName, 'shard' | 'epoch'> {
    return { shard: this.#shard.uuid, epoch: this.#committer.tenure.term }
  }

  #settings({ createdAt, omitted }: Goal): TailSettings {
    const { clusterId, options } = this.#context
    return { clusterId, createdAt, compression: options.compression, omitted }
  }

  async #hasLostPrevious(): Promise<boolean> {
    const previous = this.#previous
    // An object that a manifest covers may have been collected as garbage.
    if (previous === null || previous.last <= this.#committer.announcedSequence) return false
    const keys = [tailKey(previous)]
    const [sizeBytes] = await this.#context.io.run({ type: 'sizes', keys, ...AWAITED_PAUSES })
    return sizeBytes === null
  }

  /** The bucket has lost objects that were shipped, or they went to another bucket. */
  #beginAgain(): Shipment {
    const { logger } = this.#context.options
    warnOfDanger(
      logger,
      { shard: this.#shard.number },
      'the bucket has lost a tail object; this node ships all unflushed rows again',
    )
    this.#previous = null
    this.#index = this.#baseIndex
    this.#sequence = this.#base
    this.#coveredAt = this.#oldestUnflushedAt
    return { sizeBytes: 0, hasMore: true }
  }

  get #oldestUnflushedAt(): number {
    return unflushedSince(this.#shard, this.#committer.announcedSequence)
  }

  /** Rows that were committed before this tenure may take effect a moment after it has begun. */
  get #committedSequence(): number {
    return Math.max(this.#shard.visibleSequence, this.#committer.tenure.sequenceBefore)
  }

  #reached(takenAt: number): void {
    this.#waitingSince = undefined
    if (this.isBaseAnnounced) this.#coveredAt = takenAt
  }

  /**
   * Until the bucket's pointer names the manifest that this tenure began with, a restore begins
   * with an older one, and may find a gap before this tail.
   */
  get isBaseAnnounced(): boolean {
    return this.#committer.announcedSequence >= this.#base
  }

  /** Skips rows in the manifest that the bucket's pointer names. */
  #passFlushed(): void {
    const { announced } = this.#committer
    if (announced === null || announced.lastSequence <= this.#sequence) return
    this.#sequence = announced.lastSequence
    this.#index = Math.max(this.#index, announced.lastIndex)
  }

  /**
   * Skips rows that the leader before has shipped; the bucket is asked once. If it does not answer
   * they are shipped again, which readers do not mind.
   */
  async #passShipped(): Promise<void> {
    const { io, options } = this.#context
    const { number, uuid } = this.#shard
    const { sequenceBefore } = this.#committer.tenure
    const after = this.#sequence
    if (this.#hasAsked || sequenceBefore <= after) return
    this.#hasAsked = true
    try {
      const reach = await io.run({ type: 'tailReach', shard: uuid, after })
      // Tail objects past this log are ignored: their rows may be another history.
      this.#sequence = Math.max(this.#sequence, Math.min(reach, sequenceBefore))
    } catch (err) {
      const message = 'the bucket could not be listed, so this node uploads all unflushed rows'
      options.logger.info({ shard: number, err }, message)
    }
  }
}

function rowsAfter(sequence: number, entries: readonly Entry[]): Uint8Array[] {
  return entries
    .filter(({ kind, payload }) => kind === ENTRY_KIND.rows && lastSequenceOf(payload) > sequence)
    .map(({ payload }) => payload)
}
