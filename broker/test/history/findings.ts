/** What the checker reports. */

export type FindingKind =
  /** A record that was acknowledged or read is not at its offset in the end. */
  | 'lost'
  /** A compacted topic lacks the last value of a key. */
  | 'lostLastValue'
  /** A compacted topic has a value of a key, and lacks the tombstone after it. */
  | 'resurrected'
  /** A record has two offsets, though its producer is idempotent or has sent it once. */
  | 'duplicate'
  /** An offset has two records, or a record lies in a gap. */
  | 'conflict'
  /** A record is read whose producer had a definite error. */
  | 'failedButRead'
  /** A record is read that nobody has sent to that partition. */
  | 'foreign'
  /** A record lies before one that must precede it. */
  | 'disorder'
  /** The last read does not get to the end of a partition. */
  | 'unreadable'
  /** A consumer or a group has left out offsets. */
  | 'skip'
  /** A consumer gets offsets again. */
  | 'backwards'
  /** A broker tells an end that lacks acknowledged records. */
  | 'staleEnd'
  /** A group's offset is one that an acknowledged commit has replaced. */
  | 'staleOffset'
  /** A group's offset is one that nobody has committed, or whose commit was refused. */
  | 'foreignOffset'

export interface Finding {
  readonly kind: FindingKind
  readonly message: string
}

export type Report = (kind: FindingKind, message: string) => void
