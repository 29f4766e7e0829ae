/**
 * The memtables of one shard as main sees them: it allocates them, posts them to the worker, maps
 * them for reads, and knows which are frozen and wait for the bucket.
 *
 * Invariant: every memtable that the worker has or can take is mapped here until a committed
 * manifest covers it. The worker drops those that enlarge() replaces without writing to them.
 */

import type { Manifest } from '../../codec/bucket/manifest.ts'
import { clock, type Timer } from '../../shared/clock.ts'
import { noteDropped } from '../../shared/memory/dropped-memory.ts'
import { Memtable } from '../../shared/memtable/memtable.ts'
import { isShortage, SHORTAGE_PAUSE_MS } from '../../shared/shortage.ts'
import type { WorkerLink } from '../threads/worker-link.ts'
import type { MemtableMemory } from './memtable-memory.ts'
import type { ShardSharing } from './shard-sharing.ts'
import { FROZEN_STOP } from './write-throttle.ts'

export interface FrozenMemtable {
  readonly memory: SharedArrayBuffer
  /** When its first row came, or when it was recovered, by the monotonic clock. */
  readonly since: number
  readonly lastSequence: number
  /** The log entry at which it ends: later entries have no row of it. */
  readonly index: number
}

interface Mapped {
  readonly id: number
  readonly memtable: Memtable
  /** How much of its memory it may fill. */
  readonly sizeBytes: number
  frozen: FrozenMemtable | undefined
}

export class ShardMemtables {
  readonly #shard: number
  readonly #link: WorkerLink
  readonly #memory: MemtableMemory
  /** Newest first: spare ones, the active one, frozen ones. */
  #mapped: readonly Mapped[] = []
  newestFirst: readonly Memtable[] = []
  /** Set when the store is shared. */
  sharing: ShardSharing | undefined
  /** What unflushedSince was before the last flush, whose manifest the bucket may not name yet. */
  flushedSince: number | undefined
  #nextId = 1
  /** See LocalShard. */
  #generation = 0
  /** When the active memtable got its first row; undefined while it has none. */
  #activeSince: number | undefined
  /** Runs while there is no memory for a spare one. */
  #retry: Timer | undefined
  /** Runs while there is no memory for a larger one. */
  #retryLarger: Timer | undefined

  /** Posts the first memtables: the worker must not start before. */
  constructor(shard: number, link: WorkerLink, memory: MemtableMemory) {
    this.#shard = shard
    this.#link = link
    this.#memory = memory
    this.reset(0)
  }

  /** Whether the worker has a memtable of this id, or will take it. */
  has(id: number): boolean {
    return this.#mapped.some(known => known.id === id)
  }

  /** Whether no memtable had this memory before. */
  isFresh(memory: SharedArrayBuffer): boolean {
    return !this.#memory.cleared.has(memory)
  }

  /** Bytes that a memtable has room for, unless enlarge() has made it. */
  get bytesMax(): number {
    return this.#memory.sizeBytes
  }

  /** Oldest first. */
  get frozen(): readonly FrozenMemtable[] {
    return this.#mapped.flatMap(({ frozen }) => frozen ?? []).reverse()
  }

  /** When the oldest row came that no committed manifest covers; undefined when there is none. */
  get unflushedSince(): number | undefined {
    return this.#mapped.at(-1)?.frozen?.since ?? this.#activeSince
  }

  get usedBytes(): number {
    const used = this.newestFirst.filter(({ rowCount }) => rowCount > 0)
    return used.reduce((sum, { usedBytes }) => sum + usedBytes, 0)
  }

  /** Room in the memtables that are not frozen, as far as this thread knows. */
  get freeBytes(): number {
    let free = 0
    for (const { memtable, sizeBytes, frozen } of this.#mapped) {
      if (frozen === undefined) free += sizeBytes - memtable.usedBytes
    }
    return free
  }

  /** Rows went into the active memtable. */
  wrote(): void {
    this.#activeSince ??= clock.monotonicMs()
  }

