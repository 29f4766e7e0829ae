/**
 * What is asked of every store that is compared: the peers, and Waymark through waymark/level.
 *
 * All fast calls of a peer for the same thing are measured. An open iterator of LevelDB or RocksDB
 * is a snapshot, so it is faster than what a store of changing rows could use.
 */
import type { Row } from '../support/rows.ts'

export type Value = Uint8Array | undefined

/** A call of the store's API: one that answers at once, or one that promises to. */
export type Call<A extends unknown[], T> = { variant: string } & (
  | { now: (...args: A) => T }
  | { later: (...args: A) => Promise<T> }
)

/** The value of a row, by key. */
export type Read = Call<[key: Buffer], Value>

export interface Scanned {
  rows: number
  /** The value of the last row. */
  last: Value
}

export type Scan = Call<[from: Buffer, limit: number], Scanned>

/** The cheapest calls for many rows. They copy their arguments, and block the calling thread. */
export interface BulkWrites {
  put(key: Buffer, value: Buffer): void
  delete(key: Buffer): void
  /** Takes effect at once, and is on disk after the next commit(). */
  deleteRange(gte: Buffer, lt: Buffer): void
  /** As putBatch(), for the puts and deletes since the last commit. */
  commit(): void
}

export interface KeyValueStore {
  /** The value of the first row at or after a key. */
  seeks(): readonly Read[]
  gets(): readonly Read[]
  scans(): readonly Scan[]
  /** All or nothing; on disk when it is done, if the store was opened so. */
  putBatch(rows: Row[]): Promise<void> | void
  /** Only RocksDB has them. */
  readonly bulk?: BulkWrites
  /** Brings all rows into the form in which they stay; what follows is close(). */
  settle(): Promise<void>
  close(): Promise<void>
}

/** As much of a store as a workload of writes needs. */
export type Writable = Pick<KeyValueStore, 'putBatch' | 'gets' | 'close'>

/** A store that there is, and how it is set. */
export interface Contender {
  name: string
  version: string
  /** Not the defaults. */
  settings: string
  /** Whether putBatch() does its work on the calling thread. */
  blocks(isDurable: boolean): boolean
  open(directory: string, isDurable?: boolean): Promise<KeyValueStore>
  /** Opens it with its binding's defaults. Only a peer whose `settings` cost disk space has it. */
  openCompressed?(directory: string): Promise<KeyValueStore>
}

/** Memory for rows that are in no table yet: enough for a million. */
export const WRITE_BUFFER_BYTES: number = 256 * 1024 * 1024
/** Memory for what was read: enough for a million rows. */
export const CACHE_BYTES: number = 256 * 1024 * 1024

/** Of rows as pairs of key and value. */
export function scanned(rows: readonly (readonly [unknown, Uint8Array])[]): Scanned {
  return { rows: rows.length, last: rows.at(-1)?.[1] }
}
