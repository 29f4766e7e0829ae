/**
 * The members that have not reported their present assignments. They are treated with care:
 *
 *  1. Each answer repeats the assignment. librdkafka drops an answer that takes longer than the
 *     interval of heartbeats, and does not ask for it again.
 *  2. No partition is taken from them for a while. A report without a partition may mean that the
 *     member is about to take it, so the next member would get it too.
 *
 * Nothing of this is stored: for a new coordinator, no member has reported yet.
 */
import type { Consumer, Share } from './member-rows.ts'
import { areEqual, PartitionMap } from './partition-map.ts'

/**
 * Some members never report, such as one whose topic was deleted. Kafka's members have about as
 * long to take their partitions: it is the default interval of their heartbeats.
 */
export const REPORT_MS = 5000

export class Unreported {
  /** By member id: when it got its assignment, in ms since the epoch. */
  readonly #since = new Map<string, number>()

  has(memberId: string): boolean {
    return this.#since.has(memberId)
  }

  add(memberId: string, since: number): void {
    this.#since.set(memberId, since)
  }

  delete(memberId: string): void {
    this.#since.delete(memberId)
  }

  /** @param owned the partitions that the member says it has; null: it does not say */
  noteReport({ memberId, assigned }: Consumer, owned: readonly Share[] | null): void {
    if (owned === null) return
    if (areEqual(owned, assigned)) this.delete(memberId)
    // This member has given up a partition unasked, so there is nothing to wait for.
    else if (!this.has(memberId)) this.add(memberId, Number.NEGATIVE_INFINITY)
  }

  /** Whether the member's next step would take a partition that it may still be about to take. */
  mustWait({ memberId, assigned, target }: Consumer, now: number): boolean {
    const since = this.#since.get(memberId)
    if (since === undefined || Math.abs(now - since) >= REPORT_MS) return false
    return !new PartitionMap(target).hasAll(assigned)
  }
}