  /**
   * The worker has frozen a memtable and taken the next.
   * @param index the log entry at which the memtable ends
   * @param mustFollow whether it gets a spare one even if too many wait for the bucket
   */
  markFrozen(id: number, lastSequence: number, index: number, mustFollow: boolean): FrozenMemtable {
    const mapped = this.#mapped.find(known => known.id === id)
    if (mapped === undefined) throw new Error(`unknown memtable ${id}`)
    const since = this.#activeSince ?? clock.monotonicMs()
    this.#activeSince = undefined
    mapped.frozen = { since, memory: mapped.memtable.memory, lastSequence, index }
    if (this.frozen.length < FROZEN_STOP || mustFollow) this.ensureSpare()
    return mapped.frozen
  }

  /** The worker begins anew, with new memtables. Reads that have begun keep the old ones. */
  reset(generation: number): void {
    this.#generation = generation
    this.#activeSince = undefined
    this.#map([])
    this.#post()
    this.ensureSpare()
  }

  /** Lets the worker freeze the active one: committed rows need room, however many are frozen. */
  ensureSpare(): void {
    if (this.#mapped.length - this.frozen.length >= 2) return
    clock.clear(this.#retry)
    try {
      this.#post()
    } catch (error) {
      if (!isShortage(error)) throw error
      // Meanwhile the worker freezes nothing, and writes that find no room wait or are refused.
      this.#retry = clock.setTimeout(() => this.ensureSpare(), SHORTAGE_PAUSE_MS).unref()
    }
  }

  /**
   * The worker waits with a committed batch that is too large for its active memtable, which is
   * empty. A larger one replaces all that are not frozen.
   * @param id of the active memtable
   */
  enlarge(id: number, roomBytes: number): void {
    // The worker has been rebuilt since it asked.
    if (!this.has(id)) return
    clock.clear(this.#retryLarger)
    try {
      const { memory, sizeBytes } = this.#memory.takeLarger(roomBytes)
      this.#mapped = this.#mapped.filter(({ frozen }) => frozen !== undefined)
      this.#post(memory, sizeBytes)
    } catch (error) {
      if (!isShortage(error)) throw error
      const again = (): void => this.enlarge(id, roomBytes)
      this.#retryLarger = clock.setTimeout(again, SHORTAGE_PAUSE_MS).unref()
      return
    }
    this.ensureSpare()
  }

  /** The shard has ended. */
  close(): void {
    clock.clear(this.#retry)
    clock.clear(this.#retryLarger)
  }

  /** Drops memtables whose rows are in tables. `isUnused`: no worker or flush reads them. */
  covered({ lastSequence }: Manifest, isUnused: boolean): void {
    const isCovered = ({ frozen }: Mapped): boolean =>
      frozen !== undefined && frozen.lastSequence <= lastSequence
    if (this.#mapped.some(isCovered)) this.flushedSince = this.unflushedSince
    for (const { memtable, sizeBytes } of this.#mapped.filter(isCovered)) {
      const { memory, usedBytes } = memtable
      if (isUnused && sizeBytes === this.bytesMax) {
        void this.#memory.giveBack(memory, usedBytes, this.sharing?.isUnread(memory))
      } else noteDropped(memory, usedBytes)
    }
    this.#map(this.#mapped.filter(mapped => !isCovered(mapped)))
    if (this.frozen.length < FROZEN_STOP) this.ensureSpare()
  }

  /** Frees all memtables. The worker has ended, and nothing is read afterwards. */
  release(): void {
    this.#map([])
  }

  #post(memory: SharedArrayBuffer = this.#memory.take(), sizeBytes: number = this.bytesMax): void {
    const id = this.#nextId++
    this.#map([
      { id, memtable: new Memtable(memory), sizeBytes, frozen: undefined },
      ...this.#mapped,
    ])
    const [shard, generation] = [this.#shard, this.#generation]
    const isReused = !this.isFresh(memory)
    this.#link.post({ shard, generation, memtableId: id, memory, sizeBytes, isReused })
  }

  #map(mapped: readonly Mapped[]): void {
    this.#mapped = mapped
    this.newestFirst = mapped.map(({ memtable }) => memtable)
    this.sharing?.viewChanged()
  }
}
