/** The brokers that clients assign to partitions. Metadata shows them; they choose no leader. */
import type { Assignments, Topic } from './registry-copy.ts'

/** Assignments beyond so many replicas of a topic are not kept: its row must stay small. */
const ASSIGNED_MAX = 10_000

/** @param added for the partitions from `first` on */
export function withAssignments(
  topic: Topic,
  first: number,
  added: Assignments | undefined,
): Topic {
  if (added === undefined) return topic
  const before = Array.from({ length: first }, (_, i) => topic.assignments?.[i] ?? [])
  const assignments = [...before, ...added]
  return assignments.flat().length > ASSIGNED_MAX ? topic : { ...topic, assignments }
}

/**
 * The data is in the bucket, so any broker can be named as a replica. The assigned ones come first,
 * and the leader is always among them.
 */
export function replicasOf(
  { assignments, replicationFactor }: Topic,
  partition: number,
  leader: number | undefined,
  all: readonly number[],
): number[] {
  const assigned = assignments?.[partition]?.filter(nodeId => all.includes(nodeId)) ?? []
  const first = assigned.slice(0, replicationFactor)
  if (leader !== undefined && !first.includes(leader)) first.unshift(leader)
  return [...first, ...all.filter(nodeId => !first.includes(nodeId))].slice(0, replicationFactor)
}
