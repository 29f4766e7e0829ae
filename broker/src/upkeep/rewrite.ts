/**
 * Writes extents of one shard into new objects, and replaces the old ones by them.
 *
 * Invariants
 *  1. No byte of a batch changes, and only batches below the start of their log are left out.
 *  2. A partition's epoch is read before its extents are looked up. The replacement carries it and
 *     the leader's term, so it cannot undo a compaction, nor come from a deposed leader.
 *  3. Bytes from the bucket are checked first: damage on their way must not replace a good copy.
 *  4. Only the replacement changes anything. Before it the job may end at any step.
 *  5. Many extents take several replacements, each of which is right by itself.
 *  6. An unreadable extent and a refused partition stay as they are, and hold up no others. The
 *     pass gets their errors, so that the rule goes on too.
 */
import { type Extent, MetastoreError, type PartitionEpoch } from 'waymark'
import { nextTurn } from 'waymark/internal'
import { inTurns, STEP_ITEMS, type Walk } from '../base/in-slices.ts'
import { sorting } from '../base/sorting.ts'
import { TURNS } from '../base/turns.ts'
import { inParts } from '../base/write-room.ts'
import { cutBatches, intactEnd, isWhole } from '../log/producers/stored-batches.ts'
import { orNothing } from '../log/read/time-search.ts'
import { RecordBatch } from '../protocol/record-batch.ts'
import { type Job, TURN_EXTENTS_MAX } from './job.ts'
import { joinedRange } from './joining.ts'
import type { LedPartition, UpkeepParts } from './parts.ts'
import type { Pass } from './pass.ts'
import { AS_UPKEEP } from './read-options.ts'
import { mayBeOfOnePartition } from './refused-commits.ts'
import { byPartition, type WrittenExtent } from './rewritten-objects.ts'

/** The layout and replacement of an extent count as so many batches of objectBatchesMax. */
export const EXTENT_WORK = 6
/** The checksums of so many bytes are computed in one go. They count as the items of a walk. */
const CHECKED_BYTES = 64 * 1024
const BYTES_AN_ITEM = 256

/** An extent that is to be rewritten, perhaps with bytes that are at hand. */
export interface Source extends Extent {
  /** From the bucket, and not checked yet. */
  bytes?: Buffer | undefined
  /** Its batches, known to be good. */
  pieces?: readonly Uint8Array[] | undefined
}

export class Rewrite {
  /** After commit(): the partitions that had an unreadable extent, or were refused. */
  readonly failed: Set<LedPartition> = new Set()
  readonly #broker: UpkeepParts
  readonly #pass: Pass
  readonly #job: Job
  readonly #epochs: ReadonlyMap<LedPartition, number>
  readonly #groups: { partition: LedPartition; sources: Source[]; startOffset: number }[] = []

  private constructor(
    broker: UpkeepParts,
    pass: Pass,
    job: Job,
    epochs: ReadonlyMap<LedPartition, number>,
  ) {
    this.#broker = broker
    this.#pass = pass
    this.#job = job
    this.#epochs = epochs
  }

  /** Call it before the extents of these partitions are looked up. */
  static async begin(
    broker: UpkeepParts,
    pass: Pass,
    job: Job,
    partitions: readonly LedPartition[],
  ): Promise<Rewrite> {
    return new Rewrite(broker, pass, job, await epochsOf(broker, partitions))
  }

