/**
 * The calls that the workload `mixed` times. Each has a loop of its own, as in a real program: a
 * shared loop would itself be slower where it has seen all of them.
 */
import assert from 'node:assert/strict'
import type { Metastore, TopicPartition } from '../../../src/index.ts'
import type { Answers } from '../../harness/answers.ts'
import { callInFlight } from '../../harness/in-flight.ts'
import { ExtentColumns, getU32be } from '../../harness/measured-store.ts'
import { Committer, EXTENT_OFFSETS } from '../support/committer.ts'
import { handlesOf, type LookupQuery } from '../support/lookup-extents.ts'

export const RECORD_KIND = 'mixed'
/** The records of a partition. Their keys are their numbers. */
const RECORDS = 100
const BATCH = 64
const SCAN_ROWS = 10
const COMMITS_IN_FLIGHT = 64
/** The partitions of each shard that get commits. They follow those that are looked up. */
const COMMIT_PARTITIONS = 10

export interface Scene {
  readonly store: Metastore
  readonly queries: readonly LookupQuery[]
  /** How many partitions of each shard the queries have. */
  readonly partitionsPerShard: number
}

export interface Loop {
  /** Makes `count` operations, a multiple of 64 and at most one for each query. */
  run(count: number, answers: Answers): Promise<void> | void
}

interface TimedCall {
  readonly unit: string
  /** Operations of a round. */
  readonly count: number
  loopOf(scene: Scene): Loop
}

export const TIMED_CALLS: Readonly<Record<string, TimedCall>> = {
  findByOffsetSync: { unit: 'lookups', count: 128_000, loopOf: syncLookups },
  findByOffset: { unit: 'lookups', count: 128_000, loopOf: awaitedLookups },
  findByOffsetsInto: { unit: 'lookups', count: 128_000, loopOf: columnLookups },
  addObjects: { unit: 'commits', count: 3200, loopOf: commits },
  'records().scan': { unit: 'scans', count: 12_800, loopOf: recordScans },
  listExtents: { unit: 'scans', count: 12_800, loopOf: extentScans },
}

/** Answers are stored here: V8 does not even make an object that nobody keeps. */
const kept: unknown[] = new Array(8).fill(null)

const baseOf = (offset: number): number => offset - (offset % EXTENT_OFFSETS)

function syncLookups({ store, queries }: Scene): Loop {
  const partitions = handlesOf(queries, tp => store.partition(tp.topicId, tp.partition))
  return {
    run(count, answers) {
      for (let i = 0; i < count; i++) {
        const found = partitions[i].findByOffsetSync(queries[i].offset)
        answers.expect(found.baseOffset, baseOf(queries[i].offset))
        kept[i & 7] = found
      }
    },
  }
}

function awaitedLookups({ store, queries }: Scene): Loop {
  return {
    async run(count, answers) {
      for (let i = 0; i < count; i++) {
        const found = await store.findByOffset(queries[i].topicPartition, queries[i].offset)
        answers.expect(found.baseOffset, baseOf(queries[i].offset))
        kept[i & 7] = found
      }
    },
  }
}

function columnLookups({ store, queries }: Scene): Loop {
  const routes = handlesOf(queries, tp => store.route(tp))
  const offsets = Float64Array.from(queries, ({ offset }) => offset)
  const found = new ExtentColumns(BATCH)
  return {
    async run(count, answers) {
      for (let at = 0; at < count; at += BATCH) {
        const wanted = offsets.subarray(at, at + BATCH)
        await store.findByOffsetsInto(routes.slice(at, at + BATCH), wanted, found)
        for (let i = 0; i < BATCH; i++) answers.expect(found.baseOffsets[i], baseOf(wanted[i]))
      }
    },
  }
}

function commits({ store, partitionsPerShard }: Scene): Loop {
  const committer = new Committer(store, COMMIT_PARTITIONS, COMMIT_PARTITIONS, partitionsPerShard)
  return {
    async run(count, answers) {
      await callInFlight(count, COMMITS_IN_FLIGHT, i => committer.commit(i, answers))
    },
  }
}

function recordScans({ store, queries }: Scene): Loop {
  const records = store.records(RECORD_KIND)
  const keys = Array.from({ length: RECORDS - SCAN_ROWS }, (_, row) => keyOf(row))
  return {
    async run(count, answers) {
      for (let i = 0; i < count; i++) {
        const first = i % keys.length
        const range = { gte: keys[first], limit: SCAN_ROWS }
        let row = first
        for await (const entry of records.scan(queries[i].topicPartition, range)) {
          if (getU32be(entry.value, 0) !== row++) assert.fail('a wrong answer: another row')
          kept[i & 7] = entry
        }
        answers.expect(row - first, SCAN_ROWS)
      }
    },
  }
}

function extentScans({ store, queries }: Scene): Loop {
  return {
    async run(count, answers) {
      for (let i = 0; i < count; i++) {
        const { topicPartition, offset: minOffset } = queries[i]
        const { extents } = await store.listExtents(topicPartition, { minOffset, limit: SCAN_ROWS })
        answers.expect(extents[0].baseOffset, baseOf(minOffset))
        kept[i & 7] = extents
      }
    },
  }
}

function keyOf(row: number): Buffer {
  const key = Buffer.alloc(32)
  key.writeUInt32BE(row)
  return key
}

/** Puts the rows for recordScans(). A value begins with its row's number, as its key does. */
export function putRecords(store: Metastore, partition: TopicPartition): Promise<void> {
  const rows = Array.from({ length: RECORDS }, (_, row) => keyOf(row))
  const puts = rows.map(key => ({ type: 'put' as const, key, value: key }))
  return store.records(RECORD_KIND).batch(partition, puts)
}
