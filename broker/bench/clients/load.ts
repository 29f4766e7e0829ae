/** The interface of load generators: the load that they make, and the figures that they return. */
import type { Login } from '../../test/support/login.ts'
import type { CodecName } from './events.ts'

/** A generator that takes longer is ended. */
export const LOAD_MS_MAX = 300_000

/** Messages of 1 KiB in batches of almost a million bytes, small ones, and one in each request. */
export const LARGE = { messageBytes: 1024, batchMessages: 960, inFlight: 64 }
export const SMALL = { messageBytes: 100, batchMessages: 9000, inFlight: 64 }
export const SINGLE = { messageBytes: 100, batchMessages: 1, inFlight: 64 }
/** Such messages at a fixed rate, whatever the answers take. */
export const PACED = { ...SINGLE, inFlight: 10_000, perSecond: 1000 }
/** Events in JSON, in batches of half a MB before compression. */
export const EVENTS = { messageBytes: 310, batchMessages: 1600, inFlight: 64 }
/** Options of a broker that reads all from its bucket. The read cache is that of the defaults. */
export const NO_TAIL_CACHE = { cacheBytesMax: 0, readCacheBytesMax: 128 * 1024 ** 2 }
/** Each batch gets an object of its own, as with a producer that writes seldom. */
export const LONE_BATCHES = { objectBytesMax: 1 }

export interface Topic {
  /** Host and port of a broker. Consumers of the bench's own generator ask no other. */
  readonly address: string
  /** Absent: the address has neither TLS nor SASL. */
  readonly login?: Login
  readonly topic: string
  /** All are used. */
  readonly partitions: number
}

export interface ProduceLoad extends Topic {
  readonly messages: number
  readonly messageBytes: number
  /** Messages of a batch, at most. A request has one batch. */
  readonly batchMessages: number
  /** Requests that are not answered yet, at most. */
  readonly inFlight: number
  /** Only for the bench's own generator. Each partition has one of them. Default 1. */
  readonly connections?: number
  readonly isIdempotent?: boolean
  /** Only for the bench's own generator: it sends events, which it compresses before the load. */
  readonly codec?: CodecName
  /** Messages that are sent in a second. Default: as many as the broker takes. */
  readonly perSecond?: number
}

/** Reads a topic from its beginning, and checks the checksums of all batches. */
export interface ConsumeLoad extends Topic {
  readonly messages: number
  /** Only for the bench's own generator: a fetch's longest wait. Default 500. */
  readonly maxWaitMs?: number
}

export interface LoadResult {
  /** That were acknowledged, or received. */
  readonly messages: number
  readonly elapsedMs: number
  /** The latency of each request; empty if requests queue, as fast as the broker takes them. */
  readonly latenciesMs: readonly number[]
}

/** A call rejects when the broker answers an error, or the wrong records. */
export interface LoadGenerator {
  readonly name: string
  readonly version: string
  produce(load: ProduceLoad): Promise<LoadResult>
  consume(load: ConsumeLoad): Promise<LoadResult>
}
