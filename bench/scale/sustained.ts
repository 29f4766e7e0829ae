/**
 * Durable commits to a new store of one shard, until its last compaction has ended, beside RocksDB.
 * A round is long enough for several flushes and compactions, so there is only one unless builds
 * are compared.
 *
 * RocksDB gets only the extents, in one synced batch for an extent of each partition. It checks no
 * offsets and has no rows of objects, whose live bytes Waymark's retention also counts.
 */
import type { Answers } from '../harness/answers.ts'
import { counted } from '../harness/counts.ts'
import { callInFlight } from '../harness/in-flight.ts'
import type { Case, Round } from '../harness/measure.ts'
import { getU32be } from '../harness/measured-store.ts'
import { sized } from '../store/context.ts'
import type { BulkWrites, KeyValueStore } from '../store/peers/key-value-store.ts'
import { loadPeer, ROCKSDB } from '../store/peers/peers.ts'
import { settle, untilIdle } from './background.ts'
import type { ScaleContext } from './context.ts'
import { cpuRound } from './cpu-round.ts'
import {
  append,
  appendMixed,
  baseOffsetOf,
  groupsOf,
  layoutsOf,
  OBJECT_PARTITIONS,
  partitionsOf,
} from './extents.ts'
import { openMetastore } from './filled-stores.ts'
import { newKey, newRows, writeKey, writeRow } from './peer-rows.ts'
import { checkOffsets, inFolder } from './write-workloads.ts'

/** A busy broker's object has extents of so many partitions. */
const WIDE = 200
const TRUNCATIONS_IN_FLIGHT = 64

/** All numbers but the first two count the extents of one partition. */
interface Load {
  readonly partitions: number
  /** The extents of an object. */
  readonly width: number
  /** With retention: these are added before the round, and so many stay after each step. */
  readonly kept: number
  /** The round adds `steps` times `step` extents. */
  readonly step: number
  readonly steps: number
}

/** The extents of a partition from one index to before another. */
type Span = readonly [from: number, end: number]

interface Writer {
  append(span: Span): Promise<unknown>
  /** Removes the span, with which each partition begins. */
  truncate(span: Span): Promise<unknown>
  /** Flushes, and waits for compactions. */
  settle(): Promise<unknown>
}

type Truncation = (bulk: BulkWrites, partition: number, span: Span) => void

const [lowKey, highKey] = [newKey(), newKey()]
/** RocksDB's ways to truncate a partition. A key has the last offset of its extent. */
const TRUNCATIONS: Readonly<Record<string, Truncation>> = {
  'a range deletion for each partition': (bulk, partition, [from, end]) =>
    bulk.deleteRange(
      writeKey(lowKey, partition, baseOffsetOf(partition, from)),
      writeKey(highKey, partition, baseOffsetOf(partition, end)),
    ),
  'a delete for each extent': (bulk, partition, [from, end]) => {
    for (let index = from; index < end; index++) {
      bulk.delete(writeKey(lowKey, partition, baseOffsetOf(partition, index + 1) - 1))
    }
  },
}

export function runSustained(context: ScaleContext): Promise<void> {
  return compare(context, 'sustained', appendsOf(context, OBJECT_PARTITIONS))
}

export function runWideObjects(context: ScaleContext): Promise<void> {
  return compare(context, 'wide-objects', appendsOf(context, WIDE))
}

/** A broker's steady state: for each extent that is added, the oldest one is removed. */
export function runSteadyState(context: ScaleContext): Promise<void> {
  const [step, steps] = [sized(context, 50, 2), sized(context, 10, 3)]
  const load = { ...appendsOf(context, WIDE), kept: step * steps, step, steps }
  return compare(context, 'steady-state', load)
}

function appendsOf(context: ScaleContext, width: number): Load {
  const [partitions, step] = [sized(context, 2000, 2 * width), sized(context, 1000, 4)]
  return { partitions, width, kept: 0, step, steps: 1 }
}

