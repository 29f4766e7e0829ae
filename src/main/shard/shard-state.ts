/** What the writes, reads and watches of a shard use of it. local-shard.ts explains each part. */
import type { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import type { OpenTables } from '../../shared/view/open-tables.ts'
import type { CallLimits } from '../threads/call-limits.ts'
import type { WorkerLink } from '../threads/worker-link.ts'
import type { Acknowledgements } from './acknowledgements.ts'
import type { ShardBatches } from './batches.ts'
import type { ShardMemtables } from './memtables.ts'
import type { ShardSharing } from './shard-sharing.ts'
import type { SnapshotRegistry } from './snapshot-registry.ts'
import type { Tenure } from './tenure.ts'

/** The shard's part in its Raft group: its Replica. */
export interface ShardOwner {
  /** The log of all shards (replication/raft-node.ts). */
  readonly node: {
    readonly isFull: boolean
    isQuorumFull(shard: number): boolean
    propose(shard: number, kind: number, payload: Uint8Array): number
    runTurn(): void
  }
  /**
   * Resolves when this node certainly still leads, and rejects when that does not become known.
   * Its value is the newest entry that was committed before the call. Undefined: no other node can
   * lead.
   */
  confirmLeading(): Promise<number> | undefined
  /** Whether the shard's group has other voters. */
  readonly hasPeers: boolean
  /** The worker has rows that will never be committed. */
  onLostRows(): void
  /** Committed row batches that reads on this node do not see yet, oldest first. */
  unseenBatches(): readonly Uint8Array[]
}

export interface ShardState {
  /** Undefined until the store is shared. */
  readonly sharing: ShardSharing | undefined
  readonly number: number
  readonly uuid: string
  readonly link: WorkerLink
  readonly owner: ShardOwner
  readonly tenure: Tenure | undefined
  readonly memtables: ShardMemtables
  readonly openTables: OpenTables
  readonly batches: ShardBatches
  readonly acknowledgements: Acknowledgements
  readonly visibleSequence: number
  readonly generation: number
  readonly snapshots: SnapshotRegistry
  readonly rebuilding: Promise<void> | undefined
  readonly failure: MetastoreError | undefined
  expectAlive(): void
  expectSnapshot(sequence: number | undefined): void
  unavailable(why: string): MetastoreError
  makeVisible(sequence: number): void
  request<T>(
    kind: number,
    put: (out: ByteWriter) => void,
    get: (of: ByteReader) => T,
    limits?: CallLimits,
  ): Promise<T>
}
