/** The brokers that clients assign to partitions. Metadata shows them; they choose no leader. */
import { ERROR, KafkaError } from '../protocol/errors.ts'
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
  return fits(assignments) ? { ...topic, assignments } : topic
}

/**
 * The topic after a reassignment. When all partitions have the same number of replicas, that is its
 * factor. Of too many replicas only their number is kept.
 * @param lists the new replicas, by partition
 * @throws KafkaError POLICY_VIOLATION when not even the numbers can be kept
 */
export function reassigned(topic: Topic, lists: ReadonlyMap<number, number[]>): Topic {
  // A topic may have 100 000 partitions, and this is one step: those without a list share one.
  const none: number[] = []
  const all = new Array<Assignments[number]>(topic.partitions)
  const counts = new Set<number>()
  for (let i = 0; i < all.length; i++) {
    all[i] = lists.get(i) ?? topic.assignments?.[i] ?? none
    counts.add(all[i].length || topic.replicationFactor)
  }
  const [replicationFactor] = counts.size === 1 ? counts : [topic.replicationFactor]
  const kept = fits(all) ? all : all.map(ids => (ids.length === replicationFactor ? none : ids))
  if (!fits(kept)) {
    const message =
      `at most ${ASSIGNED_MAX} replicas may be in partitions that differ from their topic's ` +
      'factor: change all partitions in one request'
    throw new KafkaError(ERROR.POLICY_VIOLATION, message)
  }
  const end = kept.findLastIndex(ids => ids.length > 0) + 1
  const changed = { ...topic, replicationFactor, assignments: end ? kept.slice(0, end) : undefined }
  const isNamed = topic.hasDefaultFactor && all.every(ids => ids.length > 0)
  return isNamed ? { ...changed, hasDefaultFactor: undefined } : changed
}

function fits(assignments: Assignments): boolean {
  return assignments.reduce((sum, { length }) => sum + length, 0) <= ASSIGNED_MAX
}
