/** A metastore with as many extents as there are rows, and findByOffset cases over them. */

import assert from 'node:assert/strict'
import type {
  ExtentLocation,
  Metastore,
  MetastoreOptions,
  TopicPartition,
} from '../../../src/index.ts'
import { Answers } from '../../harness/answers.ts'
import { counted } from '../../harness/counts.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import { type Case, LIMIT, type Round } from '../../harness/measure.ts'
import {
  ExtentColumns,
  getU32be,
  MetastoreError,
  UUID_BYTES,
} from '../../harness/measured-store.ts'
import { Random } from '../../harness/random.ts'
import type { Run } from '../../harness/suite.ts'
import { SHORT_CALLS_A_SAMPLE, timeLoop } from '../../harness/time-loop.ts'
import { sized } from '../context.ts'
import { CACHE_BYTES } from '../peers/key-value-store.ts'
import { Committer, EXTENT_OFFSETS, type Group } from './committer.ts'
import { plainLookups } from './limits.ts'
import { openStore, SHARDS } from './stores.ts'

const GROUP_PARTITIONS = 10
const FILL_IN_FLIGHT = 256
const QUERIES = 192_000
const BATCH = 64
const SEED = 362_436_069

type Sizes = Run & { readonly rows: number }

export interface LookupQuery {
  topicPartition: TopicPartition
  offset: number
  objectId: string
}

export class LookupExtents implements AsyncDisposable {
  readonly groups: readonly Group[]
  readonly #folder: string
  readonly #options: Partial<MetastoreOptions>
  #store!: Metastore

  private constructor(
    folder: string,
    groups: readonly Group[],
    options: Partial<MetastoreOptions>,
  ) {
    this.#folder = folder
    this.groups = groups
    this.#options = { blockCacheBytesMax: CACHE_BYTES, ...options }
  }

  /** Fills the store in `folder` and opens it again: everything is in memtables. */
  static async open(
    folder: string,
    context: Sizes,
    options: Partial<MetastoreOptions> = {},
  ): Promise<LookupExtents> {
    const extents = new LookupExtents(folder, await fill(folder, context), options)
    extents.#store = await openStore(folder, extents.#options)
    return extents
  }

  get store(): Metastore {
    return this.#store
  }

  /** Everything into tables of the deepest level. */
  async settle(): Promise<void> {
    await this.#store.compact()
    await this.#store.close()
    this.#store = await openStore(this.#folder, this.#options)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#store.close()
  }

  queries(count: number): LookupQuery[] {
    return uniformQueries(this.groups, count)
  }

  /** Lookups of any offset of any partition, and their limit. */
  cases(context: Run, workload: string): Case[] {
    const queries = this.queries(sized(context, QUERIES, 640))
    return this.#casesOf(workload, queries, {
      findByOffsetSync: () => this.#lookUpNow(queries),
      'findByOffset, one caller': () => this.lookUpAwaited(queries),
      'findByOffset, 64 in flight': answers => this.#lookUpInFlight(queries, answers),
      [`findByOffsets, batches of ${BATCH}`]: () => this.#lookUpBatches(queries),
      [`findByOffsetsInto, batches of ${BATCH}`]: () => this.#lookUpColumns(queries),
    })
  }

  /** Lookups of consumers that read on, and their limit. Peers are not asked for these. */
  consumerCases(context: Run, workload: string): Case[] {
    const queries = consumerQueries(this.groups, sized(context, QUERIES, 640))
    const cases = this.#casesOf(workload, queries, {
      findByOffsetSync: () => this.#lookUpNow(queries),
      [`findByOffsetsInto, batches of ${BATCH}`]: () => this.#lookUpColumns(queries),
    })
    return cases.map(one => ({ ...one, variant: `${one.variant}, consumers read on` }))
  }

  #casesOf(workload: string, queries: LookupQuery[], runs: Record<string, Case['run']>): Case[] {
    const common = { workload, unit: 'lookups' }
    const own = Object.entries(runs).map(
      ([variant, run]): Case => ({
        ...{ ...common, variant },
        run: (answers, round) => counted(() => run(answers, round)),
      }),
    )
    const run = plainLookups(this.groups, queries)
    return [...own, { ...common, store: LIMIT, variant: 'plain arrays', run }]
  }

  /** Through the partitions' handles, which a broker keeps. */
  #lookUpNow(queries: readonly LookupQuery[]): Promise<Round> {
    const partitions = handlesOf(queries, tp => this.store.partition(tp.topicId, tp.partition))
    return timeLoop({
      calls: queries.length,
      callsASample: SHORT_CALLS_A_SAMPLE,
      now: i => partitions[i].findByOffsetSync(queries[i].offset),
      check: (found, i, answers) => check(found, queries[i], answers),
    })
  }

  /** @param pause called between samples, not measured */
  lookUpAwaited(
    queries: readonly LookupQuery[],
    callsASample: number = SHORT_CALLS_A_SAMPLE,
    pause?: () => Promise<void>,
  ): Promise<Round> {
    const { store } = this
    return timeLoop({
      calls: queries.length,
      callsASample,
      later: i => store.findByOffset(queries[i].topicPartition, queries[i].offset),
      check: (found, i, answers) => check(found, queries[i], answers),
      pause,
    })
  }

  #lookUpInFlight(queries: readonly LookupQuery[], answers: Answers): Promise<Round> {
    return callInFlight(queries.length, 64, async i => {
      const { topicPartition, offset } = queries[i]
      check(await this.store.findByOffset(topicPartition, offset), queries[i], answers)
    })
  }

  /** One caller with batches; latencies are those of whole batches. */
  #lookUpBatches(queries: readonly LookupQuery[]): Promise<Round> {
    const { store } = this
    return timeLoop({
      calls: Math.floor(queries.length / BATCH),
      operationsACall: BATCH,
      later: i => store.findByOffsets(queries.slice(i * BATCH, (i + 1) * BATCH)),
      check: (found, i, answers) => {
        for (let row = 0; row < BATCH; row++) check(found[row], queries[i * BATCH + row], answers)
      },
    })
  }

  /** As #lookUpBatches(), with routes and columns. Of each id the last 4 bytes are checked. */
  #lookUpColumns(queries: readonly LookupQuery[]): Promise<Round> {
    const { store } = this
    const routes = handlesOf(queries, tp => store.route(tp))
    const wanted = Float64Array.from(queries, ({ offset }) => offset)
    const idEnds = Uint32Array.from(queries, ({ objectId }) => parseInt(objectId.slice(-8), 16))
    const partitions = routes.slice(0, BATCH)
    const offsets = new Float64Array(BATCH)
    const found = new ExtentColumns(BATCH)
    return timeLoop({
      calls: Math.floor(queries.length / BATCH),
      operationsACall: BATCH,
      later: i => {
        for (let row = 0; row < BATCH; row++) {
          partitions[row] = routes[i * BATCH + row]
          offsets[row] = wanted[i * BATCH + row]
        }
        return store.findByOffsetsInto(partitions, offsets, found)
      },
      check: (_, i, answers) => {
        for (let row = 0; row < BATCH; row++) {
          const extent = Math.floor(offsets[row] / EXTENT_OFFSETS)
          answers.expect(found.baseOffsets[row], extent * EXTENT_OFFSETS)
          const idEnd = getU32be(found.objectIds, (row + 1) * UUID_BYTES - 4)
          if (idEnd !== idEnds[i * BATCH + row]) assert.fail('a wrong answer: another object')
        }
      },
    })
  }
}

