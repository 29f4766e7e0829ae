/** The calls by which Waymark and its peers read a filled store. Each call checks its answers. */
import { setImmediate } from 'node:timers/promises'
import type { MetastoreOptions } from '../../src/index.ts'
import type { Answers } from '../harness/answers.ts'
import type { Counts } from '../harness/counts.ts'
import { ExtentColumns, type Metastore, MetastoreError } from '../harness/measured-store.ts'
import { loadPeer } from '../store/peers/peers.ts'
import { baseOffsetOf, partitionsOf, type Shape, sizeOf, timestampOf } from './extents.ts'
import { openMetastore } from './filled-stores.ts'
import { extentOf, newKey, writeKey } from './peer-rows.ts'
import type { Queries } from './queries.ts'

/** Queries in a batch, callers in flight, and synchronous calls between turns of the event loop. */
export const BATCH = 64
export const LIST_ROWS = 100
export const BLOCKS_MISSED = 'blocks missed'
export const LOOKUPS = {
  sync: 'findByOffsetSync',
  columns: `findByOffsetsInto of ${BATCH}`,
  many: `findByOffset, ${BATCH} callers`,
  one: 'findByOffset, one caller',
} as const

/** The partitions of a fetch and the budget of each, which is enough for about 4 and 35 extents. */
export const FETCHES = {
  fetch: { partitions: 10, maxBytes: 100_000 },
  replay: { partitions: 50, maxBytes: 1024 * 1024 },
} as const
/** The default of Kafka's brokers, which no fetch here reaches. */
const FETCH_BYTES_MAX = 55 * 1024 * 1024

/** Find an extent by offset or by time, fetch, list LIST_ROWS extents, or walk a whole partition. */
export type Task = 'lookup' | 'timestamp' | 'list' | 'sum' | keyof typeof FETCHES

type Call = (queries: Queries, answers: Answers) => Promise<void>
type Ask<T> = (queries: Queries, i: number, answers: Answers) => T

export interface Reads {
  /** For each task, the store's calls by name. */
  readonly calls: Readonly<Record<Task, Readonly<Record<string, Call>>>>
  shardOf(partition: number): number
  counts(): Promise<Counts>
}

export function rowsOf(task: Task, { length }: Shape): number {
  return task === 'list' ? Math.min(LIST_ROWS, length) : task === 'sum' ? length : 1
}

/** The queries that make one call. */
export function widthOf(task: Task): number {
  return task === 'fetch' || task === 'replay' ? FETCHES[task].partitions : 1
}

/** Checks that a plan begins at its query, and ends at its budget or at the end of the log. */
export function checkPlan(
  extents: readonly { baseOffset: number; sizeBytes: number }[],
  { partitions, indexes }: Queries,
  at: number,
  { maxBytes, length }: { maxBytes: number; length: number },
  answers: Answers,
): void {
  let sizeBytes = 0
  for (const extent of extents) sizeBytes += extent.sizeBytes
  const last = extents[extents.length - 1]
  const end = indexes[at] + extents.length
  const isFull = sizeBytes - last.sizeBytes < maxBytes && (sizeBytes >= maxBytes || end === length)
  answers.expect(isFull ? last.baseOffset : -1, baseOffsetOf(partitions[at], end - 1))
}

export async function waymarkReads(
  folder: string,
  shape: Shape,
  options: Partial<MetastoreOptions>,
): Promise<Reads> {
  const store = await openMetastore(folder, options)
  const all = partitionsOf(shape.partitions)
  const handles = all.map(({ topicId, partition }) => store.partition(topicId, partition))
  const lookUp: Ask<Promise<void>> = async ({ partitions, offsets, baseOffsets }, i, answers) => {
    const found = await handles[partitions[i]].findByOffset(offsets[i])
    answers.expect(found.baseOffset, baseOffsets[i])
  }
  const limit = rowsOf('list', shape)
  const calls: Reads['calls'] = {
    lookup: {
      [LOOKUPS.sync]: synchronous(({ partitions, offsets, baseOffsets }, i, answers) => {
        const found = handles[partitions[i]].findByOffsetSync(offsets[i])
        answers.expect(found.baseOffset, baseOffsets[i])
      }),
      [LOOKUPS.columns]: inColumns(store, shape),
      [LOOKUPS.many]: awaited(BATCH, lookUp),
      [LOOKUPS.one]: awaited(1, lookUp),
    },
    timestamp: {
      findByTimestamp: awaited(BATCH, async ({ partitions, indexes, baseOffsets }, i, answers) => {
        const timestamp = timestampOf(partitions[i], indexes[i])
        const found = await store.findByTimestamp(all[partitions[i]], timestamp)
        answers.expect(found.baseOffset, baseOffsets[i])
      }),
    },
    list: {
      listExtents: awaited(1, async ({ partitions, indexes, offsets }, i, answers) => {
        const query = { minOffset: offsets[i], limit }
        const { extents } = await store.listExtents(all[partitions[i]], query)
        const expected = baseOffsetOf(partitions[i], indexes[i] + limit - 1)
        answers.expect(extents[limit - 1].baseOffset, expected)
      }),
    },
    sum: sums(store, shape),
    fetch: fetches(store, shape, 'fetch'),
    replay: fetches(store, shape, 'replay'),
  }
  return {
    calls,
    shardOf: partition => store.shardOf(all[partition]),
    async counts() {
      const { blockMisses, fetches } = (await store.status()).storage
      return { [BLOCKS_MISSED]: blockMisses, 'bucket reads': fetches }
    },
  }
}

