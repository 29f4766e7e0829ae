/**
 * One incremental fetch session (KIP-227): the partitions that a consumer has named, and the
 * offsets that it was told. A partition is *due* or *quiet*. A fetch reads only the due ones, so it
 * costs the same among ten quiet partitions as among ten thousand.
 *
 * Invariants
 *  1. A quiet partition would add nothing to a response: its last read found no error and no
 *     records, its client knows the log's offsets, and the log is watched.
 *  2. A change of the log makes the partition due. So does its end, after a change of leader.
 *  3. All partitions become due when the topics, the client's rights, its rack or its isolation
 *     level change. So a partition that wakes during a fetch has passed the check of rights.
 *  4. A partition that got records goes behind all other due ones, so none starves.
 */
import { STRIDE_ITEMS, type Walk } from '../base/in-slices.ts'
import type { ReadableLog } from '../log/read/readable-log.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'

type Request = RequestOf<'Fetch'>
type WantedTopic = Request['topics'][number]
type Wanted = WantedTopic['partitions'][number]
type Responses = ResponseOf<'Fetch'>['responses']
type Outcome = Responses[number]['partitions'][number]
type Named = Pick<WantedTopic, 'topic' | 'topicId'>

/** The heap that a session, a topic without its name, and a partition take. */
const SESSION_BYTES = 2048
const TOPIC_BYTES = 400
const PARTITION_BYTES = 384
/** No log has this offset, so the next outcome is sent whatever it is. */
const NOT_TOLD = -2

/** All that decides a read besides the partition's log. */
export interface Conditions {
  readonly topicsRevision: number
  /** The client's rights are another object after each change of the ACLs. */
  readonly rights: object | undefined
  readonly rackId: string
  readonly isCommitted: boolean
}

/** A partition as a fetch has read it. */
interface Read {
  readonly topic: Topic | undefined
  readonly wanted: Wanted
  readonly log: ReadableLog | undefined
}

export interface DueTopic extends WantedTopic {
  /** The topic that the last read has found under this name or id. */
  known: Topic | undefined
}

interface SessionTopic extends Omit<DueTopic, 'partitions'> {
  readonly entries: Map<number, Entry>
}

/** A partition of the session. A fetch takes it for a partition of its request. */
class Entry implements Wanted {
  readonly owner: SessionTopic
  readonly partition: number
  currentLeaderEpoch = -1
  fetchOffset = 0
  lastFetchedEpoch = -1
  logStartOffset = -1
  partitionMaxBytes = 0
  toldCommitted: number = NOT_TOLD
  toldStable: number = NOT_TOLD
  toldStart: number = NOT_TOLD
  /** The watched log. */
  log: ReadableLog | undefined

  constructor(owner: SessionTopic, partition: number) {
    this.owner = owner
    this.partition = partition
  }

  /** @returns whether the client needs this outcome */
  tell({ errorCode, highWatermark, lastStableOffset, logStartOffset }: Outcome): boolean {
    const isKnown = this.#isTold(highWatermark, lastStableOffset, logStartOffset)
    this.toldCommitted = errorCode === ERROR.NONE ? highWatermark : NOT_TOLD
    this.toldStable = lastStableOffset
    this.toldStart = logStartOffset
    return !isKnown
  }

  isAtEnd(isCommitted: boolean): boolean {
    const { log, fetchOffset } = this
    if (log === undefined || log.dropped !== undefined) return false
    if (!this.#isTold(log.committed, log.stable, log.start)) return false
    // A position beyond the end is judged again in each fetch.
    return fetchOffset >= (isCommitted ? log.stable : log.committed) && fetchOffset <= log.committed
  }

  #isTold(committed: number, stable: number, start: number): boolean {
    return (
      committed === this.toldCommitted && stable === this.toldStable && start === this.toldStart
    )
  }
}

export class FetchSession {
  readonly id: number
  /** Its fetches name topics by their ids. */
  readonly hasTopicIds: boolean
  /** The epoch that the next fetch must have. */
  epoch = 1
  partitionCount = 0
  /** Set by a fetch that waits. It is called when a quiet partition becomes due. */
  onWoken: (() => void) | undefined
  /** By name or id. */
  readonly #topics = new Map<string, SessionTopic>()
  #topicBytes = 0
  /** In the order in which they are served. */
  readonly #due = new Set<Entry>()
  /** The partitions that have become due since the fetch in flight took its own. */
  #woken: Entry[] = []
  readonly #watched = new Map<object, Entry>()
  #conditions: Conditions | undefined
  #hasEnded = false

  constructor(id: number, hasTopicIds: boolean) {
    this.id = id
    this.hasTopicIds = hasTopicIds
  }

  /** The least memory of a session for these topics. */
  static leastBytes(topics: readonly WantedTopic[]): number {
    const partitions = topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
    return SESSION_BYTES + partitions * PARTITION_BYTES
  }

