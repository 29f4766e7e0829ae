/**
 * Reads of a shard on the calling thread, from shared memory and local files. The main thread and
 * attached threads have one each.
 *
 * Invariant: a read of the newest state sees every write that this thread has called before it. So
 * none of them may be under way that could change the result. For findExtent() those are
 * replacements, and truncations past the offset: appends leave an extent that holds an offset where
 * it is. For records they are writes to the records of the same partition. A snapshot needs no such
 * check: all that it has is visible.
 */

import type { ExtentLocation } from '../../api.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import { locateExtent } from '../../codec/located-extent.ts'
import { ExtentsPlace } from '../../shared/memtable/extents-place.ts'
import type { Memtable } from '../../shared/memtable/memtable.ts'
import { RecordsPlace } from '../../shared/memtable/records-place.ts'
import { LongRead, rowVisits } from '../../shared/memtable/row-visits.ts'
import {
  type ArgumentsOf,
  type ReadName,
  type ResultOf,
  runRead,
} from '../../shared/reads/index.ts'
import { ColdRead } from '../../shared/tables/cold-read.ts'
import { FOUND, NOT_HERE, OffsetLookup, UNCLEAR } from '../../shared/tables/offset-lookup.ts'
import type { TableHandle } from '../../shared/tables/table-handle.ts'
import {
  extentInMemtables,
  extentInTables,
  extentsInMemtable,
  extentsInRun,
} from '../../shared/view/extent-lookup.ts'
import { OpenTables } from '../../shared/view/open-tables.ts'
import { ShardView } from '../../shared/view/shard-view.ts'
import type { CachedBlocks } from './cached-blocks.ts'
import type { WritesUnderWay } from './writes-under-way.ts'

/** Reads of many rows by callers that are in no hurry: never on this thread. */
const IN_BACKGROUND: ReadonlySet<ReadName> = new Set([
  ...(['scanCollectable', 'getObjectStates', 'validatePage', 'scanPartitions'] as const),
  ...(['scanObjects', 'walkDirt', 'walkSmallRuns'] as const),
  ...(['getCompactionInfo', 'getLevelingInfo'] as const),
])
/** Reads of a row or two: for those, blocks that the cache lacks are read from local files. */
const LOOKUPS: ReadonlySet<ReadName> = new Set(['findByOffset', 'getRecord'])
/** A read that visits more rows goes to the worker, unless it is synchronous. */
const ROWS_HERE_MAX = 5000
/** Reads under way that only warm the cache. */
const WARMING_MAX = 4096
/** A batch takes so many blocks from the cache at a time: further ones would be copied. */
const BLOCKS_AT_A_TIME = 8
/**
 * In place of a result: the worker has to answer, because the read needs more than this thread has,
 * or because a write under way may change the result.
 */
export const ASK_WORKER: unique symbol = Symbol('ask the worker')
type Answer<N extends ReadName> = ResultOf<N> | typeof ASK_WORKER
/** Gets a lookup that has found its extent, whose bytes are good until this returns. */
export type OnFound = (lookup: OffsetLookup) => void

/** Where the reads of all shards were answered. Those that have thrown are not in it. */
export class ReadCounts {
  /** Memory, on this thread. */
  memory = 0
  /** Local files, on this thread. */
  files = 0
  worker = 0
  /** Told how many seconds a read waited for its worker; set by metrics(). */
  onWorkerRead: ((seconds: number) => void) | undefined
}

/** A shard's rows, as one thread sees them. */
export interface ShardRows {
  /**
   * Brings the next three fields up to date, and keeps their memory until leave().
   * @returns false when the shard cannot be read now; then leave() is not called
   */
  enter(): boolean
  leave(): void
  readonly memtables: { readonly newestFirst: readonly Memtable[] }
  readonly openTables: OpenTables
  readonly visibleSequence: number
  /** Returns when enter() is worth another try. @throws why the shard cannot be read */
  expectReadable(): void
  expectSnapshot(sequence: number | undefined): void
  unavailable(why: string): MetastoreError
}

export interface ReadsHereOptions {
  readonly source: ShardRows
  /** The writes of this thread. */
  readonly writes: WritesUnderWay
  readonly blocks: CachedBlocks
  /** Whether this thread may answer at all; readSync() always does. */
  readonly readsHere: boolean
  readonly counts: ReadCounts
  /** Sends the worker a read at once: the caller may go on without a turn of the event loop. */
  readonly warm: <N extends ReadName>(name: N, args: ArgumentsOf<N>) => Promise<unknown>
}

