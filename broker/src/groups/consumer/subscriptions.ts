/** Finds the topics of a group's members: those that they name or match, and may describe. */

import { createHash } from 'node:crypto'
import type { Walk } from '../../base/in-slices.ts'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import type { Subscriber, TopicSize } from './assignors.ts'
import type { Consumer } from './member-rows.ts'
import { matcherOf } from './patterns.ts'

/** One member may get all partitions of its group, and its row must fit into the metastore. */
const PARTITIONS_MAX = 60_000
/** In a row, a topic takes as much room as so many partitions. */
const TOPIC_WEIGHT = 5
/** About the memory of a partition in a group, and of a name that a pattern was tried on. */
const PARTITION_BYTES = 100
const MATCH_BYTES = 40
/** In a walk, a match counts as so many items, and one more for each character. */
const MATCH_ITEMS = 16

export interface NamedTopic extends TopicSize {
  readonly name: string
}

export interface TopicSource {
  readonly topics: {
    /** Changes whenever the topics or the rights to them may have changed. */
    readonly revision: number
    get(name: string): NamedTopic | undefined
    all(): readonly NamedTopic[]
  }
  mayDescribe(member: Pick<Consumer, 'principal' | 'host'>, topic: string): boolean
}

/** By pattern, and then by the name of each topic: whether it fits. */
type Matches = ReadonlyMap<string, ReadonlyMap<string, boolean>>

/** The part of a look at the topics that a group keeps until the next one. */
export interface TopicsSeen {
  readonly revision: number
  /** Stays the same while each subscription has the same topics, of the same sizes. */
  readonly fingerprint: string
  /** About the memory that a group needs for these topics. */
  readonly sizeBytes: number
  readonly matches: Matches
}

/**
 * The topics may change while this pauses. The result then has the older revision, and all
 * subscribers of a topic see the same state of it.
 * @param earlier the names that it has matched are not matched again
 * @returns the subscribers in the order of the members
 * @throws KafkaError GROUP_MAX_SIZE_REACHED
 */
export function* findTopics(
  source: TopicSource,
  members: readonly Consumer[],
  earlier?: TopicsSeen,
): Walk<{ subscribers: Subscriber[]; seen: TopicsSeen }> {
  const { revision } = source.topics
  const matches = yield* matchAll(source, members, earlier?.matches)
  const found = new Map<string, NamedTopic>()
  const bySubscription = new Map<string, NamedTopic[]>()
  const subscribers: Subscriber[] = []
  const hash = createHash('sha256')
  for (const member of members) {
    const { memberId, instanceId, target, principal, host, pattern, topicNames } = member
    const key = JSON.stringify([principal, host, pattern, topicNames])
    let topics = bySubscription.get(key)
    if (topics === undefined) {
      topics = yield* topicsOf(source, member, matches, found)
      bySubscription.set(key, topics)
      hash.update(key + topics.map(({ topicId, partitions }) => topicId + partitions).join())
    }
    subscribers.push({ memberId, instanceId, target, topics })
    yield 1 + topicNames.length
  }
  let sizeBytes = PARTITION_BYTES * weightOf(found.values())
  for (const { size } of matches.values()) sizeBytes += MATCH_BYTES * size
  return { subscribers, seen: { revision, fingerprint: hash.digest('base64'), sizeBytes, matches } }
}

/** @param found the topics of all members so far, by name. It gets those of this one */
function* topicsOf(
  source: TopicSource,
  member: Consumer,
  matches: Matches,
  found: Map<string, NamedTopic>,
): Walk<NamedTopic[]> {
  const topics = new Set<NamedTopic>()
  const add = (name: string): void => {
    const topic = found.get(name) ?? source.topics.get(name)
    if (topic === undefined || !source.mayDescribe(member, name)) return
    found.set(name, topic)
    topics.add(topic)
  }
  for (const name of member.topicNames) {
    add(name)
    yield
  }
  for (const [name, fits] of matches.get(member.pattern) ?? []) {
    if (fits) add(name)
    yield
  }
  return [...topics]
}

function* matchAll(
  { topics }: TopicSource,
  members: readonly Consumer[],
  known?: Matches,
): Walk<Matches> {
  const matches = new Map<string, Map<string, boolean>>()
  for (const { pattern } of members) {
    if (pattern === '' || matches.has(pattern)) continue
    const byName = new Map<string, boolean>()
    // A compiled pattern is not kept: its caches grow, and nothing could count them.
    let matcher: ((name: string) => boolean) | undefined
    const match = (name: string): boolean => {
      matcher ??= matcherOf(pattern)
      return matcher(name)
    }
    const earlier = known?.get(pattern)
    for (const { name } of topics.all()) {
      const fits = earlier?.get(name)
      byName.set(name, fits ?? match(name))
      yield fits === undefined ? MATCH_ITEMS + name.length : 1
    }
    matches.set(pattern, byName)
  }
  return matches
}

/** @throws KafkaError GROUP_MAX_SIZE_REACHED */
function weightOf(topics: Iterable<TopicSize>): number {
  let weight = 0
  for (const { partitions } of topics) weight += TOPIC_WEIGHT + partitions
  if (weight <= PARTITIONS_MAX) return weight
  const message =
    `a group consumes at most ${PARTITIONS_MAX} partitions, ` +
    `and each topic counts as ${TOPIC_WEIGHT} more; this one would have ${weight}`
  throw new KafkaError(ERROR.GROUP_MAX_SIZE_REACHED, message)
}
