/**
 * Answers a batch of offset lookups, as ReadsHere.read() does one. The calling thread searches
 * memory in passes over the rows of all shards. The rows that stay open go on in open-rows.ts.
 *
 * Invariant: each shard is entered once, before the first pass, and is read at one sequence.
 */
import type { ReadOptions } from '../../api.ts'
import { CLUSTER_SHARDS_MAX } from '../../codec/bucket/cluster-file.ts'
import { FOUND } from '../../shared/tables/offset-lookup.ts'
import { LookupBatch, WINDOW } from '../../shared/view/lookup-batch.ts'
import { extentsInMemtables } from '../../shared/view/memtable-lookup.ts'
import type { AwaitedRead, EnteredShard, LookupSource, ReadTerms } from './lookup-source.ts'
import type { Miss } from './miss.ts'
import { finishRows, readRows } from './open-rows.ts'
import { extentsInCachedTables } from './table-lookups.ts'

export type BatchHere = LookupBatch<EnteredShard>

export interface BatchTarget {
  /** Whether this thread may search its replica now. Otherwise read() gets all rows. */
  isCurrent(consistency: ReadOptions['consistency']): boolean
  readonly read: AwaitedRead
  readonly isOnlyWriter?: boolean
  readonly local: { readonly here: LookupSource }
}

/** A shard of a batch after the passes. */
interface Part {
  readonly shard: BatchTarget
  readonly entered: EnteredShard | undefined
  readonly all: number[]
  readonly open: number[]
}

/** The rows of all batches that are kept for later calls. */
const KEPT_ROWS_MAX = 4096

/** Scratch; passes never nest. The shards of the batch, and by number how many rows each has. */
const named = new Int32Array(CLUSTER_SHARDS_MAX)
const rowsOf = new Int32Array(CLUSTER_SHARDS_MAX)

export class BatchLookups {
  readonly #shards: readonly BatchTarget[]
  readonly #idle: BatchHere[] = []
  #idleRows = 0

  /** @param shards by the numbers that rows name */
  constructor(shards: readonly BatchTarget[]) {
    this.#shards = shards
  }

  take(length: number): BatchHere {
    const idle = this.#idle.pop()
    this.#idleRows -= idle?.capacity ?? 0
    return idle !== undefined && idle.capacity >= length
      ? idle
      : new LookupBatch(Math.max(length, WINDOW))
  }

  /** Answers the first `length` rows of a batch. @returns undefined if that needs no waiting */
  run(batch: BatchHere, length: number, terms: ReadTerms): Promise<unknown> | undefined {
    const misses: (Miss | undefined)[] = []
    const parts = this.#search(batch, length, terms, misses)
    if (parts === undefined) return undefined
    const waits: Promise<void>[] = []
    for (const part of parts) {
      const wait = finish(batch, part, terms, misses)
      if (wait !== undefined) waits.push(wait)
    }
    return waits.length > 1 ? Promise.all(waits) : waits[0]
  }

  /** Keeps a batch for another call. Not after a failure: its rows may still get answers. */
  giveBack(batch: BatchHere): void {
    batch.end()
    if (this.#idleRows + batch.capacity > KEPT_ROWS_MAX) return
    this.#idle.push(batch)
    this.#idleRows += batch.capacity
  }

  /** The passes. @returns undefined if they have found and counted all rows */
  #search(
    batch: BatchHere,
    length: number,
    { sequence, consistency }: ReadTerms,
    misses: (Miss | undefined)[],
  ): Part[] | undefined {
    const shards = this.#shards
    const { shardOf, outcomes } = batch
    const entered: (EnteredShard | undefined)[] = batch.shards
    let count = 0
    for (let row = 0; row < length; row++) {
      if (rowsOf[shardOf[row]]++ === 0) named[count++] = shardOf[row]
    }
    let rounds = 0
    try {
      for (let at = 0; at < count; at++) {
        const shard = shards[named[at]]
        while (entered.length <= named[at]) entered.push(undefined)
        if (shard.isCurrent(consistency)) entered[named[at]] = shard.local.here.enter(sequence)
        rounds = Math.max(rounds, entered[named[at]]?.memtables.length ?? 0)
      }
      for (let from = 0; from < length; from += WINDOW) {
        openWindow(batch, from, Math.min(from + WINDOW, length))
        if (rounds > 0) extentsInMemtables(batch, rounds)
        if (batch.openCount > 0) extentsInCachedTables(batch, misses)
      }
      for (let row = 0; row < length; row++) {
        if (outcomes[row] !== FOUND) return partsOf(batch, length, shards)
      }
      for (let at = 0; at < count; at++) {
        shards[named[at]].local.here.count(rowsOf[named[at]], batch.shards[named[at]].inFiles)
      }
      return undefined
    } finally {
      for (let at = 0; at < count; at++) {
        const number = named[at]
        if (entered[number] !== undefined) shards[number].local.here.leave()
        entered[number] = undefined
        rowsOf[number] = 0
      }
    }
  }
}

/** Opens the rows whose shard was entered, unless a write under way may change their answer. */
function openWindow(batch: BatchHere, from: number, to: number): void {
  const { shards, shardOf, places, offsets, open } = batch
  let count = 0
  for (let row = from; row < to; row++) {
    const shard: EnteredShard | undefined = shards[shardOf[row]]
    if (shard === undefined || shard.writes?.mayReplaceExtent(places[row].tp, offsets[row]))
      continue
    open[count++] = row
  }
  batch.openCount = count
}

function partsOf(batch: BatchHere, length: number, shards: readonly BatchTarget[]): Part[] {
  const byNumber: Part[] = []
  const parts: Part[] = []
  for (let row = 0; row < length; row++) {
    const number = batch.shardOf[row]
    if (byNumber[number] === undefined) {
      byNumber[number] = { shard: shards[number], entered: batch.shards[number], all: [], open: [] }
      parts.push(byNumber[number])
    }
    byNumber[number].all.push(row)
    if (batch.outcomes[row] !== FOUND) byNumber[number].open.push(row)
  }
  return parts
}

function finish(
  batch: BatchHere,
  { shard, entered, all, open }: Part,
  terms: ReadTerms,
  misses: (Miss | undefined)[],
): Promise<void> | undefined {
  if (entered === undefined) return readRows(batch, all, shard.read.bind(shard), terms)
  const { here } = shard.local
  const { sequence, inFiles } = entered
  if (open.length === 0) return void here.count(all.length, inFiles)
  const isOnlyWriter = shard.isOnlyWriter === true
  return finishRows(here, { batch, all, open, misses, sequence, inFiles, isOnlyWriter }, terms)
}
