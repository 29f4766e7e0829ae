/**
 * Looks at the records of a topic, and at how far a group has read them. Each look tells what a
 * wait still lacks, in words for its error.
 */

import { invalid } from '../base/checks.ts'
import { TooLargeError } from '../compression/output.ts'
import { memberCountOf } from '../groups/rows.ts'
import { batchesOf } from '../log/producers/stored-batches.ts'
import { noPartition } from '../options/topic-options.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import type { BrokerContext } from '../requests/context.ts'
import { openForReading } from '../requests/partitions.ts'
import type { Topic } from '../topics/registry.ts'
import { ask, expectNoError } from './ask.ts'
import { decodeBatch } from './batches.ts'
import type { Lack } from './call-runner.ts'
import type { TestBrokers } from './test-brokers.ts'
import type { StoredRecord } from './types.ts'

/** Limits of one result of records(). The bytes are those of keys, values and headers. */
const RECORDS_MAX = 1_000_000
const DATA_BYTES_MAX = 256 * 1024 * 1024
const FETCH_BYTES = 8 * 1024 * 1024
/** A look for the next record seldom needs more than one batch. */
const PROBE_BYTES = 64 * 1024
/** An error names at most so many topics or partitions. */
const LISTED_MAX = 10
const TIME = { LATEST: -1, EARLIEST: -2 } as const
const ISOLATION = { UNCOMMITTED: 0, COMMITTED: 1 } as const

export interface Wanted {
  readonly partition: number | undefined
  readonly from: number
  readonly count: number | undefined
  readonly uncommitted: boolean
  readonly encoding: 'utf8' | undefined
}

/** The offsets that a partition has: from `start` to before `end`. */
interface Bounds {
  readonly leader: BrokerContext
  readonly partition: number
  readonly start: number
  readonly end: number
}

/** The reading of one partition so far. */
interface Progress {
  readonly records: StoredRecord<Buffer | string>[]
  next: number
}

/** Collects the records of a topic. Each look goes on where the last one has ended. */
export class TopicReader {
  readonly #brokers: TestBrokers
  readonly #name: string
  readonly #wanted: Wanted
  readonly #isolationLevel: number
  /** The progress is forgotten when the name stands for another topic, or for none. */
  #topicId: string | undefined
  readonly #partitions = new Map<number, Progress>()
  #count = 0
  #dataBytes = 0

  constructor(brokers: TestBrokers, name: string, wanted: Wanted) {
    this.#brokers = brokers
    this.#name = name
    this.#wanted = wanted
    this.#isolationLevel = wanted.uncommitted ? ISOLATION.UNCOMMITTED : ISOLATION.COMMITTED
  }

