/**
 * Keeps rows out of the log's reserve (log/segment-sizes.ts). Raft appends in order, so rows that
 * found no room would block the manifest and the truncation which free the disk. They must
 * therefore not get into a group's log before the disk has room for them.
 *
 * Invariants
 *  1. A leader holds such rows, and all proposals behind them. When the disk has been full for an
 *     election timeout, they are lost, as at a deposed leader.
 *  2. A follower takes an append only up to such rows. It ignores further appends from that index
 *     until there is room. So the leader sends only empty probes, and a snapshot after a flush.
 *  3. The disk expects the largest entry that waits: it makes room for it, or reports itself full.
 */
import { logRecordBytes } from '../../codec/log/log-format.ts'
import type { DiskLog } from '../log/disk-log.ts'
import { ENTRY_KIND } from '../log/replicated-log.ts'
import type { Proposal } from '../raft/entry.ts'
import type { Message } from '../raft/message.ts'
import type { RaftGroup } from '../raft/raft-group.ts'
import type { GroupLog } from './group-log.ts'

export interface RowsGroup {
  readonly core: Pick<RaftGroup, 'term' | 'lastIndex' | 'commit' | 'role'>
  readonly log: Pick<GroupLog, 'term'>
}

/** Rows that would follow the entry at `index`, in this term. */
interface Wait {
  readonly term: number
  readonly index: number
  readonly sizeBytes: number
  /** Ticks in which the disk was full. */
  fullTicks: number
}

type Disk = Pick<DiskLog, 'hasRoomForRows' | 'expectRows' | 'isFull'>

export class WaitingRows<Group extends RowsGroup> {
  readonly #disk: Disk
  readonly #electionTicks: number
  readonly #held = new Map<Group, Wait>()
  readonly #ignored = new Map<Group, Wait>()
  /** Bytes that were admitted in this turn. The disk may not have been given them yet. */
  #admittedBytes = 0
  #hasChanged = false

  constructor(disk: Disk, electionTicks: number) {
    this.#disk = disk
    this.#electionTicks = electionTicks
  }

  /** The groups whose proposals are held. */
  get holding(): Iterable<Group> {
    return this.#held.keys()
  }

  holds(group: Group): boolean {
    return this.#held.has(group)
  }

  /** Invariant 1. @returns how many of the proposals may be appended now; -1 if all are lost */
  admitProposals(group: Group, proposals: readonly Proposal[]): number {
    const { term, lastIndex, role } = group.core
    const before = this.#end(this.#held, group)
    const isMoved = before !== undefined && (before.term !== term || before.index !== lastIndex)
    if (isMoved || role !== 'leader') return -1
    const count = this.#admit(proposals, 0)
    if (count === proposals.length) return count
    const fullTicks = count === 0 ? (before?.fullTicks ?? 0) : 0
    if (fullTicks >= this.#electionTicks) return -1
    const sizeBytes = logRecordBytes(proposals[count].payload.length)
    this.#begin(this.#held, group, { term, index: lastIndex + count, sizeBytes, fullTicks })
    return count
  }

  /** The group has dropped its proposals. */
  release(group: Group): void {
    this.#end(this.#held, group)
  }

  /** Invariant 2. @returns the part of the append that the group may take; undefined: none */
  admitAppend(group: Group, append: Message): Message | undefined {
    const { core, log } = group
    const { term, index, entries } = append
    // The core appends nothing of these.
    if (term < core.term || index > core.lastIndex || index < core.commit) return append
    const before = this.#ignored.get(group)
    if (before?.term === term && before.index === index) {
      if (!this.#disk.hasRoomForRows(this.#admittedBytes + before.sizeBytes)) return undefined
      this.#end(this.#ignored, group)
    }
    // Entries that the log has need no room.
    let known = 0
    while (known < entries.length && log.term(index + known + 1) === entries[known].term) known++
    const count = this.#admit(entries, known)
    if (count === entries.length) return append
    const sizeBytes = logRecordBytes(entries[count].payload.length)
    this.#begin(this.#ignored, group, { term, index: index + count, sizeBytes, fullTicks: 0 })
    return { ...append, entries: entries.slice(0, count) }
  }

  tick(): void {
    if (this.#disk.isFull) for (const wait of this.#held.values()) wait.fullTicks++
    for (const [group, { term, index }] of this.#ignored) {
      // Another leader has other entries, and a snapshot may have replaced these.
      if (group.core.term !== term || group.core.commit > index) this.#end(this.#ignored, group)
    }
  }

  /** The disk has been given all that was admitted. */
  endTurn(): void {
    this.#admittedBytes = 0
    if (!this.#hasChanged) return
    this.#hasChanged = false
    let largest = 0
    for (const waits of [this.#held, this.#ignored]) {
      for (const { sizeBytes } of waits.values()) largest = Math.max(largest, sizeBytes)
    }
    this.#disk.expectRows(largest)
  }

  /** @returns the position of the first rows from `from` on that have no room, or the length */
  #admit(entries: readonly Proposal[], from: number): number {
    for (let i = from; i < entries.length; i++) {
      const { kind, payload } = entries[i]
      const sizeBytes = this.#admittedBytes + logRecordBytes(payload.length)
      if (kind === ENTRY_KIND.rows && !this.#disk.hasRoomForRows(sizeBytes)) return i
      this.#admittedBytes = sizeBytes
    }
    return entries.length
  }

  #begin(waits: Map<Group, Wait>, group: Group, wait: Wait): void {
    waits.set(group, wait)
    this.#hasChanged = true
  }

  #end(waits: Map<Group, Wait>, group: Group): Wait | undefined {
    const wait = waits.get(group)
    if (wait !== undefined && waits.delete(group)) this.#hasChanged = true
    return wait
  }
}
