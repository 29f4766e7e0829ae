/** The kinds of entries in a shard's Raft log. */
import { newerFormat } from '../../codec/errors.ts'
import { REFUSED_KIND } from '../raft/entry.ts'

/** Kinds of entries. They are on disk and never change (docs/inside/formats.md, "Entries"). */
export const ENTRY_KIND = {
  /** A row batch. */
  rows: 1,
  /**
   * The shard's memtable ends here, on every node. The payload, u64 the last sequence before it, is
   * for people who read a log: the entry's place says the same, and no code reads the payload.
   */
  freeze: 2,
  /** A manifest, which is installed when the entry is committed. */
  manifest: 3,
} as const

const ENTRY_KIND_MAX = Math.max(...Object.values(ENTRY_KIND))

/**
 * An entry must never be skipped: its writes would be missing on this node. Raft's own kinds are 0,
 * and those from REFUSED_KIND on.
 * @throws NEWER_FORMAT
 */
export function expectKnownKind(kind: number, group: number, index: number): void {
  if (kind <= ENTRY_KIND_MAX || kind >= REFUSED_KIND) return
  const file = `entry ${index} of shard ${group}`
  throw newerFormat({ format: 'log entry kind', found: kind, supported: ENTRY_KIND_MAX }, { file })
}
