/** A metastore with as many extents as there are rows, and findByOffset cases over them. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { getU32be } from '../src/codec/keys.ts'
import { UUID_BYTES } from '../src/codec/uuid.ts'
import type { ExtentLocation, Metastore, MetastoreOptions, TopicPartition } from '../src/index.ts'
import { ExtentColumns, MetastoreError } from '../src/index.ts'
import { Answers } from './answers.ts'
import { type BenchContext, sized } from './bench-context.ts'
import { Committer, EXTENT_OFFSETS, type Group } from './committer.ts'
import { callInFlight } from './in-flight.ts'
import { Latencies } from './latencies.ts'
import type { Case, Round } from './measure.ts'
import { CACHE_BYTES } from './peers/key-value-store.ts'
import { Random } from './random.ts'
import { openStore, SHARDS } from './stores.ts'
import { SHORT_CALLS_A_SAMPLE, timeLoop } from './time-loop.ts'

const GROUP_PARTITIONS = 10
const FILL_IN_FLIGHT = 256
const BATCH = 64
const SEED = 362_436_069

export interface LookupQuery {
  topicPartition: TopicPartition
  offset: number
  objectId: string
}

export class LookupExtents implements AsyncDisposable {
  readonly #folder: string
  readonly #groups: readonly Group[]
  #store: Metastore | undefined

  private constructor(folder: string, groups: readonly Group[]) {
    this.#folder = folder
    this.#groups = groups
  }

  /** Fills the store in `folder` and opens it again: everything is in memtables. */
  static async open(folder: string, context: BenchContext): Promise<LookupExtents> {
    const extents = new LookupExtents(folder, await fill(folder, context))
    await extents.reopen()
    return extents
  }

  get store(): Metastore {
    if (this.#store === undefined) throw new Error('the store is not open')
    return this.#store
  }

  get dataDir(): string {
    return join(this.#folder, 'data')
  }

  async reopen(options: Partial<MetastoreOptions> = {}): Promise<void> {
    await this.#store?.close()
    const blockCacheBytesMax = CACHE_BYTES
    this.#store = await openStore(this.#folder, { blockCacheBytesMax, ...options })
  }

  /** Everything into tables of the deepest level. */
  async settle(): Promise<void> {
    await this.store.compact()
    await this.reopen()
  }

  close(): Promise<void> {
    return this.#store?.close() ?? Promise.resolve()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  queries(count: number): LookupQuery[] {
    const random = new Random(SEED)
    return Array.from({ length: count }, () => {
      const { partitions, objectIds } = this.#groups[random.below(this.#groups.length)]
      const extent = random.below(objectIds.length)
      return {
        topicPartition: partitions[random.below(partitions.length)],
        offset: extent * EXTENT_OFFSETS + random.below(EXTENT_OFFSETS),
        objectId: objectIds[extent],
      }
    })
  }

  cases(context: BenchContext, workload: string): Case[] {
    const common = { workload, unit: 'lookups' }
    const queries = this.queries(sized(context, 192_000, 640))
    return [
      { ...common, variant: 'findByOffsetSync', run: () => this.#lookUpNow(queries) },
      { ...common, variant: 'findByOffset, one caller', run: () => this.lookUpAwaited(queries) },
      { ...common, variant: 'findByOffset, 64 in flight', run: () => this.lookUp(queries, 64) },
      {
        ...common,
        variant: `findByOffsets, batches of ${BATCH}`,
        run: () => this.#lookUpBatches(queries),
      },
      {
        ...common,
        variant: `findByOffsetsInto, batches of ${BATCH}`,
        run: () => this.#lookUpColumns(queries),
      },
    ]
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

  async lookUp(queries: readonly LookupQuery[], inFlight: number): Promise<Round> {
    const answers = new Answers()
    const latencies = new Latencies()
    const elapsedMs = await callInFlight(queries.length, inFlight, latencies, async i => {
      const { topicPartition, offset } = queries[i]
      check(await this.store.findByOffset(topicPartition, offset), queries[i], answers)
    })
    return { operations: queries.length, elapsedMs, answers, latencies }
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

/** The handle of each query's partition; there is one for a partition. */
function handlesOf<H>(queries: readonly LookupQuery[], make: (tp: TopicPartition) => H): H[] {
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
async function fill(folder: string, context: BenchContext): Promise<Group[]> {
  await using store = await openStore(folder, { durability: 'os' })
  const partitionsPerShard = sized(context, 125, 10)
  const extents = Math.ceil(context.rows / SHARDS / partitionsPerShard)
  const committer = new Committer(store, partitionsPerShard, GROUP_PARTITIONS)
  const commits = committer.groups.length * extents
  await committer.preregister(commits)
  await callInFlight(commits, FILL_IN_FLIGHT, new Latencies(), i =>
    committer.commit(i, new Answers()),
  )
  return committer.groups
}