function inColumns(store: Metastore, shape: Shape): Call {
  const all = partitionsOf(shape.partitions).map(one => store.route(one))
  const routes = Array.from({ length: BATCH }, () => all[0])
  const wanted = new Float64Array(BATCH)
  const found = new ExtentColumns(BATCH)
  return async ({ count, partitions, offsets, baseOffsets }, answers) => {
    for (let first = 0; first < count; first += BATCH) {
      for (let row = 0; row < BATCH; row++) {
        routes[row] = all[partitions[first + row]]
        wanted[row] = offsets[first + row]
      }
      await store.findByOffsetsInto(routes, wanted, found)
      for (let row = 0; row < BATCH; row++) {
        answers.expect(found.baseOffsets[row], baseOffsets[first + row])
      }
      await setImmediate()
    }
  }
}

function fetches(store: Metastore, shape: Shape, task: keyof typeof FETCHES): Record<string, Call> {
  const all = partitionsOf(shape.partitions).map(one => store.route(one))
  const { partitions: width, maxBytes } = FETCHES[task]
  const limits = { maxBytes, length: shape.length }
  const ask: Ask<Promise<void>> = async (queries, i, answers) => {
    const requests = []
    for (let at = i * width; at < (i + 1) * width; at++) {
      const topicPartition = all[queries.partitions[at]]
      requests.push({ topicPartition, offset: queries.offsets[at], maxBytes })
    }
    const plans = await store.planFetch(requests, { maxBytes: FETCH_BYTES_MAX, awaitWrites: false })
    for (const [n, plan] of plans.entries()) {
      if (plan instanceof Error) throw plan
      checkPlan(plan.extents, queries, i * width + n, limits, answers)
    }
  }
  return { [`planFetch of ${width} partitions`]: awaited(BATCH, ask) }
}

/** The calls that read all extents of a partition, and return little. */
function sums(store: Metastore, shape: Shape): Record<string, Call> {
  const all = partitionsOf(shape.partitions)
  // The store walks from the nearer end, so two calls around the middle read all extents.
  const middle = [-1, 1].map(step => (shape.length >> 1) + step)
  const bytes: number[][] = []
  const bytesFrom = (partition: number, first: number): number => {
    let sum = 0
    for (let index = first; index < shape.length; index++) sum += sizeOf(partition, index)
    return sum
  }
  return {
    getCompactionInfo: awaited(1, async ({ partitions }, i, answers) => {
      const spec = { topicPartition: all[partitions[i]], tombstoneRemovalBound: 0 }
      const [info] = await store.getCompactionInfo([spec])
      if (info instanceof MetastoreError) throw info
      answers.expect(info.earliestDirtyTimestamp ?? -1, timestampOf(partitions[i], 0))
    }),
    getLevelingInfo: awaited(1, async ({ partitions }, i, answers) => {
      const limits = { minExtentBytes: 100_000, maxRangeBytes: 1e12 }
      const [info] = await store.getLevelingInfo([
        { topicPartition: all[partitions[i]], ...limits },
      ])
      if (info instanceof MetastoreError) throw info
      answers.expect(info.ranges[0].extentCount, shape.length)
    }),
    getOffsetForBytes: awaited(1, async ({ partitions }, i, answers) => {
      const partition = partitions[i]
      bytes[partition] ??= middle.map(index => bytesFrom(partition, index))
      for (const [at, index] of middle.entries()) {
        const offset = await store.getOffsetForBytes(all[partition], bytes[partition][at])
        answers.expect(offset, baseOffsetOf(partition, index))
      }
    }),
  }
}

/** All synchronous seeks of a peer. Only lmdb is compared in walks and fetches (lmdb-reads.ts). */
export async function peerReads(name: string, folder: string): Promise<Reads> {
  const store = await loadPeer(name, true).open(folder)
  const key = newKey()
  const baseOffsetIn = (value: Uint8Array | undefined): number =>
    value ? extentOf(value).baseOffset : -1
  const lookup: Record<string, Call> = {}
  for (const seek of store.seeks().filter(one => 'now' in one)) {
    lookup[seek.variant] = synchronous(({ partitions, offsets, baseOffsets }, i, answers) => {
      const value = seek.now(writeKey(key, partitions[i], offsets[i]))
      answers.expect(baseOffsetIn(value), baseOffsets[i])
    })
  }
  return peerReadsOf({ lookup })
}

export function peerReadsOf(own: Partial<Reads['calls']>): Reads {
  const calls = { lookup: {}, timestamp: {}, list: {}, sum: {}, fetch: {}, replay: {}, ...own }
  return { calls, shardOf: () => 0, counts: async () => ({}) }
}

/** The event loop gets a turn now and then, as in a server. */
export function synchronous(ask: Ask<void>): Call {
  return async (queries, answers) => {
    for (let i = 0; i < queries.count; i++) {
      ask(queries, i, answers)
      if (i % BATCH === BATCH - 1) await setImmediate()
    }
  }
}

function awaited(callers: number, ask: Ask<Promise<void>>): Call {
  return async (queries, answers) => {
    let next = 0
    const caller = async (): Promise<void> => {
      for (let calls = 1; next < queries.count; calls++) {
        await ask(queries, next++, answers)
        if (calls % BATCH === 0) await setImmediate()
      }
    }
    await Promise.all(Array.from({ length: callers }, caller))
  }
}
