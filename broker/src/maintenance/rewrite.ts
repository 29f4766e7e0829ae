/**
 * Writes extents into new objects, and replaces the old ones by them.
 *
 * Invariants
 *  1. A new extent has the offsets, the records and the greatest time of the old ones. Only records
 *     below the start of their log are left out.
 *  2. A partition's epoch is read before its extents are looked up, or must be 0. The replacement
 *     carries it and passes the partition's fence, so it cannot undo a compaction.
 *  3. Bytes from the bucket are checked first: damage on their way must not replace a good copy.
 *  4. Only the replacement changes anything. Before it the job may end at any step.
 *  5. Many extents take several replacements, each of which is right by itself and has one shard.
 *  6. An unreadable extent, a refused partition and a failing shard stay as they are, and hold up
 *     no others.
 */
import { type Extent, MetastoreError } from 'waymark'
import { mapConcurrent, nextTurn } from 'waymark/internal'
import { groupBy } from '../base/group-by.ts'
import { inTurns, STEP_ITEMS, type Walk } from '../base/in-slices.ts'
import { sorting } from '../base/sorting.ts'
import { TURNS } from '../base/turns.ts'
import { inParts } from '../base/write-room.ts'
import { cutBatches } from '../log/producers/stored-batches.ts'
import { orNothing } from '../log/read/time-search.ts'
import { RecordBatch } from '../protocol/record-batch.ts'
import type { BasePass } from './base-pass.ts'
import { isMissing, type Job } from './job.ts'
import { byPartition, lengthOf, type WrittenExtent } from './layout.ts'
import type { Host, MaintainedPartition } from './parts.ts'
import { mayBeOfOnePartition } from './refused-commits.ts'
import { joinedRange, splitUnless } from './runs.ts'

/** The main thread works on so many extents at a time. Clients wait meanwhile. */
export const TURN_EXTENTS_MAX = 1000
const SHARDS_AT_ONCE = { limit: 4, keepGoing: true }

/** An extent that is to be rewritten, perhaps with bytes that are at hand. */
export interface Source extends Extent {
  /** From the bucket, and not checked yet. */
  bytes?: Buffer | undefined
  /** The extent's verified batches. A source that lacks them after commit() has stayed. */
  pieces?: readonly Uint8Array[] | undefined
  /** It has stayed for an error of the bucket, and is not known to be lost or corrupt. */
  hasOutage?: boolean
}

interface Joined extends WrittenExtent {
  readonly topicPartition: MaintainedPartition
  readonly sourceCount: number
}

export class Rewrite {
  /** The partitions whose replacements have not all succeeded. */
  readonly unfinished: Set<MaintainedPartition> = new Set()
  readonly #host: Host
  readonly #pass: BasePass
  readonly #job: Job
  readonly #epochs: ReadonlyMap<MaintainedPartition, number>
  readonly #groups: { partition: MaintainedPartition; sources: Source[]; start: number }[] = []

  /** @param epochs from epochsOf(), before the extents of these partitions are looked up */
  constructor(pass: BasePass, job: Job, epochs: ReadonlyMap<MaintainedPartition, number>) {
    this.#host = pass.host
    this.#pass = pass
    this.#job = job
    this.#epochs = epochs
  }

