/**
 * The workload `fetch`: each call plans a consumer's fetch of ten partitions. A consumer at the end
 * of its logs gets the newest extent of each, which Waymark has in a memtable. A consumer of a
 * backlog asks for random offsets, and its budget allows four extents of each partition. Waymark
 * has those in SSTables. All data fits into the caches of both stores.
 */
import type { FetchPlan } from '../../src/index.ts'
import { Answers } from '../harness/answers.ts'
import type { Case } from '../harness/measure.ts'
import { Random } from '../harness/random.ts'
import { runLoad } from '../store/cluster/timed-load.ts'
import { type AppendContext, cpuTarget, newGroups, roundsOf } from './context.ts'
import type { LogCalls, LogStore } from './log-store.ts'
import { BATCH_BYTES, BATCH_RECORDS, type Group, Writer } from './writers.ts'

const OBJECT_PARTITIONS = 50
const FETCH_PARTITIONS = 10
const BACKLOG_EXTENTS = 4
const PARTITION_BYTES = BACKLOG_EXTENTS * BATCH_BYTES
/** Kafka's default of fetch.max.bytes. */
const OPTIONS = { maxBytes: 52_428_800 }

export const FETCHES = {
  'the newest extents': { callers: 64, isBacklog: false },
  'the newest extents, one caller': { callers: 1, isBacklog: false },
  'a backlog': { callers: 64, isBacklog: true },
}

export async function runFetches(context: AppendContext): Promise<void> {
  const [groupCount, length] = context.isSmall ? [2, 8] : [20, 100]
  const filled: Consumers[] = []
  for (const store of context.stores) {
    filled.push(new Consumers(store.calls, await fill(store, groupCount, length), length))
  }
  for (const [variant, { callers, isBacklog }] of Object.entries(FETCHES)) {
    const load = { inFlight: callers, durationMs: context.roundMs }
    const caseOf = (store: LogStore, i: number): Case => ({
      ...{ workload: 'fetch', variant, unit: 'fetches', targets: cpuTarget(store, 0.05) },
      ...roundsOf(store, answers =>
        runLoad(load, answers, () => filled[i].fetch(isBacklog, answers)),
      ),
    })
    await context.measure(...context.stores.map(caseOf))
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
  readonly #groups: readonly Group[]
  readonly #length: number
  readonly #random = new Random(1)

  /** @param length the extents of each partition */
  constructor(calls: LogCalls, groups: readonly Group[], length: number) {
    this.#calls = calls
    this.#groups = groups
    this.#length = length
  }

  async fetch(isBacklog: boolean, answers: Answers): Promise<void> {
    const [random, length] = [this.#random, this.#length]
    const { partitions } = this.#groups[random.below(this.#groups.length)]
    const first = random.below(OBJECT_PARTITIONS - FETCH_PARTITIONS + 1)
    const requests = partitions.slice(first, first + FETCH_PARTITIONS).map(topicPartition => ({
      topicPartition,
      offset: BATCH_RECORDS * (isBacklog ? random.below(length - BACKLOG_EXTENTS) : length - 1),
      maxBytes: PARTITION_BYTES,
    }))
    const plans = await this.#calls.planFetch(requests, OPTIONS)
    for (let i = 0; i < FETCH_PARTITIONS; i++) {
      const { nextOffset, extents } = plans[i] as FetchPlan
      answers.expect(nextOffset, length * BATCH_RECORDS)
      answers.expect(extents.length, isBacklog ? BACKLOG_EXTENTS : 1)
      for (let at = 0; at < extents.length; at++) {
        answers.expect(extents[at].baseOffset, requests[i].offset + at * BATCH_RECORDS)
        answers.expect(extents[at].position, (first + i) * BATCH_BYTES)
      }
    }
  }
}
