/** One run of a rule over all that the broker leads: its time, its configs and its failures. */
import { MetastoreError, type TopicPartition } from 'waymark'
import { clock, nextTurn } from 'waymark/internal'
import { Deletions } from '../base/deletions.ts'
import { inTurns, type Walk } from '../base/in-slices.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'
import { Fence } from '../topics/writes.ts'
import type { Job } from './job.ts'
import type { JobQueue } from './job-queue.ts'
import { Lanes } from './lanes.ts'
import type { LedPartition, RuleName, UpkeepParts } from './parts.ts'
import { type Cleanup, cleanupOf } from './spared.ts'

/** Configs are read again at the first age, and count as unknown at the second. */
const REFRESH_MS = 5000
const FRESH_MS_MAX = 10_000
/** On a disk, levelling rests so many times as long as it has worked. */
const REST_RATIO = 2
/** A walk reads a row in about 4 µs, of all threads together. It rests several times as long. */
const REST_MS_A_ROW = 0.02

/** Times are in milliseconds since 1970, as of the beginning of the pass. */
interface PassTimes {
  readonly now: number
  readonly brokerTime: number
  readonly isHurried: boolean
  readonly isEarly?: boolean
}

export class Pass implements PassTimes {
  /** The time by which records and objects are judged. */
  readonly now: number
  /** The time by which producers expire. */
  readonly brokerTime: number
  /** A test has moved the broker's time, and waits for this pass. */
  readonly isHurried: boolean
  /** The broker has just started, and its clients have had no time to return. */
  readonly isEarly: boolean
  /** Aborts when the broker closes. */
  readonly signal: AbortSignal
  readonly jobBytesMax: number
  readonly jobExtentsMax: number
  /** So many calls of pacedJob() run at a time, if their jobs have the usual size. */
  readonly jobsAtOnce: number
  readonly largeJobBytesMax: number
  readonly lanes: Lanes
  readonly failures: unknown[] = []
  /** Each counts by topic, and is logged when the pass ends. */
  readonly deleted: Readonly<Record<'byTime' | 'bySize' | 'compacted' | 'producers', Deletions>> = {
    byTime: new Deletions('retention.ms has deleted records', 'topics'),
    bySize: new Deletions('retention.bytes has deleted records', 'topics'),
    compacted: new Deletions('compaction has deleted records', 'topics'),
    producers: new Deletions('idle producers have expired, and their state is deleted', 'topics'),
  }
  /** A write was refused, so work may be left although nothing has failed. */
  wasOvertaken = false
  readonly #broker: UpkeepParts
  readonly #jobs: JobQueue
  readonly #rule: RuleName
  /** A hurried pass in memory is short. Any other may take minutes, so it must spare clients. */
  readonly #isUnpaced: boolean
  #refresh: { readonly begunAt: number; readonly done: Promise<void> } | undefined

