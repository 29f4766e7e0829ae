/**
 * A group as the page shows it, whatever its protocol. Only this file knows how the classic
 * protocol describes members and their partitions.
 */
import type { GroupDescription } from '../groups/coordinator.ts'
import type { GroupRow } from '../groups/rows.ts'
import { ProtocolError, WireReader } from '../protocol/wire.ts'

export interface MemberView {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly host: string
  /** null: the member is no consumer, or its assignment cannot be read. */
  readonly assigned: Assigned[] | null
}

export interface Assigned {
  readonly topic: string
  readonly partitions: number[]
}

export interface GroupView {
  /** As Kafka names it. */
  readonly state: string
  /** The state and members are from the last stored row, not from the coordinator's memory. */
  readonly isStored: boolean
  /** For example consumer or connect; empty if the group has only committed offsets. */
  readonly type: string
  readonly assignor: string | null
  readonly memberCount: number
  /** A function, because lists of groups do not need to decode assignments. */
  members(): MemberView[]
}

export function liveGroup({ state, row }: GroupDescription): GroupView {
  return {
    ...{ state, isStored: false, type: row.protocolType, assignor: row.protocol },
    memberCount: row.members.length,
    members: () =>
      row.members.map(({ memberId, groupInstanceId, clientId, clientHost, assignment }) => ({
        ...{ memberId, instanceId: groupInstanceId, clientId, host: clientHost },
        assigned: row.protocolType === 'consumer' ? assignedIn(assignment) : null,
      })),
  }
}

/**
 * A row is written when a group becomes stable or empty.
 * @param isWatched another broker is the coordinator. Else no member has been heard since the row
 *   was written, and all may be gone.
 */
export function storedGroup(row: GroupRow, isWatched: boolean): GroupView {
  const withMembers = isWatched ? 'Stable' : 'Unknown'
  const state = row.members.length === 0 ? 'Empty' : withMembers
  return { ...liveGroup({ state: 'Empty', row }), state, isStored: true }
}

/** i16 version | i32 count | (i16 length, topic, i32 count, i32 partitions) each | more */
function assignedIn(assignment: Uint8Array): Assigned[] | null {
  const assigned: Assigned[] = []
  if (assignment.length === 0) return assigned
  const reader = new WireReader(Buffer.from(assignment))
  try {
    reader.int16()
    for (let topics = reader.int32(); topics > 0; topics--) {
      const topic = reader.raw(reader.int16()).toString()
      const partitions: number[] = []
      for (let left = reader.int32(); left > 0; left--) partitions.push(reader.int32())
      if (partitions.length > 0) assigned.push({ topic, partitions })
    }
    return assigned
  } catch (error) {
    if (error instanceof ProtocolError) return null
    throw error
  }
}
