/** How a shard of a shared store deals with attached threads (sharing/shared-shard.ts). */
export interface ShardSharing {
  /** Memtables or tables have changed, or a rebuild has ended. */
  viewChanged(): void
  /** The visible sequence may have changed. */
  publish(): void
  /** The tenure, the lease or the commit index may have changed. */
  publishLease(): void
  fileEvicted(): void
  /** Nobody will tell whether the proposed writes are committed. */
  abandon(): void
  /** A rebuild begins. */
  endGeneration(): void
  /** Resolves with whether no attached thread reads a memtable that was just dropped. */
  isUnread(memtable: SharedArrayBuffer): Promise<boolean>
  /** The sequences of the attached threads' snapshots. */
  snapshots(): number[]
  /** Call it when Commit.takesAtOnce may have changed. */
  updateGate(): void
  /** The tenure that has opened the gate with this number, unless a later one has opened it. */
  tenureOf(gate: number): object | undefined
  /** False while the worker may have rows that came through a gate which is closed now. */
  readonly isQuiet: boolean
}
