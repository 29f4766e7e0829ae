/**
 * The regular look at the shards that the broker leads, by which no transaction hangs: it aborts
 * those that are overdue, and takes up prepared ones and notices. It keeps nothing between looks,
 * so a new leader needs no other step.
 */
import { clock, inParallel, Loop } from 'waymark/internal'
import { EPOCH_MAX, isPrepared, isSame, isUnfinished, timeOut } from './changes.ts'
import type { Ledger } from './ledger.ts'
import { NoticeReader } from './notices.ts'
import type { TransactionParts } from './parts.ts'
import { DUE_KEY, dueRow, ID_KEY, scanRows, type TransactionRow, transactionRow } from './rows.ts'

const SWEEP_MS = 1000
const IDS_AT_ONCE = 64
/** The row of an id that nobody has used for so long is deleted. */
const IDLE_ID_MS = 7 * 86_400_000
const EXPIRY_INTERVAL_MS = 3_600_000

/** The unfinished transactions that a broker coordinates. */
interface Census {
  readonly count: number
  /** In milliseconds since 1970; Infinity without any. */
  readonly oldestStart: number
}

export const NONE_OPEN: Census = { count: 0, oldestStart: Number.POSITIVE_INFINITY }

export class Sweeps {
  /** As of the last sweep. */
  open: Census = NONE_OPEN
  readonly #parts: TransactionParts
  readonly #ledger: Ledger
  readonly #finish: (id: string, row: TransactionRow) => void
  /** A single broker writes no notices. */
  readonly #notices: NoticeReader | undefined
  readonly #loop: Loop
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
    this.#notices = parts.leadership.isAlone ? undefined : new NoticeReader(parts)
    this.#loop = new Loop({
      intervalMs: SWEEP_MS,
      work: () => this.#sweep(),
      onFailure: err => parts.logger.debug({ err }, 'transactions were not looked at; tries again'),
    })
    this.wake()
  }

  /** Sweeps now. Call it when leaders have changed. */
  wake(): void {
    this.#loop.wake()
  }

  /** Resolves when a sweep that has begun after the call has ended, and idle ids are deleted. */
  async catchUp(): Promise<void> {
    await this.#loop.run()
    await this.#expire()
  }

  /** A sweep under way is not waited for: it may be asking a shard that has no leader. */
  close(): void {
    this.#notices?.close()
    void this.#loop.close()
  }

  async #sweep(): Promise<void> {
    const outcomes = await Promise.allSettled([this.#notices?.look(), this.#meetDeadlines()])
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    if (clock.monotonicMs() - this.#expiredAt >= EXPIRY_INTERVAL_MS) await this.#expire()
  }

  async #meetDeadlines(): Promise<void> {
    const { store, leadership, now } = this.#parts
    let { count, oldestStart } = NONE_OPEN
    const due: string[] = []
    for (const shard of leadership.shards) {
      for await (const [id, { startedAt, deadline }] of scanRows(store, shard, DUE_KEY, dueRow)) {
        count++
        oldestStart = Math.min(oldestStart, startedAt)
        if (deadline <= now()) due.push(id)
      }
    }
    this.open = { count, oldestStart }
    // One id that fails must not keep the others from their deadlines.
    const failures: unknown[] = []
    await inParallel(due, IDS_AT_ONCE, id =>
      this.#end(id).catch(error => void failures.push(error)),
    )
    if (failures.length > 0) throw failures[0]
  }

  async #end(id: string): Promise<void> {
    const { producerIds, now } = this.#parts
    const found = await this.#ledger.read(id)
    if (found === undefined) return
    const spareId = found.producerEpoch === EPOCH_MAX ? await producerIds.take() : -1
    const row = await this.#ledger.change(id, row =>
      row && isSame(row, found) ? timeOut(row, { now: now(), spareId }) : row,
    )
    if (row !== undefined && isPrepared(row)) this.#finish(id, row)
  }

  async #expire(): Promise<void> {
    const { store, leadership, now } = this.#parts
    const since = now() - IDLE_ID_MS
    const isIdle = (row: TransactionRow): boolean => !isUnfinished(row) && row.changedAt <= since
    this.#expiredAt = clock.monotonicMs()
    for (const shard of leadership.shards) {
      const ids: string[] = []
      for await (const [id, row] of scanRows(store, shard, ID_KEY, transactionRow)) {
        if (isIdle(row)) ids.push(id)
      }
      await inParallel(ids, IDS_AT_ONCE, id =>
        this.#ledger.change(id, row => (row && isIdle(row) ? undefined : row)),
      )
    }
  }
}