async function compare(context: ScaleContext, workload: string, load: Load): Promise<void> {
  const caseOf = (
    variant: string,
    work: (folder: string, answers: Answers) => Promise<Round>,
  ): Case => ({
    ...{ workload, variant, unit: 'extents' },
    run: answers => inFolder(context, folder => work(folder, answers)),
  })
  const batches = `synced batches of ${load.partitions} rows`
  const ways: [string, Truncation?][] =
    load.kept === 0
      ? [[batches]]
      : Object.entries(TRUNCATIONS).map(([name, way]) => [`${batches}, ${name}`, way])
  const peers = ways.map(([variant, truncation]) => ({
    ...caseOf(variant, (folder, answers) => writeRocksdb(folder, load, answers, truncation)),
    store: ROCKSDB,
  }))
  const calls = `addObjects of ${load.width} extents${load.kept === 0 ? '' : ', setStartOffset'}`
  await context.measure(
    caseOf(calls, (folder, answers) => writeWaymark(folder, load, answers)),
    ...(context.peers.includes(ROCKSDB) ? peers : []),
  )
}

async function roundOf(writer: Writer, { partitions, kept, step, steps }: Load): Promise<Round> {
  if (kept > 0) {
    await writer.append([0, kept])
    await writer.settle()
  }
  const work = async (): Promise<void> => {
    for (let added = 0; added < step * steps; added += step) {
      await writer.append([kept + added, kept + added + step])
      if (kept > 0) await writer.truncate([added, added + step])
    }
    await writer.settle()
  }
  return counted(() => cpuRound(partitions * step * steps, work))
}

function finalSpanOf({ kept, step, steps }: Load): Span {
  return [kept === 0 ? 0 : step * steps, kept + step * steps]
}

async function writeWaymark(folder: string, load: Load, answers: Answers): Promise<Round> {
  await using store = await openMetastore(folder, { shards: 1 })
  const partitions = partitionsOf(load.partitions)
  const groups = groupsOf(store, load.partitions, load.width)
  // With fixed groups, neighbouring truncations would share nearly all their rows of objects.
  const layouts = load.kept > 0 ? layoutsOf(load.partitions, load.width) : undefined
  const writer: Writer = {
    append: span => (layouts ? appendMixed(store, layouts, span) : append(store, groups, span)),
    truncate: ([, end]) =>
      callInFlight(partitions.length, TRUNCATIONS_IN_FLIGHT, i =>
        store.setStartOffset(partitions[i], baseOffsetOf(i, end), { overload: 'wait' }),
      ),
    settle: () => settle(store),
  }
  const round = await roundOf(writer, load)
  await checkOffsets(store, groups, finalSpanOf(load), answers)
  const { flushedBytes, compactedBytes } = (await store.status()).storage
  const written = { 'MB flushed': flushedBytes / 1e6, 'MB compacted': compactedBytes / 1e6 }
  return { ...round, details: { ...round.details, ...written } }
}

/** The rows come in the order of time, as Waymark's do. */
async function writeRocksdb(
  folder: string,
  load: Load,
  answers: Answers,
  truncation?: Truncation,
): Promise<Round> {
  const peer = loadPeer(ROCKSDB, true)
  const [row] = newRows(1)
  let store = await peer.open(folder, true)
  const forAll = (write: (bulk: BulkWrites, partition: number) => void): void => {
    const bulk = store.bulk as BulkWrites
    for (let partition = 0; partition < load.partitions; partition++) write(bulk, partition)
    bulk.commit()
  }
  const writer: Writer = {
    async append([from, end]) {
      for (let index = from; index < end; index++) {
        forAll((bulk, partition) => {
          writeRow(row, partition, index)
          bulk.put(row.key, row.value)
        })
      }
    },
    truncate: async span => forAll((bulk, partition) => truncation?.(bulk, partition, span)),
    // The binding flushes only when it opens a store.
    async settle() {
      await store.close()
      store = await peer.open(folder, true)
      await untilIdle(50)
    },
  }
  const round = await roundOf(writer, load)
  checkEnds(store, load, answers)
  await store.close()
  return round
}

/** Each partition begins and ends with the right extent. */
function checkEnds(store: KeyValueStore, load: Load, answers: Answers): void {
  const [seek] = store.seeks().filter(call => 'now' in call)
  const [from, end] = finalSpanOf(load)
  for (let partition = 0; partition < load.partitions; partition++) {
    const baseOffsetAt = (offset: number): number | undefined => {
      const value = seek.now(writeKey(lowKey, partition, offset))
      return value && getU32be(value, 0)
    }
    const last = baseOffsetOf(partition, end - 1)
    answers.expect(baseOffsetAt(0) ?? -1, baseOffsetOf(partition, from))
    answers.expect(baseOffsetAt(last) ?? -1, last)
  }
}
