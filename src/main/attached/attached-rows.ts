/**
 * A shard's rows as an attached thread sees them: the newest view that the owner has posted, and
 * the visible sequence from shared memory.
 *
 * Invariants
 *  1. A read uses a view only if it was the shard's newest after the visible sequence was loaded.
 *     So the view has all rows up to that sequence, which include every acknowledged write.
 *  2. The seat names the view from before that check until the read has ended. So the owner either
 *     sees the reader and waits, or has stored a newer version that the reader sees.
 */
import { tableKey } from '../../codec/bucket/bucket-layout.ts'
import type { TableDescription } from '../../codec/bucket/manifest.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { noteDropped } from '../../shared/memory/dropped-memory.ts'
import { Memtable } from '../../shared/memtable/memtable.ts'
import { TableHandle } from '../../shared/tables/table-handle.ts'
import { TableMemory } from '../../shared/tables/table-memory.ts'
import type { ShardWords } from '../../shared/threads/shard-words.ts'
import { OpenTables } from '../../shared/view/open-tables.ts'
import type { CachedBlocks } from '../shard/cached-blocks.ts'
import type { ShardRows } from '../shard/reads-here.ts'
import { lostSnapshot } from '../shard/snapshot-registry.ts'
import type { ShardFacts, View } from '../sharing/messages.ts'
import type { SeatWords } from '../sharing/seat-words.ts'
import type { OwnerLine } from './owner-line.ts'

export interface AttachedRowsOptions {
  readonly number: number
  readonly words: ShardWords
  readonly seat: SeatWords
  readonly line: OwnerLine
  readonly blocks: CachedBlocks
}

export class AttachedRows implements ShardRows {
  readonly memtables: { newestFirst: readonly Memtable[] } = { newestFirst: [] }
  openTables: OpenTables = OpenTables.EMPTY
  visibleSequence = 0
  /** Set by the first view; until then `version` is older than the shard's. */
  facts!: ShardFacts
  version = 0
  readonly #number: number
  readonly #words: ShardWords
  readonly #seat: SeatWords
  readonly #line: OwnerLine
  readonly #blocks: CachedBlocks
  #memtables = new Map<number, Memtable>()
  /** The ids of those whose memory the owner has not used before. */
  #fresh: readonly number[] = []
  #tables = new Map<string, TableHandle>()
  /** The version that this thread had when it last asked the owner for a newer one. */
  #askedAt = 0
  #end: MetastoreError | undefined

  constructor({ number, words, seat, line, blocks }: AttachedRowsOptions) {
    this.#number = number
    this.#words = words
    this.#seat = seat
    this.#line = line
    this.#blocks = blocks
  }

  enter(): boolean {
    while (this.#end === undefined) {
      this.#seat.beginRead(this.#number, this.version)
      const isNewest = this.#look()
      if (isNewest && !this.facts.isRebuilding) return true
      this.#seat.endRead(this.#number)
      if (isNewest || !this.#receive()) break
    }
    return false
  }

  leave(): void {
    this.#seat.endRead(this.#number)
  }

  /**
   * Brings `facts` and `visibleSequence` up to date.
   * @returns false while the newest view is missing; the thread is woken when it has come
   */
  update(): boolean {
    while (this.#end === undefined) {
      if (this.#look()) return true
      if (!this.#receive()) break
    }
    return false
  }

  /** As update(), but blocks the thread. @throws UNAVAILABLE; why the store has ended */
  updateSync(): void {
    if (!this.update()) this.#line.blockUntil(() => this.update())
  }

  /** Invariant 1. @returns whether this view is the newest */
  #look(): boolean {
    const low = this.#words.visible
    if (this.#words.version > this.version) return false
    // A view may be here before its version is stored: then it has the greater sequence.
    const base = this.facts.visibleSequence
    this.visibleSequence = base + Math.max(0, (low - base) | 0)
    return true
  }

  /** @returns whether a newer view was there; else the owner is asked for it */
  #receive(): boolean {
    const { version } = this
    this.#line.receive()
    if (this.version !== version) return true
    if (this.#askedAt !== version) this.#line.tell('catchUp')
    this.#askedAt = version
    return false
  }

  expectReadable(): void {
    this.updateSync()
    if (this.facts.isRebuilding) throw this.unavailable('its worker is rebuilding the shard')
  }

  expectSnapshot(sequence: number | undefined): void {
    if (sequence !== undefined && sequence < this.facts.snapshotFloor) {
      throw lostSnapshot(this.#number)
    }
  }

  unavailable(why: string): MetastoreError {
    return new MetastoreError('UNAVAILABLE', `shard ${this.#number}: ${why}`)
  }

  /** Takes a new view. A batch under way keeps the old one, which the seat names. */
  take({ version, facts, memtables, tables, memories }: View): void {
    // A file that is fetched again is another file.
    if (facts.evictions !== this.facts?.evictions) this.#closeFiles(this.#tables.keys())
    this.version = version
    this.facts = facts
    const known = this.#memtables
    this.#memtables = new Map()
    // Oldest first: places tell the newer of two memtables by its number.
    for (const { id, memory } of memtables.toReversed()) {
      this.#memtables.set(id, known.get(id) ?? new Memtable(memory as SharedArrayBuffer))
    }
    this.memtables.newestFirst = [...this.#memtables.values()].reverse()
    // The owner makes new memory only as often as it drops some: the rest need not be counted.
    for (const id of this.#fresh) {
      const dropped = this.#memtables.has(id) ? undefined : known.get(id)
      if (dropped !== undefined) noteDropped(dropped.memory, dropped.usedBytes)
    }
    this.#fresh = memtables.flatMap(({ id, isFresh }) => (isFresh ? id : []))
    if (tables !== undefined) this.#takeTables(tables)
    for (const [name, memory] of memories) {
      const handle = this.#tables.get(name) as TableHandle
      if (handle.memory !== undefined) noteDropped(handle.memory.memory)
      handle.memory = memory && new TableMemory(memory, name)
    }
  }

  #takeTables(tables: NonNullable<View['tables']>): void {
    const before = this.#tables
    this.#tables = new Map()
    const handleOf = (table: TableDescription): TableHandle => {
      const handle = before.get(tableKey(table)) ?? new TableHandle(table, this.#blocks)
      this.#tables.set(handle.name, handle)
      before.delete(handle.name)
      return handle
    }
    this.openTables = OpenTables.of(tables, handleOf, this.facts.flushedSequence)
    this.#closeFiles(before.keys())
    for (const { memory } of before.values()) if (memory !== undefined) noteDropped(memory.memory)
  }

  #closeFiles(names: Iterable<string>): void {
    for (const name of names) this.#blocks.closeFile(name)
  }

  /** Frees all memory. Nothing is read afterwards. */
  release(reason: MetastoreError): void {
    this.#end = reason
    this.#memtables.clear()
    this.#tables.clear()
    this.memtables.newestFirst = []
    this.openTables = OpenTables.EMPTY
  }
}
