/**
 * Knows what a partition of a soak must have. A record follows from its partition and offset, so an
 * hour of records needs no history, and any read can be checked at once.
 */
import type { StoredRecord } from '../../src/testing/types.ts'

export const RECORDS_A_BATCH = 16
const VALUE_BYTES = 1000

/** A topic has at most one of these. */
export interface Removal {
  readonly retentionBytes?: number
  readonly retentionMs?: number
  /** Compaction: a key gets its next record after so many offsets, a multiple of four. */
  readonly keyDistance?: number
}

export type Content = Pick<StoredRecord<string>, 'key' | 'value'>

export class Ledger {
  readonly name: string
  readonly removal: Removal
  /** The offset after the last record that was acknowledged. */
  acknowledged = 0
  /** The timestamp of each batch that was sent. */
  readonly #times: number[] = []
  #batchBytesMax = 0

  constructor(name: string, removal: Removal) {
    this.name = name
    this.removal = removal
  }

  /** The offset after the last record that was sent. */
  get sent(): number {
    return this.#times.length * RECORDS_A_BATCH
  }

  onSend(timestamp: number, sizeBytes: number): void {
    this.#times.push(timestamp)
    this.#batchBytesMax = Math.max(this.#batchBytesMax, sizeBytes)
  }

  /**
   * A compacted topic repeats four records: one sets a new key, one deletes such a key for good,
   * and two set keys that come again and again.
   */
  contentAt(offset: number): Content {
    const { keyDistance } = this.removal
    const value = `${this.name} ${offset} `.padEnd(VALUE_BYTES, String(offset))
    if (keyDistance === undefined) return { key: null, value }
    if (offset % 4 === 0) return { key: `passing ${offset}`, value }
    if (offset % 4 === 1) return { key: `passing ${offset - 1 - keyDistance}`, value: null }
    return { key: `lasting ${offset % keyDistance}`, value }
  }

  /** The offset of the tombstone for the record at this offset, if it gets one. */
  tombstoneOf(offset: number): number | undefined {
    const { keyDistance } = this.removal
    return keyDistance !== undefined && offset % 4 === 0 ? offset + 1 + keyDistance : undefined
  }

  /** Retention or compaction may have removed this record by now. */
  mayBeGone(offset: number): boolean {
    const { retentionBytes, retentionMs, keyDistance } = this.removal
    const batch = Math.floor(offset / RECORDS_A_BATCH)
    if (retentionMs !== undefined) return this.#times[batch] + retentionMs <= Date.now()
    if (retentionBytes !== undefined) {
      return (this.#times.length - 1 - batch) * this.#batchBytesMax >= retentionBytes
    }
    if (keyDistance === undefined) return false
    return offset % 4 === 1 || (this.tombstoneOf(offset) ?? offset + keyDistance) < this.sent
  }

  /** The first offset from `from` to before `end` whose record must be there. */
  firstNeeded(from: number, end: number): number | undefined {
    for (let offset = from; offset < end; offset++) if (!this.mayBeGone(offset)) return offset
    return undefined
  }

  /** @throws Error unless the records from `from` to before `end` may be gone */
  expectGone(from: number, end: number, reader: string): void {
    const needed = this.firstNeeded(from, end)
    if (needed !== undefined) throw new Error(`${this.name}: ${reader} lacks offset ${needed}`)
  }

  /** @throws Error unless this record was sent to that offset */
  expectRecord(offset: number, { key, value }: Content, reader: string): void {
    const sent = this.contentAt(offset)
    if (offset < this.sent && key === sent.key && value === sent.value) return
    throw new Error(`${this.name}: ${reader} got ${key}, ${value?.slice(0, 50)} at ${offset}`)
  }
}