  /** By partition and offset. */
  get records(): StoredRecord<Buffer | string>[] {
    return [...this.#partitions.values()].flatMap(({ records }) => records)
  }

  async look(): Promise<Lack> {
    const broker = await this.#brokers.current()
    const { partition, count } = this.#wanted
    const topic = broker.topics.get(this.#name)
    if (topic?.topicId !== this.#topicId) this.#beginAnew(topic)
    if (topic === undefined) {
      if (count === undefined) throw invalid(noTopic(broker, this.#name))
      return count === 0 ? undefined : noTopic(broker, this.#name)
    }
    if (partition !== undefined && partition >= topic.partitions) {
      throw noPartition('partition', partition, topic.partitions)
    }
    const partitions = partition === undefined ? partitionsOf(topic) : [partition]
    for (const bounds of await boundsOf(this.#brokers, topic, partitions, this.#isolationLevel)) {
      await this.#read(bounds)
    }
    if (this.#count >= (count ?? 0)) return undefined
    const counts = [...this.#partitions]
      .filter(([, { records }]) => records.length > 0)
      .map(([number, { records }]) => `${records.length} in partition ${number}`)
    const where = counts.length === 0 ? '' : ` (${listed(counts)})`
    return `found ${this.#count} of ${count} records in ${this.#name}${where}`
  }

  #beginAnew(topic: Topic | undefined): void {
    this.#topicId = topic?.topicId
    this.#partitions.clear()
    this.#count = 0
    this.#dataBytes = 0
  }

  async #read({ leader, partition, start, end }: Bounds): Promise<void> {
    const progress = this.#partitions.get(partition) ?? { records: [], next: this.#wanted.from }
    this.#partitions.set(partition, progress)
    progress.next = Math.max(progress.next, start)
    const place = { leader, partition, name: this.#name }
    while (progress.next < end) {
      const batches = await fetchFrom(place, progress.next, this.#isolationLevel, FETCH_BYTES)
      for (const batch of batches) {
        if (!batch.isControl) this.#keep(batch, partition, progress)
        progress.next = Math.max(progress.next, batch.lastOffset + 1)
      }
    }
  }

  #keep(batch: RecordBatch, partition: number, progress: Progress): void {
    const { encoding } = this.#wanted
    let dataBytes = 0
    const copyOf = (bytes: Buffer): Buffer | string => {
      dataBytes += bytes.length
      return encoding === undefined ? Buffer.from(bytes) : bytes.toString(encoding)
    }
    try {
      for (const record of decodeBatch(batch, partition, DATA_BYTES_MAX, copyOf)) {
        if (record.offset >= progress.next) {
          progress.records.push(record)
          progress.next = record.offset + 1
          this.#dataBytes += dataBytes
          if (++this.#count > RECORDS_MAX || this.#dataBytes > DATA_BYTES_MAX) throw tooMany()
        }
        dataBytes = 0
      }
    } catch (error) {
      throw error instanceof TooLargeError ? tooMany() : error
    }
  }
}

/** The next batches of a partition, at least one. @throws KafkaError */
async function fetchFrom(
  { leader, name, partition }: Pick<Bounds, 'leader' | 'partition'> & { readonly name: string },
  fetchOffset: number,
  isolationLevel: number,
  maxBytes: number,
): Promise<Iterable<RecordBatch>> {
  const partitions = [{ partition, fetchOffset, partitionMaxBytes: maxBytes }]
  const request = { isolationLevel, maxBytes, topics: [{ topic: name, partitions }] }
  const [answer] = (await ask(leader, 'Fetch', request)).responses[0].partitions
  expectNoError(answer, `${name}-${partition}`)
  const bytes = Buffer.concat(answer.records)
  // The next look asks again, so that no loop can spin.
  if (bytes.length === 0) throw new KafkaError(ERROR.REQUEST_TIMED_OUT, 'a fetch was empty')
  return batchesOf(bytes)
}

/** Whether a partition has a record from `offset` on. Markers and aborted records are none. */
async function hasRecordFrom(topic: Topic, bounds: Bounds, offset: number): Promise<boolean> {
  const { leader, partition, start, end } = bounds
  if (Math.max(offset, start) >= end) return false
  if (!(await openForReading(leader, topic, partition, -1)).hasHadTransactions) return true
  const place = { leader, partition, name: topic.name }
  for (let next = Math.max(offset, start); next < end; ) {
    for (const batch of await fetchFrom(place, next, ISOLATION.COMMITTED, PROBE_BYTES)) {
      if (!batch.isControl) return true
      next = batch.lastOffset + 1
    }
  }
  return false
}

/** Looks whether a group has committed past the last record of each partition. */
export async function lookAtGroup(
  brokers: TestBrokers,
  groupId: string,
  name: string,
): Promise<Lack> {
  await brokers.current()
  const broker = brokers.coordinatorOf(groupId)
  const topic = broker.topics.get(name)
  if (topic === undefined) return noTopic(broker, name)
  const partitionIndexes = partitionsOf(topic)
  const answer = await ask(broker, 'OffsetFetch', { groupId, topics: [{ name, partitionIndexes }] })
  expectNoError(answer, `the group ${groupId}`)
  const bounds = await boundsOf(brokers, topic, partitionIndexes, ISOLATION.COMMITTED)
  const behind: string[] = []
  for (const one of bounds) {
    const { committedOffset } = answer.topics[0].partitions[one.partition]
    if (!(await hasRecordFrom(topic, one, committedOffset))) continue
    const committed = committedOffset < 0 ? 'nothing' : committedOffset
    behind.push(`${committed} of ${one.end} in partition ${one.partition}`)
  }
  if (behind.length === 0) return undefined
  const group = await broker.groups.describe(groupId)
  const state =
    group === undefined
      ? 'there is no such group'
      : `it is ${group.state}, with ${memberCountOf(group.row)} members`
  return `the group ${groupId} has committed ${listed(behind)} of ${name}; ${state}`
}

/** Asks each leader about its partitions. @returns by partition number */
async function boundsOf(
  brokers: TestBrokers,
  topic: Topic,
  partitions: readonly number[],
  isolationLevel: number,
): Promise<Bounds[]> {
  const leaders = partitions.map(partition => brokers.leaderOf(topic, partition))
  const asked = [...new Set(leaders)].map(leader => {
    const led = partitions.filter((_, i) => leaders[i] === leader)
    return boundsAt(leader, topic, led, isolationLevel)
  })
  return (await Promise.all(asked)).flat().sort((a, b) => a.partition - b.partition)
}

async function boundsAt(
  leader: BrokerContext,
  { name }: Topic,
  partitions: readonly number[],
  isolationLevel: number,
): Promise<Bounds[]> {
  const offsetsAt = async (timestamp: number): Promise<number[]> => {
    const wanted = partitions.map(partitionIndex => ({ partitionIndex, timestamp }))
    const request = { replicaId: -1, isolationLevel, topics: [{ name, partitions: wanted }] }
    const { topics } = await ask(leader, 'ListOffsets', request)
    return topics[0].partitions.map(answer => {
      expectNoError(answer, `${name}-${answer.partitionIndex}`)
      return answer.offset
    })
  }
  const starts = await offsetsAt(TIME.EARLIEST)
  const ends = await offsetsAt(TIME.LATEST)
  return partitions.map((partition, i) => ({ leader, partition, start: starts[i], end: ends[i] }))
}

function partitionsOf({ partitions }: Topic): number[] {
  return Array.from({ length: partitions }, (_, partition) => partition)
}

export function noTopic({ topics }: BrokerContext, name: string): string {
  const others = topics.all().map(topic => topic.name)
  return `there is no topic ${name}; the broker has ${listed(others) || 'none'}`
}

function listed(items: readonly string[]): string {
  const rest = items.length > LISTED_MAX ? ` and ${items.length - LISTED_MAX} more` : ''
  return items.slice(0, LISTED_MAX).join(', ') + rest
}

function tooMany(): Error {
  const limits = `${RECORDS_MAX} records and ${DATA_BYTES_MAX} bytes`
  return invalid(`records() returns at most ${limits}; ask for fewer with partition or from`)
}
