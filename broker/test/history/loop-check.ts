/** Checks that a consume-transform-produce loop has given each output of one partition once. */
import type { ReadRecord } from './events.ts'
import type { Report } from './findings.ts'
import type { CommitAsked, LastOffset } from './transaction-events.ts'

/**
 * Each input before the group's offset belongs to one committed transaction. That the outputs and
 * offsets of such a transaction are there is checked with its wholeness.
 * @param inputs the last read of the partition
 */
export function checkLoop(
  { group, offset: lastOffset }: LastOffset,
  inputs: readonly ReadRecord[],
  committed: readonly CommitAsked[],
  report: Report,
): void {
  if (lastOffset === undefined) report('stuck', 'the offset does not become stable')
  const takers = new Map(inputs.map(([, value]): [string, string[]] => [value, []]))
  for (const { transaction, reads, consumed } of committed) {
    if (consumed?.group !== group) continue
    for (const value of reads) takers.get(value)?.push(transaction)
  }
  for (const [offset, value] of inputs) {
    const names = takers.get(value) ?? []
    if (names.length > 1) report('outputTwice', `"${value}" has outputs of ${names.join(' and ')}`)
    else if (names.length === 0 && offset < (lastOffset ?? 0)) {
      report('outputMissing', `"${value}" at ${offset} has none, and the offset is ${lastOffset}`)
    }
  }
}
