/**
 * The regular look at the shards that the broker leads, by which no transaction hangs: it aborts
 * those that are overdue, and takes up prepared ones and notices. It keeps only their ages between
 * looks, so a new leader needs no other step.
 */
import { clock, Loop, mapConcurrent } from 'waymark/internal'
import { Deletions } from '../base/deletions.ts'
import { unfenced } from '../topics/writes.ts'
import { deadlineOf, EPOCH_MAX, isPrepared, isSame, isUnfinished, timeOut } from './changes.ts'
import type { Ledger } from './ledger.ts'
import { NoticeReader } from './notices.ts'
import { type TransactionParts, writeOptionsOf } from './parts.ts'
import {
  DUE_KEY,
  type DueRow,
  dueRow,
  ID_KEY,
  scanRows,
  type TransactionRow,
  transactionRow,
  transactionRowsOf,
} from './rows.ts'
import { Stopwatches } from './stopwatches.ts'

const SWEEP_MS = 1000
const IDS_AT_ONCE = 64
/** The row of an id that nobody has used for so long is deleted. */
const IDLE_ID_MS = 7 * 86_400_000
export const EXPIRY_INTERVAL_MS = 3_600_000

/** The unfinished transactions that a broker coordinates. */
export interface Census {
  readonly count: number
  /** The age of the oldest; 0 without any. */
  readonly oldestMs: number
}

export const NONE_OPEN: Census = { count: 0, oldestMs: 0 }

export class Sweeps {
  /** As of the last sweep. */
  open: Census = NONE_OPEN
  readonly #parts: TransactionParts
  readonly #ledger: Ledger
  readonly #finish: (id: string, row: TransactionRow) => void
  /** A single broker writes no notices. */
  readonly #notices: NoticeReader | undefined
  readonly #loop: Loop
  readonly #stopwatches: Stopwatches
  #expiredAt = clock.monotonicMs()

  /** @param finish gets each prepared transaction that a sweep finds or makes */
  constructor(
    parts: TransactionParts,
    ledger: Ledger,
    finish: (id: string, row: TransactionRow) => void,
  ) {
    this.#parts = parts
    this.#ledger = ledger
    this.#finish = finish
    this.#stopwatches = new Stopwatches(parts.movedMs)
    this.#notices = parts.leadership.isAlone ? undefined : new NoticeReader(parts)
    this.#loop = new Loop({
      intervalMs: SWEEP_MS,
      work: () => this.#sweep(),
      onFailure: err =>
        parts.logger.debug(
          { err },
          'transactions were not checked for timeouts; the broker will retry',
        ),
    })
    this.wake()
  }

  /** Sweeps now. Call it when leaders have changed. */
  wake(): void {
    this.#loop.wake()
  }

  /** The id's transaction is complete. */
  forget(id: string): void {
    this.#stopwatches.forget(id)
  }

  /** Resolves when a sweep that has begun after the call has ended, and idle ids are deleted. */
  async catchUp(): Promise<void> {
    await this.#loop.run()
    await this.expire()
  }

  /** A sweep under way is not waited for: it may be asking a shard that has no leader. */
  close(): void {
    this.#notices?.close()
    void this.#loop.close()
  }

  async #sweep(): Promise<void> {
    await mapConcurrent([this.#notices?.look(), this.#meetDeadlines()], 2, begun => begun)
    if (clock.monotonicMs() - this.#expiredAt >= EXPIRY_INTERVAL_MS) await this.expire()
  }

  async #meetDeadlines(): Promise<void> {
    const { store, leadership } = this.#parts
    let { count, oldestMs } = NONE_OPEN
    const aborted = new Deletions(
      'transactions have timed out, and are aborted',
      'transactionalIds',
    )
    const steps: (() => Promise<void>)[] = []
    this.#stopwatches.beginSweep()
    for (const shard of leadership.shards) {
      for await (const [id, due] of scanRows(store, shard, DUE_KEY, dueRow)) {
        const { ageMs, mustBeStored } = this.#stopwatches.read(id, due)
        count++
        oldestMs = Math.max(oldestMs, ageMs)
        if (ageMs >= due.deadline - due.startedAt) steps.push(() => this.#end(id, due, aborted))
        else if (mustBeStored) steps.push(() => this.#storeAge(shard, id, due, ageMs))
      }
    }
    this.#stopwatches.endSweep()
    this.open = { count, oldestMs }
    // One id that fails must not keep the others from their deadlines.
    const all = mapConcurrent(steps, { limit: IDS_AT_ONCE, keepGoing: true }, step => step())
    await all.finally(() => aborted.log(this.#parts.logger))
  }

  /** Does nothing if the row has changed meanwhile: the next sweep sees that. */
  async #storeAge(shard: number, id: string, due: DueRow, ageMs: number): Promise<void> {
    const [rows, key] = [transactionRowsOf(this.#parts.store, shard), DUE_KEY + id]
    const put = { type: 'put', key, value: dueRow.encode({ ...due, ageMs }) } as const
    const options = writeOptionsOf(this.#parts.store)
    await unfenced.compareAndWrite(rows, [{ key, value: dueRow.encode(due) }], [put], options)
  }

  async #end(id: string, { startedAt, deadline }: DueRow, aborted: Deletions): Promise<void> {
    const { producerIds, now } = this.#parts
    const found = await this.#ledger.read(id)
    if (found === undefined) return
    const spareId = found.producerEpoch === EPOCH_MAX ? await producerIds.take() : -1
    // The transaction may have ended since the sweep has read it, and the next one begun.
    const isOverdue = (row: TransactionRow): boolean =>
      isSame(row, found) && row.startedAt === startedAt && deadlineOf(row) === deadline
    let isAborted = false
    const row = await this.#ledger.change(id, row => {
      const next = row && isOverdue(row) ? timeOut(row, { now: now(), spareId }) : row
      isAborted = next !== row
      return next
    })
    if (isAborted) aborted.add(id)
    if (row !== undefined && isPrepared(row)) this.#finish(id, row)
  }

  /** Deletes the rows of idle ids. */
  async expire(): Promise<void> {
    const { store, leadership, now, logger } = this.#parts
    const since = now() - IDLE_ID_MS
    const isIdle = (row: TransactionRow): boolean => !isUnfinished(row) && row.changedAt <= since
    this.#expiredAt = clock.monotonicMs()
    const deleted = new Deletions(
      'transactional ids have expired, and are deleted',
      'transactionalIds',
    )
    try {
      for (const shard of leadership.shards) {
        const ids: string[] = []
        for await (const [id, row] of scanRows(store, shard, ID_KEY, transactionRow)) {
          if (isIdle(row)) ids.push(id)
        }
        await mapConcurrent(ids, IDS_AT_ONCE, async id => {
          const left = await this.#ledger.change(id, row => (row && isIdle(row) ? undefined : row))
          if (left === undefined) deleted.add(id)
        })
      }
    } finally {
      deleted.log(logger)
    }
  }
}
