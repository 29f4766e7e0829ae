/** The breaches that the checker reports. */
import { entryOf } from './collections.ts'

/** One defect has many effects. */
const FINDINGS_OF_A_KIND_MAX = 20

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

export type TransactionFindingKind =
  /** A read_committed consumer gets a record whose transaction is never committed. */
  | 'abortedRead'
  /** Such a consumer gets a record before its producer has asked for the commit. */
  | 'earlyRead'
  /** Transactions have read each other's records. */
  | 'readCycle'
  /** No record of a committed transaction is there in the end. */
  | 'lostTransaction'
  /** A committed transaction lacks some of its records or offsets. */
  | 'tornTransaction'
  /** After all deadlines a last stable offset stays behind, or a group's offset is not stable. */
  | 'stuck'
  /** A request of a fenced producer is accepted. */
  | 'zombie'
  /** Two committed transactions of a loop have the same input. */
  | 'outputTwice'
  /** A loop's offset is past an input that no committed transaction has. */
  | 'outputMissing'

export interface Finding {
  readonly kind: FindingKind | TransactionFindingKind
  readonly message: string
}

export type Report = (kind: Finding['kind'], message: string) => void

/** Keeps the first findings of each kind. */
export class Findings {
  readonly #byKind = new Map<Finding['kind'], Finding[]>()

  get all(): Finding[] {
    return [...this.#byKind.values()].flat()
  }

  /** @param place begins each message */
  reportOf(place: string): Report {
    return (kind, message) => {
      const found = entryOf(this.#byKind, kind, () => [])
      if (found.length < FINDINGS_OF_A_KIND_MAX)
        found.push({ kind, message: `${place}: ${message}` })
    }
  }
}
