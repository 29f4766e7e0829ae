/**
 * Finishes the rows of a batch that its passes (batch-lookups.ts) have left open in one shard. The
 * invariants of missed-lookups.ts hold for them.
 *
 * Invariants
 *  1. All answers of a shard are from one state. So the open rows are read at the sequence of the
 *     passes, or else all rows are read again. Only a shard's only writer may read its open rows
 *     behind its writes in flight, because those change no answer that the passes have found.
 *  2. Each row counts as one read, where its last answer came from.
 */
import type { ExtentLocation } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import type { ArgumentsOf } from '../../shared/reads/index.ts'
import { attempt } from '../../shared/reads/read.ts'
import type { LookupBatch } from '../../shared/view/lookup-batch.ts'
import type { AwaitedRead, LookupSource, ReadTerms } from './lookup-source.ts'
import { Miss, NEEDS_WORKER } from './miss.ts'
import { WaitingCall } from './missed-lookups.ts'

/** More open rows in one shard are a long read, which is left to the worker. */
const OPEN_ROWS_MAX = 2048

/** The rows of a batch in one shard, after the passes. */
export interface SearchedRows {
  readonly batch: LookupBatch
  readonly all: readonly number[]
  readonly open: readonly number[]
  /** By row. An open row without a miss needs a scan that merges the sources. */
  readonly misses: (Miss | undefined)[]
  /** The sequence of the passes, and how many of their answers came from files. */
  readonly sequence: number
  readonly inFiles: number
  /** See ClusterShard. */
  readonly isOnlyWriter: boolean
}

/** Call it in the turn of the passes. @returns undefined if all rows have their answers */
export function finishRows(
  here: LookupSource,
  rows: SearchedRows,
  terms: ReadTerms,
): Promise<void> | undefined {
  const snapshot = rows.open.length > OPEN_ROWS_MAX ? undefined : here.keep(terms.sequence)
  if (snapshot === undefined) return readBehindWrites(here, rows, terms)
  try {
    return new WaitingRows(here, 'findByOffset', terms, snapshot).begin(rows)
  } catch (error) {
    snapshot.release()
    return Promise.reject(error)
  }
}

/** Answers rows of one shard with one read. */
export async function readRows(
  batch: LookupBatch,
  rows: readonly number[],
  read: AwaitedRead,
  { sequence, consistency, limits }: ReadTerms,
): Promise<void> {
  const queries = rows.map(row => queryIn(batch, row))
  const answers = await read('findByOffsets', queries, sequence, consistency, limits)
  for (let at = 0; at < rows.length; at++) batch.answer(rows[at], answers[at])
}

function queryIn({ places, offsets }: LookupBatch, row: number): ArgumentsOf<'findByOffset'> {
  return { place: places[row], offset: offsets[row] }
}

function readBehindWrites(here: LookupSource, rows: SearchedRows, terms: ReadTerms): Promise<void> {
  const { batch, all, open, inFiles, isOnlyWriter } = rows
  if (isOnlyWriter) here.count(all.length - open.length, inFiles)
  return readRows(batch, isOnlyWriter ? open : all, here.askWorker, terms)
}

class WaitingRows extends WaitingCall<'findByOffset'> {
  #rows!: SearchedRows
  #inFiles = 0
  #loading = 0
  /** They go there in one read, when all loads have ended. */
  readonly #forWorker: number[] = []
  #resolve!: (done: Promise<void> | undefined) => void
  #reject!: (error: unknown) => void

  begin(rows: SearchedRows): Promise<void> | undefined {
    this.#rows = rows
    const missed = this.#search()
    if (!missed.every(row => this.mayWait(row, rows.misses[row] as Miss))) {
      this.snapshot.release()
      return readBehindWrites(this.here, rows, this.terms)
    }
    for (const row of missed) {
      if (this.load(row, rows.misses[row] as Miss)) this.#loading++
      else this.#forWorker.push(row)
    }
    if (this.#loading === 0) return this.#finish()
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  /** Gives each row an answer or a miss at the snapshot. @returns the rows with a miss */
  #search(): number[] {
    const { all, open, misses, sequence, inFiles } = this.#rows
    // On an attached thread, a commit may have come between the passes and the snapshot.
    if (this.snapshot.sequence !== sequence) return all.filter(row => this.#misses(row, 'lookUp'))
    this.#inFiles = inFiles
    return open.filter(row => misses[row] !== undefined || this.#misses(row, 'merge'))
  }

  /** Answers a row, or notes its miss. */
  #misses(row: number, search: 'lookUp' | 'merge'): boolean {
    const { here } = this
    const { batch, misses } = this.#rows
    const { fileReads } = here.blocks
    const isBehindWrites = this.terms.sequence === undefined
    const found = attempt(() =>
      here[search](batch.places[row], batch.offsets[row], this.snapshot.sequence, isBehindWrites),
    )
    const isLost = found instanceof MetastoreError && here.isLost(this.snapshot.sequence)
    if (found instanceof Miss || isLost) {
      misses[row] = found instanceof Miss ? found : NEEDS_WORKER
      return true
    }
    if (here.blocks.fileReads !== fileReads) this.#inFiles++
    batch.answer(row, found)
    return false
  }

  protected queryOf(row: number): ArgumentsOf<'findByOffset'> {
    return queryIn(this.#rows.batch, row)
  }

  protected onFound(row: number, result: ExtentLocation | MetastoreError): void {
    this.#rows.batch.answer(row, result)
    this.#inFiles++
    this.#endLoad()
  }

  protected onExtent(row: number): void {
    this.#rows.batch.answerFound(row)
    this.#inFiles++
    this.#endLoad()
  }

  protected onError(row: number, error: unknown): void {
    if (error instanceof MetastoreError) this.onFound(row, error)
    else {
      // The row stays open, so #finish() never runs.
      this.snapshot.release()
      this.#reject(error)
    }
  }

  protected onNeedsWorker(row: number): void {
    this.#forWorker.push(row)
    this.#endLoad()
  }

  #endLoad(): void {
    if (--this.#loading === 0) this.#resolve(this.#finish())
  }

  #finish(): Promise<void> | undefined {
    const { here, terms } = this
    const { batch, all } = this.#rows
    if (this.#forWorker.length === 0) {
      this.snapshot.release()
      here.count(all.length, this.#inFiles)
      return undefined
    }
    return this.readOnWorker(async sequence => {
      const rows = sequence === undefined ? all : this.#forWorker
      await readRows(batch, rows, here.askWorker, { ...terms, sequence })
      if (rows !== all) here.count(all.length - rows.length, this.#inFiles)
    })
  }
}
