/**
 * The messages between the main thread and the cleaner's thread. The memory of a task's extents is
 * transferred to the thread, and comes back with the answer. Maps of keys stay in the thread: each
 * arrival of so large a buffer would start a full garbage collection on the main thread.
 */
import type { OffsetRange } from 'waymark'
import type { Abort } from '../../log/producers/aborted-range.ts'
import type { MapSize } from './key-map.ts'

export interface LoadedExtent extends OffsetRange {
  /** The time of records that have none: that of the extent. */
  readonly maxTimestamp: number
  /** As the bucket has returned them, not checked. */
  readonly bytes: Uint8Array
}

export interface Work {
  /** Neighbours, in the order of their offsets. */
  readonly extents: readonly LoadedExtent[]
  /** Records from this offset on are neither mapped nor removed. */
  readonly bound: number
  /** The most bytes of a batch's records, decompressed. */
  readonly batchBytesMax: number
  /** The aborted transactions that have batches below `bound` in these extents. */
  readonly aborts: readonly Abort[]
}

/** Notes the offsets of the keys of all records from `from` on. */
export interface MapTask extends Work {
  readonly kind: 'map'
  readonly from: number
}

/** Removes the records that are not needed any more. */
export interface CleanTask extends Work {
  readonly kind: 'clean'
  /** The log's last offset. Its record stays, so that consumers reach the end. */
  readonly lastOffset: number
  /** The tombstones in these ranges are removed. */
  readonly removable: readonly OffsetRange[]
  /** The metastore knows the tombstones below this offset already. */
  readonly dirtyFrom: number
}

/** A batch that compaction cannot get past. */
export interface Obstacle {
  /** The first offset after the batch before it. */
  readonly offset: number
  readonly reason: string
}

export interface Mapped {
  /** The task's bound, or less: the map is full, or there is an obstacle. */
  readonly bound: number
  readonly obstacle?: Obstacle
}

export interface CleanedExtent {
  /** Its batches, one piece after the other. */
  readonly pieces: Uint8Array[]
  /** The greatest time of the records that are left; 0 without any. */
  readonly maxTimestamp: number
  readonly isChanged: boolean
  /** The records that it has lost, without the markers of transactions. */
  readonly removedCount: number
}

export interface Cleaned {
  /** One for each extent of the task, until they have grown much; none after an obstacle. */
  readonly extents: CleanedExtent[]
  /** From the first to the last tombstone that has stayed, of those from `dirtyFrom` on. */
  readonly tombstones?: OffsetRange | undefined
  readonly obstacle?: Obstacle
}

export type Task = MapTask | CleanTask
export type ResultOf<T extends Task> = T extends MapTask ? Mapped : Cleaned

/** A message to the thread. */
export type Order = { readonly mapId: number } & (
  | Task
  | ({ kind: 'open' } & MapSize)
  | { kind: 'forget' }
)

export interface Answer<T extends Task = Task> {
  readonly result: ResultOf<T>
  /** The memory of the task's extents. Cleaned pieces are views on it. */
  readonly memory: ArrayBuffer[]
}

/** The buffers that hold the bytes of a task's extents, each once. */
export function memoryOf({ extents }: Task): ArrayBuffer[] {
  const filled = extents.filter(({ bytes }) => bytes.length > 0)
  return [...new Set(filled.map(({ bytes }) => bytes.buffer as ArrayBuffer))]
}