export function uniformQueries(groups: readonly Group[], count: number): LookupQuery[] {
  const random = new Random(SEED)
  return Array.from({ length: count }, () => {
    const { partitions, objectIds } = groups[random.below(groups.length)]
    const extent = random.below(objectIds.length)
    return {
      topicPartition: partitions[random.below(partitions.length)],
      offset: extent * EXTENT_OFFSETS + random.below(EXTENT_OFFSETS),
      objectId: objectIds[extent],
    }
  })
}

/**
 * Each partition has a consumer, which begins anywhere and then asks for the offset behind its last
 * extent. At the end it begins anew. The consumers come in random order.
 */
export function consumerQueries(groups: readonly Group[], count: number): LookupQuery[] {
  const random = new Random(SEED)
  const consumers = groups.flatMap(({ partitions, objectIds }) =>
    partitions.map(topicPartition => {
      return { topicPartition, objectIds, next: random.below(objectIds.length) }
    }),
  )
  return Array.from({ length: count }, () => {
    const consumer = consumers[random.below(consumers.length)]
    const { topicPartition, objectIds } = consumer
    const extent = consumer.next++ % objectIds.length
    return { topicPartition, offset: extent * EXTENT_OFFSETS, objectId: objectIds[extent] }
  })
}

/** The handle of each query's partition; there is one for a partition. */
export function handlesOf<H>(
  queries: readonly LookupQuery[],
  make: (tp: TopicPartition) => H,
): H[] {
  const handles = new Map<TopicPartition, H>()
  return queries.map(({ topicPartition }) => {
    const handle = handles.get(topicPartition) ?? make(topicPartition)
    handles.set(topicPartition, handle)
    return handle
  })
}

function check(found: ExtentLocation | MetastoreError, query: LookupQuery, answers: Answers): void {
  if (found instanceof MetastoreError) throw found
  answers.expect(found.baseOffset, query.offset - (query.offset % EXTENT_OFFSETS))
  if (found.objectId !== query.objectId) assert.fail('a wrong answer: another object')
}

/** @returns what is in the metastore */
async function fill(folder: string, context: Sizes): Promise<Group[]> {
  await using store = await openStore(folder, { durability: 'os' })
  const partitionsPerShard = sized(context, 125, 10)
  const extents = Math.ceil(context.rows / SHARDS / partitionsPerShard)
  const committer = new Committer(store, partitionsPerShard, GROUP_PARTITIONS)
  const commits = committer.groups.length * extents
  await callInFlight(commits, FILL_IN_FLIGHT, i => committer.commit(i, new Answers()))
  return committer.groups
}
