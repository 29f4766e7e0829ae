/** A partition that this broker does not write: a log as far as its extents and rows show it. */
import type { KafkaError } from '../../protocol/errors.ts'
import { Aborts } from '../producers/aborts.ts'
import type { ReadableRows } from '../producers/local-rows.ts'
import { OPEN_KEY, OpenTransactions } from '../producers/transaction-rows.ts'
import type { LogHandle, ReadableLog } from './readable-log.ts'
import { Tail } from './tail-cache.ts'
import { orNothing } from './time-search.ts'

export class ExtentLog implements ReadableLog {
  readonly handle: LogHandle
  readonly term: number
  /** It stays empty: all records come from the bucket. */
  readonly tail: Tail = new Tail()
  start = 0
  committed = 0
  stable = 0
  readonly aborts: Aborts = new Aborts(() => this.#rows, -1)
  hasHadTransactions = false
  /** The broker that writes the partition may be ahead, and a consumer may come from there. */
  readonly end: number = Number.POSITIVE_INFINITY
  dropped: KafkaError | undefined
  readonly watchers: Set<(log: object) => void> = new Set()
  readonly #rows: ReadableRows

  /** @param rows the partition's rows of transactions */
  constructor(handle: LogHandle, rows: ReadableRows, term: number) {
    this.handle = handle
    this.#rows = rows
    this.term = term
  }

  get settled(): number {
    return this.committed
  }

  /** Reads the offsets again. @throws MetastoreError */
  async update(): Promise<void> {
    const offsets = await orNothing(this.handle.getOffsets())
    if (offsets === undefined) return
    const { startOffset, nextOffset } = offsets
    if (nextOffset <= this.committed) return this.#moveTo(startOffset, startOffset, startOffset)
    // The end is read first. A newer row does no harm; an older one could lack an open transaction.
    const open = new OpenTransactions(await this.#rows.get(OPEN_KEY))
    this.aborts.onStored(open.lastAbort)
    this.hasHadTransactions ||= open.isUsed
    this.#moveTo(startOffset, open.stableBelow(nextOffset), nextOffset)
  }

  onTruncated(offset: number): void {
    this.#moveTo(offset, offset, offset)
  }

  /** Reads may overtake each other, so the greater offsets count. */
  #moveTo(start: number, stable: number, committed: number): void {
    if (start <= this.start && stable <= this.stable && committed <= this.committed) return
    this.start = Math.max(this.start, start)
    this.stable = Math.max(this.stable, stable, start)
    this.committed = Math.max(this.committed, committed)
    this.#tell()
  }

  drop(error: KafkaError): void {
    this.dropped ??= error
    this.#tell()
  }

  #tell(): void {
    for (const watcher of this.watchers) watcher(this)
  }
}
