/**
 * The assignors, which share out the partitions of a group.
 *
 * Invariants
 *  1. Each partition of a subscribed topic goes to exactly one of that topic's subscribers.
 *  2. Given its own result, an assignor changes nothing. So a new coordinator can run it to find
 *     out whether the topics have changed.
 */
import type { Walk } from '../../base/in-slices.ts'
import type { Consumer, Share } from './member-rows.ts'
import { areEqual, costOf, ITEM_NUMBERS } from './partition-map.ts'

export interface TopicSize {
  readonly topicId: string
  readonly partitions: number
}

export interface Subscriber extends Pick<Consumer, 'memberId' | 'instanceId' | 'target'> {
  /** A topic is the same object for all its subscribers. */
  readonly topics: readonly TopicSize[]
}

/** @returns the new target of each member, in the order of the members */
type Assignor = (members: readonly Subscriber[]) => Walk<Share[][]>

export interface Assignment {
  readonly assignor: string
  /** The members whose targets change, with their new ones. */
  readonly changed: readonly Consumer[]
}

export const ASSIGNORS: ReadonlyMap<string, Assignor> = new Map([
  ['uniform', assignUniformly],
  ['range', assignRanges],
])
export const DEFAULT_ASSIGNOR = 'uniform'

/** @param subscribers in the order of the members */
export function* assignmentOf(
  members: readonly Consumer[],
  subscribers: readonly Subscriber[],
): Walk<Assignment> {
  const assignor = electAssignor(members)
  const targets = yield* (ASSIGNORS.get(assignor) as Assignor)(subscribers)
  const changed: Consumer[] = []
  for (const [i, member] of members.entries()) {
    if (!areEqual(member.target, targets[i])) changed.push({ ...member, target: targets[i] })
    yield costOf(targets[i])
  }
  return { assignor, changed }
}

/** The assignor that most members ask for; in a tie, the default. */
export function electAssignor(members: readonly Pick<Consumer, 'assignor'>[]): string {
  const votesFor = (name: string): number =>
    members.filter(({ assignor }) => assignor === name).length
  return [...ASSIGNORS.keys()].reduce(
    (elected, name) => (votesFor(name) > votesFor(elected) ? name : elected),
    DEFAULT_ASSIGNOR,
  )
}

/** For each topic, the indexes of its subscribers, in ascending order. */
function* subscribersOf(members: readonly Subscriber[]): Walk<Map<TopicSize, number[]>> {
  const byTopic = new Map<TopicSize, number[]>()
  for (const [index, { topics }] of members.entries()) {
    for (const topic of topics) {
      if (byTopic.get(topic)?.push(index) === undefined) byTopic.set(topic, [index])
    }
    yield topics.length / ITEM_NUMBERS
  }
  return byTopic
}

// ---------------------------------------------------------------- range

/** Topics with the same size and subscribers are cut at the same places, so they can be joined. */
function* assignRanges(members: readonly Subscriber[]): Walk<Share[][]> {
  // Static members come first, by their instance ids: a restart does not move their partitions.
  const keyOf = ({ instanceId, memberId }: Subscriber): string =>
    instanceId === null ? `1${memberId}` : `0${instanceId}`
  const sorted = [...members].sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
  const targets = new Map(members.map(member => [member, [] as Share[]]))
  for (const [{ topicId, partitions: size }, subscribers] of yield* subscribersOf(sorted)) {
    let next = 0
    for (let i = 0; i < subscribers.length && next < size; i++) {
      const length = Math.ceil((size - next) / (subscribers.length - i))
      const partitions = Array.from({ length }, () => next++)
      targets.get(sorted[subscribers[i]])?.push({ topicId, partitions })
      yield 1 + length / ITEM_NUMBERS
    }
  }
  return [...targets.values()]
}

// ---------------------------------------------------------------- uniform

const NOBODY = -1

/** A partition, and the index of the member that it goes to. */
interface Slot {
  readonly partition: number
  owner: number
}

/** The partitions of topics that have the same subscribers: any of them fits any of those. */
interface Pool {
  readonly subscribers: readonly number[]
  readonly slots: Slot[]
}

/**
 * Partitions stay where they are, and those without a member go to the members with the fewest.
 * Then partitions move until no member has two more than another that could take one of them.
 */
