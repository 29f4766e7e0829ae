/**
 * Checks a history (events.ts) for the breaches in findings.ts. It keeps each send and commit, and
 * one value for each offset, however many consumers have read it.
 */
import { entryOf } from './collections.ts'
import type { HistoryEvent } from './events.ts'
import { type Finding, Findings } from './findings.ts'
import { GroupCheck } from './group-check.ts'
import { PartitionCheck } from './partition-check.ts'

export interface TopicRules {
  /** Records with a key may be removed, as long as each key keeps its last value. */
  readonly isCompacted?: boolean
  /** Some offsets have no record that a consumer gets, even without compaction. */
  readonly hasHoles?: boolean
  /** The last read is of a restored broker, which may lack the last compactions. */
  readonly isRestored?: boolean
}

export class Checker {
  readonly #rules: Required<TopicRules>
  readonly #partitions = new Map<number, PartitionCheck>()
  readonly #groups = new Map<string, GroupCheck>()
  readonly #findings = new Findings()

  constructor({
    isCompacted = false,
    hasHoles = isCompacted,
    isRestored = false,
  }: TopicRules = {}) {
    this.#rules = { isCompacted, hasHoles, isRestored }
  }

  add(event: HistoryEvent): void {
    const { partition } = event
    const records = entryOf(
      this.#partitions,
      partition,
      () => new PartitionCheck(this.#findings.reportOf(`partition ${partition}`), this.#rules),
    )
    if (event.type === 'send') records.addSend(event)
    else if (event.type === 'end') records.addEnd(event)
    else if (event.type === 'log') records.addLog(event)
    else if (event.type === 'gap') records.addGap(event)
    else {
      if (event.type === 'poll') records.addRead(event.client, event.records)
      const place = `group ${event.group}, partition ${partition}`
      const newGroup = (): GroupCheck =>
        new GroupCheck(this.#findings.reportOf(place), (from, end) => records.isHole(from, end))
      entryOf(this.#groups, place, newGroup).add(event)
    }
  }

  /** Call it once, when every client has told all its operations. */
  finish(): Finding[] {
    for (const part of [...this.#partitions.values(), ...this.#groups.values()]) part.finish()
    return this.#findings.all
  }
}

export function check(events: Iterable<HistoryEvent>, rules?: TopicRules): Finding[] {
  const checker = new Checker(rules)
  for (const event of events) checker.add(event)
  return checker.finish()
}
