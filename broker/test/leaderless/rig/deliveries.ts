/** What one producer has sent and was told, to compare with the log. Its values are unique. */
import type { LogRecord } from './records.ts'

export class Deliveries {
  readonly sent: string[] = []
  /** The offset is negative if the producer was told none. */
  readonly acknowledged: Map<string, number> = new Map()
  readonly failed: Map<string, string> = new Map()
  /** The error that has stopped the producer. */
  fatal: string | undefined

  get unsettled(): number {
    if (this.fatal !== undefined) return 0
    return this.sent.length - this.acknowledged.size - this.failed.size
  }

  /** @param excused values that may have failed or be deleted. They still must not be repeated */
  faultsIn(log: readonly LogRecord[], excused: readonly string[] = []): string[] {
    const faults = this.fatal === undefined ? [] : [`the producer has stopped: ${this.fatal}`]
    const ranks = new Map(this.sent.map((value, rank) => [value, rank]))
    const offsets = new Map<string, number>()
    const lastRanks: number[] = []
    for (const { partition, offset, value } of log) {
      const rank = ranks.get(value)
      if (rank === undefined) continue
      if (offsets.has(value)) faults.push(`${value} is at ${offsets.get(value)} and at ${offset}`)
      else if (rank < lastRanks[partition]) faults.push(`${value} is out of order`)
      offsets.set(value, offset)
      lastRanks[partition] = rank
    }
    for (const value of this.sent.filter(value => !excused.includes(value))) {
      const [told, offset] = [this.acknowledged.get(value), offsets.get(value)]
      if (told === undefined) faults.push(`${value} got ${this.failed.get(value) ?? 'no response'}`)
      else if (offset === undefined) faults.push(`${value} is acknowledged and lost`)
      else if (told >= 0 && told !== offset) faults.push(`${value} is at ${offset}, not at ${told}`)
    }
    return faults
  }
}
