/** Divides `memoryBytesMax` among the parts of a broker: docs/broker/options.md. */
import { type StoreShares, storeSharesOf } from 'waymark/internal'

const KIB = 1024
const MIB = 1024 * KIB

/** The most bytes that each part keeps in memory. */
export interface MemoryShares extends StoreShares {
  /** The newest records, for consumers. */
  readonly tailCacheBytes: number
  /** Older records, read from the bucket. */
  readonly readCacheBytes: number
  /** Produce requests until they are answered. */
  readonly produceBytes: number
  /** Other requests until they are answered. */
  readonly requestBytes: number
  /** Answers until clients have read them. */
  readonly answerBytes: number
  /** Answers that describe topics, groups or configs, until clients have read them. */
  readonly descriptionBytes: number
  /** The jobs of upkeep that run. */
  readonly upkeepBytes: number
  /** Consumer groups and their members. */
  readonly groupBytes: number
  /** The states of idempotent producers. */
  readonly producerBytes: number
}

/** The options that overrule a share. */
type Overrides = Partial<
  Record<'cacheBytesMax' | 'readCacheBytesMax' | 'pendingBytesMax', number | undefined>
>

export function sharesOf(memoryBytesMax: number, given: Overrides = {}): MemoryShares {
  const sixtyFourths = (count: number): number => Math.floor((memoryBytesMax / 64) * count)
  const tailCacheBytes = given.cacheBytesMax ?? sixtyFourths(16)
  // An extent is read whole and may have 16 MiB, so a small tail cache leaves room for two.
  const besideTail = Math.max(32 * MIB, Math.floor(tailCacheBytes / 2))
  return {
    tailCacheBytes,
    readCacheBytes: given.readCacheBytesMax ?? Math.min(sixtyFourths(8), besideTail),
    produceBytes: given.pendingBytesMax ?? sixtyFourths(8),
    requestBytes: sixtyFourths(3),
    answerBytes: given.pendingBytesMax ?? sixtyFourths(8),
    descriptionBytes: sixtyFourths(1),
    upkeepBytes: sixtyFourths(8),
    ...storeSharesOf(memoryBytesMax),
    groupBytes: sixtyFourths(2),
    producerBytes: sixtyFourths(1),
  }
}

/** The default of `requestBytesMax`: Kafka's, if the share of Produce requests has room for it. */
export function defaultRequestBytes(memoryBytesMax: number): number {
  return Math.min(100 * MIB, sharesOf(memoryBytesMax).produceBytes)
}

/** The default of `connectionsMax`. A connection takes memory that no share counts. */
export function defaultConnections(memoryBytesMax: number): number {
  return Math.min(10_000, Math.floor(memoryBytesMax / (64 * KIB)))
}

/**
 * Requests that are still arriving can hold most of the share `produce`. An object must fill from
 * the rest, or each upload waits for its interval while producers wait for room.
 */
export function defaultObjectBytes({ produceBytes }: { readonly produceBytes: number }): number {
  return Math.min(8 * MIB, Math.max(MIB, Math.floor(produceBytes / 4)))
}