  constructor(broker: UpkeepParts, jobs: JobQueue, rule: RuleName, times: PassTimes) {
    this.now = times.now
    this.brokerTime = times.brokerTime
    this.isHurried = times.isHurried
    this.isEarly = times.isEarly ?? false
    this.#isUnpaced = times.isHurried && broker.store.bucketKind === 'memory'
    this.lanes = new Lanes(this.#isUnpaced)
    this.jobBytesMax = jobs.jobBytesMax
    this.jobExtentsMax = jobs.jobExtentsMax
    this.jobsAtOnce = jobs.places
    this.largeJobBytesMax = jobs.largeJobBytesMax
    this.#broker = broker
    this.#jobs = jobs
    this.signal = jobs.signal
    this.#rule = rule
  }

  /** The broker closes: a rule should begin nothing more. */
  get isOver(): boolean {
    return this.#jobs.isClosed
  }

  /**
   * The partitions that the broker has led a moment ago. Their configs may be old.
   * @param isWanted is asked for each topic
   */
  async partitions(isWanted = (_topicId: string): boolean => true): Promise<LedPartition[]> {
    return await inTurns(this.#findLed(isWanted))
  }

  *#findLed(isWanted: (topicId: string) => boolean): Walk<LedPartition[]> {
    const found: LedPartition[] = []
    for (const { topicId, partitions } of this.#broker.topics.all()) {
      const count = isWanted(topicId) ? partitions : 0
      for (let partition = 0; partition < count && !this.isOver; partition++) {
        const led = this.led({ topicId, partition })
        if (led !== undefined) found.push(led)
        yield
      }
      yield
    }
    return found
  }

  /** undefined: another broker leads the partition, or its topic is deleted. */
  led(place: TopicPartition): LedPartition | undefined {
    const { topics, leadership, store } = this.#broker
    const { topicId, partition } = place
    const configs = topics.byId(topicId)?.configs
    if (configs === undefined) return undefined
    const term = leadership.termOf(place)
    if (term === undefined) return undefined
    const shard = store.shardOf(place)
    return { topicId, partition, shard, fence: new Fence(shard, term), configs }
  }

  /** The rules that may delete a topic's records in this pass. undefined: the topic is deleted. */
  cleanupOf(topicId: string): Cleanup | undefined {
    const topic = this.#broker.topics.byId(topicId)
    return topic && cleanupOf(this.#broker, topic, this.now)
  }

  /** For the log. A topic that is deleted meanwhile has only its id. */
  nameOf(topicId: string): string {
    return this.#broker.topics.byId(topicId)?.name ?? topicId
  }

  /**
   * Resolves when the broker's topics have all changes from before this pass, and all that are ten
   * seconds old. Another broker may have raised a retention.
   * @throws KafkaError when the registry does not answer
   */
  async refresh(): Promise<void> {
    for (;;) {
      const now = clock.monotonicMs()
      if (this.#refresh === undefined || now - this.#refresh.begunAt > REFRESH_MS) {
        this.#refresh = { begunAt: now, done: this.#broker.topics.refresh() }
      }
      const { begunAt, done } = this.#refresh
      await done
      if (clock.monotonicMs() - begunAt <= FRESH_MS_MAX) return
    }
  }

  /** A topic as of refresh(). Ask for it right before a write that removes records. */
  async freshTopic(topicId: string): Promise<Topic | undefined> {
    await this.refresh()
    return this.#broker.topics.byId(topicId)
  }

  /** Notes a failure of `work`, so that the pass can go on with other work. Never rejects. */
  async attempt(work: () => Promise<unknown>): Promise<void> {
    if (this.isOver) return
    try {
      await work()
    } catch (error) {
      this.noteFailure(error)
    }
  }

  /** Notes the failure of a part of the work. The pass reports it at its end. */
  noteFailure(error: unknown): void {
    if (error instanceof MetastoreError && error.code === 'CONFLICT') {
      // Another leader, retention or a deletion came in between. The next pass decides again.
      this.wasOvertaken = true
      this.#broker.logger.debug(
        { err: error, rule: this.#rule },
        'background maintenance conflicted with another write',
      )
    } else if (!this.isOver && !isOfDeletedTopic(error)) this.failures.push(error)
  }

  /**
   * Runs `work` when no other job of this broker runs. Others may have replaced extents by then.
   */
  job<T>(work: (job: Job) => Promise<T>): Promise<T> {
    return this.#jobs.runAlone(this.#rule, work)
  }

  /** Call it between two pages of a walk, which would else take a whole core from clients. */
  restAfter(rows: number): Promise<void> {
    return this.#isUnpaced ? nextTurn() : this.#jobs.rest(rows * REST_MS_A_ROW)
  }

  /**
   * A job of levelling, which may overlap with others of this pass. On a disk it is followed by a
   * rest: there, jobs without a pause halve the rate of producers.
   * @param sizeBytes of the extents that it reads
   */
  async pacedJob(work: (job: Job) => Promise<void>, sizeBytes = this.jobBytesMax): Promise<void> {
    const workedMs = await this.#jobs.run(this, this.#rule, sizeBytes, async job => {
      const begunAt = clock.monotonicMs()
      await work(job)
      return clock.monotonicMs() - begunAt
    })
    if (this.isHurried || this.#broker.store.bucketKind !== 'directory') return
    await this.#jobs.rest(REST_RATIO * workedMs)
  }
}

/** The topic was deleted while a rule worked on it, so nothing is left to do. */
function isOfDeletedTopic(error: unknown): boolean {
  if (error instanceof MetastoreError) return error.code === 'MISSING_PARTITION'
  return error instanceof KafkaError && error.code === ERROR.UNKNOWN_TOPIC_OR_PARTITION
}