export class ReadsHere {
  readonly counts: ReadCounts
  readonly #source: ShardRows
  readonly #writes: WritesUnderWay
  readonly #blocks: CachedBlocks
  readonly #readsHere: boolean
  readonly #askWorker: ReadsHereOptions['warm']
  #warming = 0

  constructor({ source, writes, blocks, readsHere, counts, warm }: ReadsHereOptions) {
    this.counts = counts
    this.#source = source
    this.#writes = writes
    this.#blocks = blocks
    this.#readsHere = readsHere
    this.#askWorker = warm
  }

  /**
   * The extent that holds an offset, if memory has it. Undefined does not say that there is none:
   * then make the read 'findByOffset'.
   */
  findExtent(place: ExtentsPlace, offset: number): ExtentLocation | undefined {
    const source = this.#source
    if (!this.#readsHere || this.#mayReplace(place, offset) || !source.enter()) return undefined
    const lookup = new OffsetLookup(place, offset)
    const outcome = extentInMemtables(source.memtables.newestFirst, lookup, source.visibleSequence)
    let found: ExtentLocation | undefined
    if (outcome === FOUND) found = locateExtent(lookup)
    else if (outcome === NOT_HERE) found = this.#extentInTables(lookup)
    source.leave()
    if (found !== undefined) this.counts.memory++
    return found
  }

  #extentInTables(lookup: OffsetLookup): ExtentLocation | undefined {
    const { openTables, visibleSequence } = this.#source
    const blocks = this.#blocks
    if (openTables === OpenTables.EMPTY || !blocks.isWorthTrying) return undefined
    let isCold = false
    blocks.begin(false)
    try {
      const outcome = extentInTables(openTables, lookup, visibleSequence)
      return outcome === FOUND ? locateExtent(lookup) : undefined
    } catch (error) {
      // The read that follows meets the same error, and deals with it.
      isCold = error instanceof ColdRead
      return undefined
    } finally {
      blocks.end(!isCold)
    }
  }

