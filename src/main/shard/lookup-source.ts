/** A shard on the calling thread, as batches and waiting lookups use it. ReadsHere is one. */
import type { ExtentLocation, ReadOptions } from '../../api.ts'
import type { ExtentsPlace } from '../../shared/memtable/extents-place.ts'
import type { ArgumentsOf, ReadName, ResultOf } from '../../shared/reads/index.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import type { CachedBlocks } from './cached-blocks.ts'
import type { Miss } from './miss.ts'
import type { LoadedBlock } from './pending-loads.ts'
import type { LiveSnapshot } from './snapshot-registry.ts'
import type { CachedShard } from './table-lookups.ts'
import type { WritesUnderWay } from './writes-under-way.ts'

/** The reads of a single row. */
export type LookupName = 'findByOffset' | 'getRecord'

/** What the caller of a read has asked for, besides its arguments. */
export interface ReadTerms {
  /** Of a live snapshot; undefined: the newest state. */
  readonly sequence: number | undefined
  readonly consistency: ReadOptions['consistency']
  readonly limits: CallLimits | undefined
}

export type AwaitedRead = <N extends ReadName>(
  name: N,
  args: ArgumentsOf<N>,
  sequence?: number,
  consistency?: ReadOptions['consistency'],
  limits?: CallLimits,
) => Promise<ResultOf<N>>

/** A shard whose memory a batch of lookups keeps (batch-lookups.ts). */
export interface EnteredShard extends CachedShard {
  /** Undefined when no write of this thread has to be regarded. */
  readonly writes: WritesUnderWay | undefined
}

/** @param isBehindWrites whether the writes in flight were called before the lookup */
type OffsetSearch = (
  place: ExtentsPlace,
  offset: number,
  sequence: number,
  isBehindWrites: boolean,
) => ExtentLocation | Miss

export interface LookupSource {
  readonly blocks: CachedBlocks
  /** Without a sequence, the worker reads behind the writes that were called before. */
  readonly askWorker: AwaitedRead
  /** Keeps a live snapshot, or else the newest state. Undefined if that cannot be done at once. */
  keep(sequence: number | undefined): LiveSnapshot | undefined
  isLost(sequence: number): boolean
  /** Whether the answer at `sequence`, the newest, is also that after the writes in flight. */
  isSettled(name: LookupName, query: ArgumentsOf<LookupName>, sequence: number): boolean
  /** The shard's state, until leave(). Undefined: this thread cannot answer now. */
  enter(sequence: number | undefined): EnteredShard | undefined
  leave(): void
  /** Counts reads that this thread has answered, `inFiles` of them from files. */
  count(reads: number, inFiles: number): void
  readonly lookUp: OffsetSearch
  /** The rest of lookUp() when no source alone can tell: after replacements, and for errors. */
  readonly merge: OffsetSearch
  /** A further try of a lookup at its snapshot. */
  searchAgain<N extends LookupName>(
    name: N,
    query: ArgumentsOf<N>,
    sequence: number,
    loaded: readonly LoadedBlock[],
  ): ResultOf<N> | Miss
}
