/** The arguments and results of the calls for tests: docs/broker/testing.md. */

import type { Header } from '../options/topic-options.ts'
import type { ApiName } from '../protocol/apis.ts'
import type { KafkaErrorName } from '../protocol/error-names.ts'

export interface RecordPlace {
  partition: number
  offset: number
}

export interface StoredRecord<T extends Buffer | string = Buffer> extends RecordPlace {
  /** Milliseconds since 1970; -1: the record has none. */
  timestamp: number
  key: T | null
  value: T | null
  /** A name that the record has several times has an array. */
  headers: Record<string, Header<T | null>>
}

export interface WaitOptions {
  /** The timeout of the wait, in milliseconds of real time. Default 5000. */
  timeoutMs?: number
}

export interface RecordsOptions extends WaitOptions {
  /** Default: all partitions. */
  partition?: number
  /** The least offset, in each partition. Default: its start. */
  from?: number
  /**
   * Waits until there are at least this many records, and for the topic if it does not exist yet.
   */
  count?: number
  /** Reads like a consumer with `read_uncommitted`. Without transactions that changes nothing. */
  uncommitted?: boolean
}

/** A request must match all the fields that are given. */
export interface FaultTarget {
  /** Default: all APIs. */
  api?: ApiName
  /** A topic that the request names. The fault acts on the whole request. */
  topic?: string
  /** A consumer group that the request names. */
  group?: string
  clientId?: string
  /** How many requests the fault acts on; Infinity: all until its end. Default 1. */
  times?: number
  /** The time limit of `reached` and `done`. Default: 5000 plus the delays of `delayMs`. */
  timeoutMs?: number
}

/** The effect of a fault on a request. A fault has exactly one of these. */
export type FaultAction =
  | {
      /**
       * Responds with this Kafka error, given by name or code, and does not process the request.
       */
      error: KafkaErrorName | number
      /** Processes the request before it responds with the error. */
      after?: boolean
    }
  | {
      /** Closes the connection: before the request is processed, or after it. */
      drop: 'request' | 'answer'
    }
  | {
      /** Delays the request, and those behind it on its connection, by this many milliseconds. */
      delayMs: number
    }
  | {
      /**
       * Delays the request, and those behind it on its connection, until this promise has settled.
       */
      until: PromiseLike<unknown>
    }

/** Selects requests, and says what happens to them. */
export type FaultOptions = FaultTarget & FaultAction

/** Reading `reached` or `done` begins a wait, which rejects after the fault's `timeoutMs`. */
export interface Fault extends Disposable {
  /** The number of requests that the fault has matched so far. */
  readonly count: number
  /** Resolves when the fault has matched its first request, which it may still be delaying. */
  readonly reached: Promise<void>
  /**
   * Resolves when the fault has matched `times` requests, and is done with them. Rejects if it was
   * ended before. With `times: Infinity` it resolves after end().
   */
  readonly done: Promise<void>
  /** Ends the fault. It matches no further request, and those that it is delaying are processed. */
  end(): void
}