function* assignUniformly(members: readonly Subscriber[]): Walk<Share[][]> {
  const slotsById = new Map<string, Slot[]>()
  const pools = new Map<string, Pool>()
  for (const [{ topicId, partitions: length }, subscribers] of yield* subscribersOf(members)) {
    const slots: Slot[] = []
    slotsById.set(topicId, slots)
    const key = subscribers.length === members.length ? 'all' : subscribers.join()
    const pool = pools.get(key) ?? { subscribers, slots: [] }
    pools.set(key, pool)
    for (let partition = 0; partition < length; partition++) {
      slots[partition] = { partition, owner: NOBODY }
      pool.slots.push(slots[partition])
    }
    yield 1 + (length + subscribers.length) / ITEM_NUMBERS
  }
  const counts = yield* keepOwners(members, slotsById)
  // Partitions that few members can take are placed first.
  const sorted = [...pools.values()].sort((a, b) => a.subscribers.length - b.subscribers.length)
  for (const pool of sorted) yield* fill(pool, counts)
  // Each move lowers the sum of the squares of the counts, so this ends.
  for (let hasMoved = true; hasMoved; ) {
    hasMoved = false
    for (const pool of sorted) if (yield* balance(pool, counts)) hasMoved = true
  }
  return yield* targetsOf(members, slotsById)
}

/** @returns how many partitions each member keeps */
function* keepOwners(
  members: readonly Subscriber[],
  slotsById: Map<string, Slot[]>,
): Walk<number[]> {
  const idsByTopics = new Map<Subscriber['topics'], Set<string>>()
  const counts: number[] = []
  for (const [index, { topics, target }] of members.entries()) {
    const ids = idsByTopics.get(topics) ?? new Set(topics.map(({ topicId }) => topicId))
    idsByTopics.set(topics, ids)
    let count = 0
    for (const { topicId, partitions } of target.filter(({ topicId }) => ids.has(topicId))) {
      const slots = slotsById.get(topicId) ?? []
      for (const partition of partitions) {
        if (slots[partition]?.owner !== NOBODY) continue
        slots[partition].owner = index
        count++
      }
    }
    counts.push(count)
    yield 1 + (count + ids.size) / ITEM_NUMBERS
  }
  return counts
}

/** Deals the free partitions out in rounds, each to the members that have the fewest. */
function* fill({ subscribers, slots }: Pool, counts: number[]): Walk {
  const free = slots.filter(({ owner }) => owner === NOBODY)
  for (let next = 0; next < free.length; ) {
    const fewest = counts[poorestOf(subscribers, counts)]
    for (const index of subscribers) {
      if (counts[index] > fewest || next === free.length) continue
      free[next++].owner = index
      counts[index]++
    }
    yield subscribers.length / ITEM_NUMBERS
  }
}

/** @returns whether a partition has moved */
function* balance({ subscribers, slots }: Pool, counts: number[]): Walk<boolean> {
  const limit = counts[poorestOf(subscribers, counts)] + 1
  const spare = slots.filter(({ owner }) => counts[owner] > limit)
  yield (subscribers.length + slots.length) / ITEM_NUMBERS
  const byOwner = new Map<number, Slot[]>()
  // The highest numbers move first, which takes some partitions of each topic.
  for (const slot of spare.sort((a, b) => a.partition - b.partition)) {
    if (byOwner.get(slot.owner)?.push(slot) === undefined) byOwner.set(slot.owner, [slot])
  }
  while (byOwner.size > 0) {
    let from = NOBODY
    for (const index of byOwner.keys()) if (from < 0 || counts[index] > counts[from]) from = index
    const to = poorestOf(subscribers, counts)
    const slot = counts[from] > counts[to] + 1 ? byOwner.get(from)?.pop() : undefined
    if (slot === undefined) break
    if (byOwner.get(from)?.length === 0) byOwner.delete(from)
    slot.owner = to
    counts[from]--
    counts[to]++
    yield subscribers.length / ITEM_NUMBERS
  }
  return spare.length > 0
}

function poorestOf(subscribers: readonly number[], counts: readonly number[]): number {
  let poorest = subscribers[0]
  for (const index of subscribers) if (counts[index] < counts[poorest]) poorest = index
  return poorest
}

function* targetsOf(
  members: readonly Subscriber[],
  slotsById: Map<string, Slot[]>,
): Walk<Share[][]> {
  const targets = members.map((): Share[] => [])
  for (const [topicId, slots] of slotsById) {
    for (const { partition, owner } of slots) {
      const last = targets[owner].at(-1)
      if (last?.topicId === topicId) last.partitions.push(partition)
      else targets[owner].push({ topicId, partitions: [partition] })
    }
    yield 1 + slots.length / ITEM_NUMBERS
  }
  return targets
}