  /**
   * As findExtent(), for many offsets at one sequence.
   * @returns how many lookups onFound() got; just these have the outcome FOUND
   */
  findExtents(lookups: readonly OffsetLookup[], onFound: OnFound): number {
    const source = this.#source
    if (!this.#readsHere || !source.enter()) return 0
    const { counts } = this
    const answered = counts.memory
    try {
      const { memtables, openTables, visibleSequence } = source
      let open = lookups
      if (this.#writes.count > 0)
        open = open.filter(one => !this.#mayReplace(one.place, one.offset))
      for (const memtable of memtables.newestFirst) {
        if (memtable.rowCount === 0) continue
        extentsInMemtable(memtable, open, visibleSequence)
        open = this.#handOver(open, onFound, [])
      }
      for (const run of openTables.runs) open = this.#extentsInRun(run, open, onFound)
    } finally {
      source.leave()
    }
    return counts.memory - answered
  }

  /** @returns the lookups that go on to the next run */
  #extentsInRun(
    run: readonly TableHandle[],
    lookups: readonly OffsetLookup[],
    onFound: OnFound,
  ): OffsetLookup[] {
    const blocks = this.#blocks
    const open: OffsetLookup[] = []
    for (let at = 0; at < lookups.length && blocks.isWorthTrying; at += BLOCKS_AT_A_TIME) {
      const isAll = lookups.length <= BLOCKS_AT_A_TIME
      const part = isAll ? lookups : lookups.slice(at, at + BLOCKS_AT_A_TIME)
      let isCold = false
      blocks.begin(false)
      try {
        extentsInRun(run, part, this.#source.visibleSequence)
        this.#handOver(part, onFound, open)
      } catch (error) {
        // The read that follows meets the same error, and deals with it.
        isCold = error instanceof ColdRead
        for (const lookup of part) lookup.outcome = UNCLEAR
      } finally {
        blocks.end(!isCold)
      }
    }
    return open
  }

  /** Gives onFound() what a source has found. @returns `open`, with the lookups that go on */
  #handOver(
    lookups: readonly OffsetLookup[],
    onFound: OnFound,
    open: OffsetLookup[],
  ): OffsetLookup[] {
    for (const lookup of lookups) {
      if (lookup.outcome === NOT_HERE) open.push(lookup)
      if (lookup.outcome !== FOUND) continue
      onFound(lookup)
      this.counts.memory++
    }
    return open
  }

  /** The count spares most lookups the load of their partition's bytes. */
  #mayReplace(place: ExtentsPlace, offset: number): boolean {
    return this.#writes.count > 0 && this.#writes.mayReplaceExtent(place.tp, offset)
  }

  /** Answers from memory. @param sequence of a live snapshot; undefined: the newest state */
  readMemory<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence: number | undefined,
  ): Answer<N> {
    const isHere =
      this.#readsHere &&
      !IN_BACKGROUND.has(name) &&
      (sequence !== undefined || !this.#mayChange(args)) &&
      this.#blocks.isWorthTrying &&
      this.#source.enter()
    return isHere ? this.#run(name, args, sequence, false, ROWS_HERE_MAX) : ASK_WORKER
  }

  /**
   * If a lookup has just missed a block, has the system read it from the local file.
   * @returns whether lookUp() finds it; undefined: the worker has to answer
   */
  touchMissed(name: ReadName): Promise<boolean> | undefined {
    return LOOKUPS.has(name) ? this.#blocks.touchMissed() : undefined
  }

  /** Answers a lookup from memory and local files, after touchMissed(). */
  lookUp<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence: number | undefined,
  ): Answer<N> {
    const isCurrent = sequence !== undefined || !this.#mayChange(args)
    const { place, offset } = args as { place?: unknown; offset: number }
    const isKept = place instanceof ExtentsPlace && !this.#mayReplace(place, offset)
    if (!(isCurrent || isKept) || !this.#source.enter()) return ASK_WORKER
    try {
      return this.#runWithFiles(name, args, sequence, ROWS_HERE_MAX)
    } catch (error) {
      // An append under way may bring the extent that is not there yet.
      if (isCurrent) throw error
      return ASK_WORKER
    }
  }

  /**
   * Answers from memory or the local cache. On the leader it sees every write that was acknowledged
   * before; a follower's replica may lack the newest. It sees no write under way.
   * @throws UNAVAILABLE when that needs the bucket; what the read itself throws
   */
  readSync<N extends ReadName>(name: N, args: ArgumentsOf<N>, sequence?: number): ResultOf<N> {
    const source = this.#source
    while (!source.enter()) source.expectReadable()
    const result = this.#runWithFiles(name, args, sequence, Number.POSITIVE_INFINITY)
    if (result !== ASK_WORKER) return result
    throw source.unavailable('a synchronous read cannot wait for the bucket')
  }

  #runWithFiles<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence: number | undefined,
    rowsMax: number,
  ): Answer<N> {
    const result = this.#run(name, args, sequence, true, rowsMax)
    if (this.#blocks.hasReadFiles && this.#warming < WARMING_MAX) void this.#warm(name, args)
    return result
  }

  /** Has the worker read the same, which puts the blocks into the cache of all threads. */
  async #warm<N extends ReadName>(name: N, args: ArgumentsOf<N>): Promise<void> {
    this.#warming++
    try {
      await this.#askWorker(name, args)
    } catch {
      // The caller has its answer.
    }
    this.#warming--
  }

  /** Whether a write under way may change the result. */
  #mayChange(args: unknown): boolean {
    const { place } = args as { place?: unknown }
    return place instanceof RecordsPlace
      ? this.#writes.mayChangeRecords(place.tp)
      : this.#writes.count > 0
  }

  /**
   * Runs a read after enter(), and leaves.
   * @returns ASK_WORKER when a block is not in memory, nor in a file that the read may open; and
   *   when the read visits more than `rowsMax` rows
   */
  #run<N extends ReadName>(
    name: N,
    args: ArgumentsOf<N>,
    sequence: number | undefined,
    mayReadFiles: boolean,
    rowsMax: number,
  ): Answer<N> {
    const source = this.#source
    const { memtables, openTables, visibleSequence } = source
    const view = new ShardView(memtables.newestFirst, openTables, sequence ?? visibleSequence)
    const blocks = this.#blocks
    let isCold = false
    blocks.begin(mayReadFiles)
    rowVisits.limit(rowsMax)
    try {
      source.expectSnapshot(sequence)
      const result = runRead(view, name, args)
      if (blocks.hasReadFiles) this.counts.files++
      else this.counts.memory++
      return result
    } catch (error) {
      isCold = error instanceof ColdRead
      if (isCold || error instanceof LongRead) return ASK_WORKER
      throw error
    } finally {
      rowVisits.limit(Number.POSITIVE_INFINITY)
      blocks.end(!isCold)
      view.release()
      source.leave()
    }
  }
}