  /** Makes one extent of neighbours, without the batches below `start`. */
  add(partition: MaintainedPartition, sources: Source[], start = 0): void {
    if (!this.#epochs.has(partition)) return
    this.#groups.push({ partition, sources, start })
    this.unfinished.add(partition)
  }

  /**
   * @param movesAll also an extent whose neighbours are unreadable is moved, to free its object
   * @throws MetastoreError when the bucket or a shard fails; CONFLICT in another term
   */
  async commit(movesAll: boolean): Promise<void> {
    await this.#read()
    const joined = await inTurns(this.#join(movesAll))
    // Neighbouring partitions stay in the same objects, where one GET reads them.
    const extents = await inTurns(sorting(joined, byPartition))
    const byShard = groupBy(extents, ({ topicPartition }) => topicPartition.shard)
    const shards = groupBy(this.unfinished, ({ shard }) => shard)
    await mapConcurrent(shards, SHARDS_AT_ONCE, async ([shard, partitions]) => {
      const writes = inParts(byShard.get(shard) ?? [], this.#host.newExtentsMax, () => 1).flatMap(
        some => inParts(some, this.#pass.jobs.jobExtentsMax, one => one.sourceCount),
      )
      const refused = new Set<MaintainedPartition>()
      for (const some of writes) await this.#replace(some, refused)
      for (const partition of partitions)
        if (!refused.has(partition)) this.unfinished.delete(partition)
    })
  }

  async #read(): Promise<void> {
    const missing = this.#groups.map(({ sources }) =>
      sources.filter(({ bytes, pieces }) => bytes === undefined && pieces === undefined),
    )
    const failures = new Map<string, unknown>()
    const read = await this.#job.readRuns(missing, failures)
    for (const [objectId, error] of failures) this.#pass.noteFailure(error, { objectId })
    for (const [i, source] of missing.flat().entries()) {
      source.bytes = read[i]
      source.hasOutage = failures.has(source.objectId) && !isMissing(failures.get(source.objectId))
    }
  }

  /** Checks the sources. One that is damaged or gone stays without pieces, and splits its group. */
  *#join(movesAll: boolean): Walk<Joined[]> {
    const extents: Joined[] = []
    const isRead = ({ pieces }: Source): boolean => pieces !== undefined
    for (const { partition: topicPartition, sources, start } of this.#groups) {
      for (const source of sources) {
        if (source.bytes === undefined) continue
        const damage = yield* this.#host.checking(source, source.bytes)
        if (damage === undefined) source.pieces = [source.bytes]
        else this.#pass.noteFailure(damage, { objectId: source.objectId })
      }
      for (const run of splitUnless(sources, (next, [first]) => isRead(next) === isRead(first))) {
        const isWorthless = !movesAll && run.length === 1 && sources.length > 1
        if (!isRead(run[0]) || isWorthless) continue
        const whole = { topicPartition, ...joinedRange(run), pieces: piecesOf(run) }
        extents.push({
          ...trimmed(this.#host, whole, start),
          topicPartition,
          sourceCount: run.length,
        })
      }
      yield sources.length
    }
    return extents
  }

  async #replace(extents: readonly Joined[], refused: Set<MaintainedPartition>): Promise<void> {
    const isMany = extents.length > STEP_ITEMS
    if (isMany) await TURNS.later()
    const objects = await this.#job.put(extents)
    if (isMany) await TURNS.later()
    const partitions = [...new Set(extents.map(({ topicPartition }) => topicPartition))]
    const expectedEpochs = partitions.map(topicPartition => {
      return { topicPartition, epoch: this.#epochs.get(topicPartition) as number }
    })
    const [{ fence, shard }] = partitions
    const options = { skipRefused: true, signal: this.#job.signal }
    try {
      await fence.replaceObjects(this.#host.store, { objects, expectedEpochs }, options)
      const count = extents.reduce((sum, { sourceCount }) => sum + sourceCount, 0)
      this.#pass.onReplaced?.(count, objects)
    } catch (error) {
      if (!mayBeOfOnePartition(error) || !this.#pass.leads(shard)) throw error
      if (partitions.length > 1 && !(await this.#areDeleted(extents))) {
        // Each half is uploaded again, because an object must agree with its extents.
        const middle = partitions[partitions.length >> 1]
        const at = extents.findIndex(({ topicPartition }) => topicPartition === middle)
        await this.#replace(extents.slice(0, at), refused)
        return await this.#replace(extents.slice(at), refused)
      }
      for (const partition of partitions) refused.add(partition)
      this.#pass.noteFailure(error, { shard })
    }
  }

  /** The metastore refuses a replacement of only deleted records, and would refuse each half. */
  async #areDeleted(extents: readonly Joined[]): Promise<boolean> {
    const { store, reading } = this.#host
    for (const { topicPartition, lastOffset } of extents) {
      const offsets = await orNothing(store.getOffsets(topicPartition, reading))
      if (offsets !== undefined && lastOffset >= offsets.startOffset) return false
      if (!TURNS.hasTime()) await TURNS.later()
    }
    return true
  }
}

/** It leaves out missing partitions, and compacted ones unless the host compacts. */
export async function epochsOf<P extends MaintainedPartition>(
  { store, reading, compacts }: Host,
  partitions: readonly P[],
): Promise<Map<P, number>> {
  const infos = await askAll(partitions, some => {
    const specs = some.map(topicPartition => ({ topicPartition, minExtentBytes: 0 }))
    return store.getLevelingInfo(specs, reading)
  })
  const epochs = new Map<P, number>()
  for (const [i, info] of infos.entries()) {
    if (info !== undefined && (compacts || info.epoch === 0)) epochs.set(partitions[i], info.epoch)
  }
  return epochs
}

/** Returns the sources that are still extents of their logs. */
export async function livingOf<T extends { partition: MaintainedPartition; source: Extent }>(
  { store, reading }: Host,
  all: readonly T[],
): Promise<T[]> {
  const found = await askAll(all, some => {
    const lookups = some.map(one => ({
      topicPartition: one.partition,
      offset: one.source.lastOffset,
    }))
    return store.findByOffsets(lookups, reading)
  })
  return all.filter(({ source }, i) => {
    return found[i]?.objectId === source.objectId && found[i].baseOffset === source.baseOffset
  })
}

/** Makes a call about many items in parts. undefined: there is no such partition or offset. */
async function askAll<T, A>(
  items: readonly T[],
  ask: (some: T[]) => Promise<(A | MetastoreError)[]>,
): Promise<(A | undefined)[]> {
  const answers: (A | undefined)[] = []
  for (let at = 0; at < items.length; at += TURN_EXTENTS_MAX) {
    if (at > 0) await nextTurn()
    for (const answer of await ask(items.slice(at, at + TURN_EXTENTS_MAX))) {
      if (!(answer instanceof MetastoreError)) answers.push(answer)
      else if (['MISSING_PARTITION', 'OUT_OF_RANGE'].includes(answer.code)) answers.push(undefined)
      else throw answer
    }
  }
  return answers
}

/** An upload walks all its pieces in one step, so those that touch in memory become one. */
function piecesOf(run: readonly Source[]): Buffer[] {
  const touches = (next: Uint8Array, part: readonly Uint8Array[]): boolean => {
    const { buffer, byteOffset, length } = part[part.length - 1]
    return next.buffer === buffer && next.byteOffset === byteOffset + length
  }
  const all = run.flatMap(({ pieces }) => pieces ?? [])
  return splitUnless(all, touches).map(some =>
    Buffer.from(some[0].buffer, some[0].byteOffset, lengthOf(some)),
  )
}

/**
 * An extent without its batches below the start, which all lie in its first piece. The metastore
 * takes a new first offset only below the start, so the batch of the last deleted record stays.
 */
function trimmed(host: Host, extent: WrittenExtent, startOffset: number): WrittenExtent {
  if (startOffset <= extent.baseOffset) return extent
  const [head, ...rest] = extent.pieces as Buffer[]
  const { batches } = cutBatches(head, startOffset - 1, Number.POSITIVE_INFINITY, true)
  const first = batches.length === 0 ? startOffset : new RecordBatch(batches).baseOffset
  const pieces = [host.erase?.(batches, startOffset) ?? batches, ...rest]
  return { ...extent, baseOffset: Math.min(first, startOffset - 1), pieces }
}
