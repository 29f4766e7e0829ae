/**
 * Wakes producers of librdkafka that hang in send_offsets_to_transaction().
 *
 * From 2.10 on, librdkafka drops a broker that has left Metadata, and all brokers when none is up.
 * But it keeps the dropped one as the group's coordinator. After its next AddOffsetsToTxn it waits
 * for that broker, beyond any timeout, and also when the broker is back (its issues 5511 and 5456).
 * It looks for the coordinator again only when one of its connections opens or closes.
 *
 * So the broker closes the connection of an AddOffsetsToTxn that no offsets follow. Listing absent
 * brokers in Metadata would help only while another is up, and fails other clients' ListGroups.
 */
import { clock, type Timer } from 'waymark/internal'
import type { Ledger } from './ledger.ts'
import type { TransactionRow } from './rows.ts'

/** Above a second, because librdkafka looks for a coordinator at most once in a second. */
export const STALL_MS = 2000

export class StalledProducers {
  readonly #ledger: Pick<Ledger, 'read'>
  readonly #stallMs: number
  /** By transactional id. */
  readonly #timers = new Map<string, Timer>()

  constructor(ledger: Pick<Ledger, 'read'>, stallMs: number = STALL_MS) {
    this.#stallMs = stallMs
    this.#ledger = ledger
  }

  /**
   * Calls `wake` unless the transaction soon has new offsets of the group.
   * @param row as AddOffsetsToTxn has left it
   */
  watch(id: string, groupId: string, row: TransactionRow, wake: () => void): void {
    const before = newestTime(row, groupId)
    const look = async (): Promise<void> => {
      // Another broker may have taken the offsets. If that is unknown, a reconnect costs little.
      const now = await this.#ledger.read(id).catch(() => undefined)
      if (this.#timers.get(id) !== timer) return
      this.#timers.delete(id)
      if (now === undefined || newestTime(now, groupId) <= before) wake()
    }
    const timer = clock.setTimeout(() => void look(), this.#stallMs).unref()
    this.forget(id)
    this.#timers.set(id, timer)
  }

  /** The producer has gone on. */
  forget(id: string): void {
    clock.clear(this.#timers.get(id))
    this.#timers.delete(id)
  }

  close(): void {
    for (const id of this.#timers.keys()) this.forget(id)
  }
}

/** Each TxnOffsetCommit raises this time (holds.ts). */
function newestTime({ groups }: TransactionRow, groupId: string): number {
  const offsets = groups.find(group => group.groupId === groupId)?.offsets ?? []
  return offsets.reduce((newest, { time }) => Math.max(newest, time), -1)
}
