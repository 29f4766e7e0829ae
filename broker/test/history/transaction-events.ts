/**
 * The history of transactions over several topics. A producer tells of a transaction before it asks
 * for the commit, so a killed one leaves nothing untold: all its other records must stay unseen.
 */
import type { Log, Poll, Send, Span } from './events.ts'

export interface Place {
  readonly topic: string
  readonly partition: number
}

export interface PlaceOffset extends Place {
  readonly offset: number
}

/** A record of a transaction, which its partition has acknowledged. */
export type Written = PlaceOffset & Pick<Send, 'value' | 'key' | 'isTombstone'>

interface About extends Span {
  readonly client: string
  /** No other transaction of the history has this name. */
  readonly transaction: string
}

/** It lasts from the start of the transaction until just before the first EndTxn. */
export interface CommitAsked extends About {
  readonly type: 'commitAsked'
  /** In the order in which they were sent. */
  readonly writes: readonly Written[]
  /** The values that the transaction has read. With `consumed`, these are its inputs. */
  readonly reads: readonly string[]
  readonly consumed?: { readonly group: string; readonly offsets: readonly PlaceOffset[] }
}

/** aborted: by its producer, or its commit was certainly refused. Any other fate is not told. */
export interface Ended extends About {
  readonly type: 'ended'
  readonly outcome: 'committed' | 'aborted'
}

export interface Identity {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}

/** A wire producer has begun a transaction. */
export interface Begun extends About {
  readonly type: 'begun'
  readonly identity: Identity
}

/** A producer has made a request after its successor had begun, or after a restore. */
export interface Haunted extends Span {
  readonly type: 'haunted'
  readonly client: string
  readonly request: string
  readonly isAccepted: boolean
}

/** The last stable offset after all deadlines, and an end that the partition had before. */
export interface LastStable extends PlaceOffset, Span {
  readonly type: 'lastStable'
  readonly highWatermark: number
}

/** A group's offset after all deadlines. */
export interface LastOffset extends Place, Span {
  readonly type: 'lastOffset'
  readonly group: string
  /** -1: none. undefined: it does not become stable. */
  readonly offset: number | undefined
}

/** Polls and last reads are read_committed. */
export type TransactionEvent =
  | Begun
  | CommitAsked
  | Ended
  | Haunted
  | (Poll & Place)
  | (Log & Place)
  | LastStable
  | LastOffset
export type OnTransactionEvent = (event: TransactionEvent) => void

export function nameOf({ topic, partition }: Place): string {
  return `${topic}, partition ${partition}`
}

/** The history as it was at that time. A transaction that is refused later was never committed. */
export function transactionsUntil(
  events: readonly TransactionEvent[],
  time: number,
): TransactionEvent[] {
  return events.filter(
    event => event.end <= time || (event.type === 'ended' && event.outcome === 'aborted'),
  )
}
