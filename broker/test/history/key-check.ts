/**
 * Checks the last read of a compacted partition. Records may be missing from it, but a reader must
 * end up with the same value for each key as if it had got them all.
 */
import { entryOf } from './collections.ts'
import type { Send } from './events.ts'
import type { Report } from './findings.ts'

/** A send whose offset is known. */
export type Placed = Send & { readonly offset: number }

interface Key {
  last: Placed | undefined
  /** The last record that the partition still has. */
  kept: Placed | undefined
}

/**
 * @param written the records that were acknowledged or read
 * @param unseen the sends that may have been written, though nobody has learnt their offsets
 */
export function checkKeys(
  written: Iterable<Placed>,
  unseen: readonly Send[],
  isKept: (record: Placed) => boolean,
  report: Report,
): void {
  const keys = new Map<string, Key>()
  for (const record of written) {
    if (record.key === undefined) continue
    const key = entryOf(keys, record.key, (): Key => ({ last: undefined, kept: undefined }))
    if (record.offset > (key.last?.offset ?? -1)) key.last = record
    if (record.offset > (key.kept?.offset ?? -1) && isKept(record)) key.kept = record
  }
  const mayBeDeleted = new Set(unseen.filter(send => send.isTombstone).map(({ key }) => key))
  for (const [name, { last, kept }] of keys) {
    if (last === undefined || last.offset === kept?.offset) continue
    if (last.isTombstone) {
      if (kept === undefined || kept.isTombstone) continue
      const back = `"${kept.value}" at ${kept.offset}`
      report('resurrected', `${name} was deleted at ${last.offset}, and has ${back} in the end`)
    } else if (kept !== undefined || !mayBeDeleted.has(name)) {
      report('lostLastValue', `"${last.value}" at ${last.offset} is not there in the end`)
    }
  }
}
