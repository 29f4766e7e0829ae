/**
 * The members that have not reported their present assignments. Two rules hold for them:
 *
 *  1. Each answer repeats the assignment. librdkafka drops an answer that takes longer than the
 *     interval of heartbeats, and does not ask for it again.
 *  2. No partition is taken from them for a while. A report without a partition may mean that the
 *     member is about to take it, and the next member would then read it too.
 *
 * Nothing of this is stored: for a new coordinator, no member has reported yet.
 */
import type { Consumer, Share } from './member-rows.ts'
import { areEqual, forEachPartition, PartitionMap } from './partition-map.ts'

/**
 * The longest wait for a report: a member cannot take a partition whose topic was deleted. Kafka's
 * members have about as long: its default interval of heartbeats is 5 s.
 */
export const REPORT_MS = 5000

interface Entry {
  /** When the member got its assignment, in ms since the epoch. */
  readonly since: number
  /** The report whose step was put off. Clients send a report only once. */
  deferred?: readonly Share[] | undefined
}

export class Unreported {
  readonly #entries = new Map<string, Entry>()

  has(memberId: string): boolean {
    return this.#entries.has(memberId)
  }

  add(memberId: string, since: number): void {
    this.#entries.set(memberId, { since })
  }

  delete(memberId: string): void {
    this.#entries.delete(memberId)
  }

  /** @param owned the partitions that the member says it has; null: it does not say */
  noteReport({ memberId, assigned }: Consumer, owned: readonly Share[] | null): void {
    if (owned === null) return
    if (areEqual(owned, assigned)) this.delete(memberId)
    // A member without an entry has given up a partition unasked: there is nothing to wait for.
    else this.add(memberId, this.#entries.get(memberId)?.since ?? Number.NEGATIVE_INFINITY)
  }

  /** Puts the member's next step off if that would take a partition from it too early. */
  defer(member: Consumer, owned: readonly Share[] | null, now: number): boolean {
    const { memberId, assigned, revoking, target } = member
    const entry = this.#entries.get(memberId)
    if (entry === undefined || Math.abs(now - entry.since) >= REPORT_MS) return false
    // The wait was over when a revocation began, and a revocation gives no new partition.
    if (revoking.length > 0 || new PartitionMap(target).hasAll(assigned)) return false
    if (owned !== null) entry.deferred = common(assigned, owned)
    return true
  }

  /** @returns null if no report of the member was put off */
  deferredReport(memberId: string): readonly Share[] | null {
    return this.#entries.get(memberId)?.deferred ?? null
  }
}

/** A report may have any size, so only its part within the assignment is kept. */
function common(assigned: readonly Share[], owned: readonly Share[]): Share[] {
  const [reported, both] = [new PartitionMap(owned), new PartitionMap()]
  forEachPartition(assigned, (topicId, partition) => {
    if (reported.has(topicId, partition)) both.set(topicId, partition)
  })
  return both.holdings()
}