  get sizeBytes(): number {
    const rackBytes = 2 * (this.#conditions?.rackId.length ?? 0)
    return SESSION_BYTES + rackBytes + this.#topicBytes + this.partitionCount * PARTITION_BYTES
  }

  // ---------------------------------------------------------------- before a fetch

  /** Adds or changes the partitions that a request names, and then removes the forgotten ones. */
  *updating({ topics, forgottenTopicsData }: Request): Walk {
    for (const named of topics) {
      for (const wanted of named.partitions) {
        const entry = this.#entryOf(named, wanted.partition) ?? this.#add(named, wanted.partition)
        this.#due.add(Object.assign(entry, wanted))
        yield
      }
      yield
    }
    for (const named of forgottenTopicsData) {
      for (const partition of named.partitions) {
        const entry = this.#entryOf(named, partition)
        if (entry !== undefined) this.#remove(entry)
        yield
      }
      yield
    }
  }

  /**
   * The partitions that a fetch must read, as the topics of a request.
   * @param wantsAll true: also the quiet ones
   */
  *dueTopics(conditions: Conditions, wantsAll: boolean): Walk<WantedTopic[]> {
    if (wantsAll || !isSame(conditions, this.#conditions)) {
      this.#conditions = conditions
      for (const entry of this.#watched.values()) {
        this.#due.add(entry)
        yield
      }
    }
    // With one quiet partition, a fetch of only denied ones waits as it does without a session.
    for (const entry of this.#watched.values()) {
      yield
      if (this.#due.has(entry)) continue
      this.#due.add(entry)
      break
    }
    this.#woken = []
    return yield* topicsOf([...this.#due])
  }

  // ---------------------------------------------------------------- during a fetch

  get hasWoken(): boolean {
    return this.#woken.length > 0
  }

  /** The partitions that have woken since the last call. Their topics are as at their last read. */
  takeWoken(): Walk<DueTopic[]> {
    return topicsOf(this.#woken.splice(0))
  }

  /** Watches the logs that a fetch has read. */
  *watching(reads: readonly Read[]): Walk {
    for (let i = 0; i < reads.length && !this.#hasEnded; ) {
      const { topic, wanted, log } = reads[i++]
      const entry = wanted as Entry
      entry.owner.known = topic
      if (log !== entry.log) {
        this.#unwatch(entry)
        if (log !== undefined && log.dropped === undefined) this.#watch(entry, log)
      }
      if (i % STRIDE_ITEMS === 0) yield STRIDE_ITEMS
    }
  }

  // ---------------------------------------------------------------- after a fetch

  /** Notes a response. @returns the part of it that the client does not know yet */
  *telling(responses: Responses): Walk<Responses> {
    const isCommitted = this.#conditions?.isCommitted ?? false
    const news: Responses = []
    for (const response of responses) {
      const partitions: Outcome[] = []
      for (const outcome of response.partitions) {
        const entry = this.#entryOf(response, outcome.partitionIndex) as Entry
        const hasRecords = outcome.records.length > 0
        const mustAct = outcome.errorCode !== ERROR.NONE || outcome.preferredReadReplica >= 0
        if (entry.tell(outcome) || hasRecords || mustAct) partitions.push(outcome)
        if (hasRecords) {
          this.#due.delete(entry)
          this.#due.add(entry)
        } else if (!mustAct && entry.isAtEnd(isCommitted)) this.#due.delete(entry)
        yield
      }
      if (partitions.length > 0) news.push({ ...response, partitions })
      yield
    }
    return news
  }

  /** Stops watching. A fetch in flight still gets its response. */
  *ending(): Walk {
    this.#hasEnded = true
    for (const entry of this.#watched.values()) {
      this.#unwatch(entry)
      yield
    }
  }

  // ---------------------------------------------------------------- entries

  #entryOf(named: Named, partition: number): Entry | undefined {
    return this.#topics.get(this.#keyOf(named))?.entries.get(partition)
  }

  #keyOf({ topic, topicId }: Named): string {
    return this.hasTopicIds ? topicId : topic
  }

  #add({ topic, topicId }: Named, partition: number): Entry {
    const key = this.#keyOf({ topic, topicId })
    let owner = this.#topics.get(key)
    if (owner === undefined) {
      owner = { topic, topicId, known: undefined, entries: new Map() }
      this.#topics.set(key, owner)
      this.#topicBytes += bytesOfTopic(key)
    }
    const entry = new Entry(owner, partition)
    owner.entries.set(partition, entry)
    this.partitionCount++
    return entry
  }

  #remove(entry: Entry): void {
    const { owner } = entry
    this.#unwatch(entry)
    this.#due.delete(entry)
    owner.entries.delete(entry.partition)
    this.partitionCount--
    if (owner.entries.size > 0) return
    this.#topics.delete(this.#keyOf(owner))
    this.#topicBytes -= bytesOfTopic(this.#keyOf(owner))
  }

  #watch(entry: Entry, log: ReadableLog): void {
    entry.log = log
    this.#watched.set(log, entry)
    log.watchers.add(this.#watcher)
  }

  #unwatch(entry: Entry): void {
    if (entry.log === undefined) return
    entry.log.watchers.delete(this.#watcher)
    this.#watched.delete(entry.log)
    entry.log = undefined
  }

  /** One commit may call the watchers of many sessions for many logs each, so this does little. */
  readonly #watcher = (log: object): void => {
    const entry = this.#watched.get(log) as Entry
    if (entry.log?.dropped !== undefined) this.#unwatch(entry)
    if (this.#due.has(entry)) return
    this.#due.add(entry)
    this.#woken.push(entry)
    this.onWoken?.()
  }
}

/** Keeps the order of the partitions, so a topic may come several times, as in Kafka. */
function* topicsOf(entries: readonly Entry[]): Walk<DueTopic[]> {
  const topics: DueTopic[] = []
  for (const [i, entry] of entries.entries()) {
    const { topic, topicId, known } = entry.owner
    if (i > 0 && entry.owner === entries[i - 1].owner)
      topics[topics.length - 1].partitions.push(entry)
    else topics.push({ topic, topicId, known, partitions: [entry] })
    yield
  }
  return topics
}

function isSame(one: Conditions, other: Conditions | undefined): boolean {
  return (
    one.topicsRevision === other?.topicsRevision &&
    one.rights === other.rights &&
    one.rackId === other.rackId &&
    one.isCommitted === other.isCommitted
  )
}

function bytesOfTopic(key: string): number {
  return TOPIC_BYTES + 2 * key.length
}