  /**
   * Makes one extent of neighbours.
   * @param partition one of those of begin()
   * @param startOffset of the log, if a lone extent is to lose the batches below it
   */
  add(partition: LedPartition, sources: Source[], startOffset = 0): void {
    if (this.#epochs.has(partition)) this.#groups.push({ partition, sources, startOffset })
  }

  /**
   * @param movesAll also extents that stay as they are get a new object, to free the old one
   * @throws MetastoreError when the bucket or the shard fails; CONFLICT in another term
   */
  async commit(movesAll: boolean): Promise<void> {
    const all = this.#groups.flatMap(({ sources }) => sources)
    const missing = all.filter(({ bytes, pieces }) => bytes === undefined && pieces === undefined)
    const failures = new Map<string, unknown>()
    const read = await this.#job.read(missing, failures)
    for (const [i, bytes] of read.entries()) missing[i].bytes = bytes
    if (failures.size > 0) await inTurns(this.#noteUnreadable(failures))
    await inTurns(this.#check(all))
    const extents = await inTurns(this.#join(movesAll))
    // Neighbouring partitions stay in the same objects, where one GET reads them.
    const sorted = await inTurns(sorting(extents, byPartition))
    for (const some of inParts(sorted, this.#broker.options.objectBatchesMax, () => EXTENT_WORK)) {
      await this.#replace(some)
    }
  }

  /** @param failures by object id */
  *#noteUnreadable(failures: ReadonlyMap<string, unknown>): Walk {
    for (const error of failures.values()) this.#pass.noteFailure(error)
    for (const { partition, sources } of this.#groups) {
      if (sources.some(({ objectId }) => failures.has(objectId))) this.failed.add(partition)
      yield sources.length
    }
  }

  /** Gives each source its pieces. One that is damaged or gone stays without, and in its place. */
  *#check(sources: readonly Source[]): Walk {
    for (const source of sources) {
      const { bytes, objectId, baseOffset } = source
      if (bytes === undefined) continue
      let intactBytes = 0
      for (let until = CHECKED_BYTES; until < bytes.length; until += CHECKED_BYTES) {
        intactBytes = intactEnd(bytes, intactBytes, until)
        // The check has stopped at a damaged batch, which isWhole() finds again.
        if (intactBytes < until) break
        yield CHECKED_BYTES / BYTES_AN_ITEM
      }
      if (isWhole(bytes, source, intactBytes)) source.pieces = [bytes]
      else {
        const message = `the extent at offset ${baseOffset} in object/${objectId} is corrupt`
        this.#pass.failures.push(new Error(message))
      }
      yield 1 + bytes.length / BYTES_AN_ITEM
    }
  }

  /** The new extents. */
  *#join(movesAll: boolean): Walk<WrittenExtent[]> {
    const extents: WrittenExtent[] = []
    for (const { partition: topicPartition, sources, startOffset } of this.#groups) {
      for (const run of loadedRuns(sources)) {
        const pieces = run.flatMap(source => source.pieces ?? [])
        const whole = { topicPartition, ...joinedRange(run), pieces }
        const extent = trimmed(whole, startOffset)
        if (movesAll || run.length > 1 || extent !== whole) extents.push(extent)
      }
      yield sources.length
    }
    return extents
  }

  async #replace(extents: readonly WrittenExtent[]): Promise<void> {
    const isMany = extents.length > STEP_ITEMS
    if (isMany) await TURNS.later()
    const objects = await this.#job.put(extents)
    if (isMany) await TURNS.later()
    const partitions = new Set(extents.map(({ topicPartition }) => topicPartition as LedPartition))
    const expectedEpochs = Array.from(partitions, (topicPartition): PartitionEpoch => {
      return { topicPartition, epoch: this.#epochs.get(topicPartition) as number }
    })
    const { fence } = this.#groups[0].partition
    const options = { skipRefused: true, signal: this.#job.signal }
    try {
      await fence.replaceObjects(this.#broker.store, { objects, expectedEpochs }, options)
    } catch (error) {
      if (!mayBeOfOnePartition(error)) throw error
      if (partitions.size > 1 && !(await this.#areDeleted(extents))) {
        return await this.#replaceHalves(extents, [...partitions])
      }
      for (const partition of partitions) this.failed.add(partition)
      this.#pass.noteFailure(error)
    }
  }

  /** Each half is uploaded again, because an object's footer must agree with its extents. */
  async #replaceHalves(
    extents: readonly WrittenExtent[],
    partitions: LedPartition[],
  ): Promise<void> {
    const middle = partitions[partitions.length >> 1]
    const at = extents.findIndex(({ topicPartition }) => topicPartition === middle)
    await this.#replace(extents.slice(0, at))
    await this.#replace(extents.slice(at))
  }

  /** The metastore refuses a replacement of only deleted records, and would refuse each half. */
  async #areDeleted(extents: readonly WrittenExtent[]): Promise<boolean> {
    for (const { topicPartition, lastOffset } of extents) {
      const offsets = await orNothing(this.#broker.store.getOffsets(topicPartition, AS_UPKEEP))
      if (offsets !== undefined && lastOffset >= offsets.startOffset) return false
      if (!TURNS.hasTime()) await TURNS.later()
    }
    return true
  }
}

/** Partitions that the metastore does not have are left out. */
export async function epochsOf(
  { store }: UpkeepParts,
  partitions: readonly LedPartition[],
): Promise<Map<LedPartition, number>> {
  const epochs = new Map<LedPartition, number>()
  for (let at = 0; at < partitions.length; at += TURN_EXTENTS_MAX) {
    if (at > 0) await nextTurn()
    const some = partitions.slice(at, at + TURN_EXTENTS_MAX)
    const specs = some.map(topicPartition => ({ topicPartition, minExtentBytes: 0 }))
    for (const [i, answer] of (await store.getLevelingInfo(specs, AS_UPKEEP)).entries()) {
      const info = unlessGone(answer)
      if (info !== undefined) epochs.set(some[i], info.epoch)
    }
  }
  return epochs
}

/** One answer of a call about many partitions. undefined: there is no such partition or offset. */
export function unlessGone<T>(answer: T | MetastoreError): T | undefined {
  if (!(answer instanceof MetastoreError)) return answer
  if (answer.code === 'MISSING_PARTITION' || answer.code === 'OUT_OF_RANGE') return undefined
  throw answer
}

/** The parts of a group between its sources without pieces. */
function loadedRuns(sources: readonly Source[]): Source[][] {
  const runs: Source[][] = [[]]
  for (const source of sources) {
    if (source.pieces === undefined) runs.push([])
    else runs[runs.length - 1].push(source)
  }
  return runs.filter(run => run.length > 0)
}

/**
 * An extent of one piece without its batches below the start; the same if it has none. The
 * metastore takes a new first offset only below the start, so the batch of the last deleted record
 * stays.
 */
function trimmed(extent: WrittenExtent, startOffset: number): WrittenExtent {
  if (startOffset <= extent.baseOffset) return extent
  const bytes = extent.pieces[0] as Buffer
  const { batches } = cutBatches(bytes, startOffset - 1, Number.POSITIVE_INFINITY, true)
  if (batches.length === bytes.length) return extent
  const first = batches.length === 0 ? startOffset : new RecordBatch(batches).baseOffset
  return { ...extent, baseOffset: Math.min(first, startOffset - 1), pieces: [batches] }
}
