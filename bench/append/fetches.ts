/**
 * The workload `fetch`: each call plans a consumer's fetch. A consumer at the end of its logs gets
 * the newest extent of each partition with news, which Waymark has in a memtable. A consumer of a
 * backlog asks for random offsets, and gets its budget's worth of each partition. Waymark has those
 * extents in SSTables. All data fits into the caches of both stores.
 */
import type { FetchPlan, TopicPartition } from '../../src/index.ts'
import { Answers } from '../harness/answers.ts'
import type { Case } from '../harness/measure.ts'
import { Random } from '../harness/random.ts'
import { runLoad } from '../store/cluster/timed-load.ts'
import {
  type AppendContext,
  cpuTarget,
  newGroups,
  type Rounds,
  roundsOf,
  type TimedRun,
} from './context.ts'
import type { LogCalls, LogStore } from './log-store.ts'
import { BATCH_BYTES, BATCH_RECORDS, type Group, Writer } from './writers.ts'

const OBJECT_PARTITIONS = 50
/** Kafka's defaults of max.partition.fetch.bytes and fetch.max.bytes. */
const PARTITION_BYTES = 1_048_576
const OPTIONS = { maxBytes: 52_428_800, awaitWrites: false }

interface Shape {
  readonly callers: number
  readonly width: number
  /** The budget of each partition. */
  readonly maxBytes: number
  readonly isBacklog?: boolean
  /** Only one in so many partitions has news. Default: 1. */
  readonly newsEvery?: number
}

const NARROW: Shape = { callers: 64, width: 10, maxBytes: 4 * BATCH_BYTES }
const KAFKA = { callers: 64, maxBytes: PARTITION_BYTES }

export const FETCHES: Record<string, Shape> = {
  'the newest extents': NARROW,
  'the newest extents, one caller': { ...NARROW, callers: 1 },
  '1000 partitions, 5 with news': { ...KAFKA, width: 1000, newsEvery: 200 },
  'a backlog': { ...NARROW, isBacklog: true },
  "a backlog with Kafka's budgets": { ...KAFKA, width: 50, isBacklog: true },
}

export async function runFetches(context: AppendContext): Promise<void> {
  const filled: ((shape: Shape) => Rounds)[] = []
  for (const store of context.stores) filled.push(await fillForFetches(context, store))
  for (const [variant, shape] of Object.entries(FETCHES)) {
    const caseOf = (store: LogStore, i: number): Case => ({
      ...{ workload: 'fetch', variant, targets: cpuTarget(store, 0.05) },
      ...filled[i](shape),
    })
    await context.measure(...context.stores.map(caseOf))
  }
}

/** Fills new partitions. @returns a function that gives the rounds of one kind of their fetches */
export async function fillForFetches(
  run: TimedRun,
  store: LogStore,
): Promise<(shape: Shape) => Rounds> {
  const [groupCount, length] = run.isSmall ? [2, 36] : [20, 100]
  const consumers = new Consumers(store.calls, await fill(store, groupCount, length), length)
  return shape => {
    const load = { inFlight: shape.callers, durationMs: run.roundMs }
    const rounds = roundsOf(run, store, answers =>
      runLoad(load, answers, () => consumers.fetch(shape, answers)),
    )
    return { ...rounds, unit: 'fetches' }
  }
}

/** Gives each partition `length` extents. All but the last are flushed. */
async function fill(store: LogStore, groupCount: number, length: number): Promise<Group[]> {
  const answers = new Answers()
  const groups = await newGroups(store, groupCount, OBJECT_PARTITIONS)
  const writers = groups.map(group => new Writer(store.calls, group))
  for (let extent = 0; extent < length; extent++) {
    if (extent === length - 1) await store.settle()
    await Promise.all(writers.map(writer => writer.append(answers)))
  }
  for (const group of groups) group.check(answers)
  return groups
}

class Consumers {
  readonly #calls: LogCalls
  readonly #partitions: readonly TopicPartition[]
  readonly #length: number
  readonly #random = new Random(1)

  /** @param length the extents of each partition */
  constructor(calls: LogCalls, groups: readonly Group[], length: number) {
    this.#calls = calls
    this.#partitions = groups.flatMap(group => group.partitions)
    this.#length = length
  }

  async fetch(shape: Shape, answers: Answers): Promise<void> {
    const { width, maxBytes, isBacklog, newsEvery = 1 } = shape
    const [random, length, partitions] = [this.#random, this.#length, this.#partitions]
    const extentsMax = maxBytes / BATCH_BYTES
    const first = random.below(Math.max(0, partitions.length - width) + 1)
    const withNews = random.below(newsEvery)
    const lagOf = (i: number): number =>
      isBacklog ? length - random.below(length - extentsMax) : Number(i % newsEvery === withNews)
    const requests = partitions.slice(first, first + width).map((topicPartition, i) => ({
      topicPartition,
      offset: BATCH_RECORDS * (length - lagOf(i)),
      maxBytes,
    }))
    const plans = await this.#calls.planFetch(requests, OPTIONS)
    for (let i = 0; i < requests.length; i++) {
      const { offset } = requests[i]
      const { nextOffset, extents } = plans[i] as FetchPlan
      answers.expect(nextOffset, length * BATCH_RECORDS)
      answers.expect(extents.length, Math.min(extentsMax, length - offset / BATCH_RECORDS))
      for (let at = 0; at < extents.length; at++) {
        answers.expect(extents[at].baseOffset, offset + at * BATCH_RECORDS)
        answers.expect(extents[at].position, ((first + i) % OBJECT_PARTITIONS) * BATCH_BYTES)
      }
    }
  }
}
