/** Parameters and results of the I/O tasks of garbage collection (docs/inside/storage.md). */
import type { ManifestName } from '../../codec/bucket/manifest.ts'

/** The state of a shard, from its leader. */
export interface GarbageCollection {
  clusterId: string
  shard: string
  /** The shard's committed manifest, which its pointer names; null while it has none. */
  committed: ManifestName | null
  /** When the leader moved the pointer there. */
  announcedAt: number
  /** The leader's term. Objects of a greater epoch belong to a later leader. */
  epoch: number
  /** Tables of this epoch from this id on may belong to a running job. */
  firstIdUnderWay: number
  /** Manifests of this epoch from this version on may be about to be committed. */
  firstVersionUnderWay: number
  /** Milliseconds: younger objects stay, and those that were needed a shorter time ago. */
  delayMs: number
  now: number
  isDryRun: boolean
  /** One of the cluster's shards also deletes what belongs to the whole cluster. */
  isFirst: boolean
}

export interface CollectedGarbage {
  tables: number
  manifests: number
  tails: number
  uploads: number
  /** Why the bucket refuses to list or abort unfinished uploads, if it does. */
  uploadsRefusal?: string
  leases: number
  checkpoints: number
  sizeBytes: number
  /** Ids of the clusters in the bucket that share a part of the shard's history. */
  relatives: string[]
  /**
   * Objects that were garbage at this sequence may be deleted: that state was flushed long enough
   * ago, and no lease, checkpoint or related cluster reads an older one.
   */
  objectsUpTo: number
  /** When the next object becomes garbage if nothing else happens; null: never. */
  nextDueAt: number | null
}

export interface ObjectSweep {
  /** This cluster: main asks its shards about the objects that the task finds. */
  clusterId: string
  /** The key after which this part begins; null for the first part. */
  after: string | null
  /** Objects put later are skipped: their rows may not be flushed yet. */
  before: number
  cacheDirectory: string
}

export interface SweptObjects {
  /** Object ids, ascending. */
  ids: string[]
  /** The `after` of the next part; null at the end. */
  next: string | null
}
