/**
 * The jobs of one compact(), each with a manifest of its own. A small shard takes one job. In a
 * larger one, the tables go down level by level, and then the deepest level is written anew where
 * no job has done that. A table above many others is first cut into pieces that lie above a few.
 *
 * Invariants
 *  1. A job reads at most JOB_TABLES tables of a level from 2 on, and one of the level above.
 *  2. Each job is picked from the manifest of its moment: flushes and other jobs may come between.
 *  3. Only rows that were flushed at the beginning must go down, so later writes put no end off.
 */
import { tableKey } from '../../codec/bucket/bucket-layout.ts'
import type { Manifest, TableDescription } from '../../codec/bucket/manifest.ts'
import { compareBytes } from '../../codec/bytes.ts'
import {
  type CompactionJob,
  jobInPlace,
  jobOf,
  type LevelState,
  pickFullCompaction,
  tablesOf,
} from './compaction-picker.ts'

const JOB_TABLES = 3
const WHOLE_BYTES_MAX = (JOB_TABLES + 1) * 60 * 1024 * 1024

export class FullCompaction {
  readonly #shard: string
  readonly #lastSequence: number
  /** The keys of the tables at the beginning. */
  readonly #old: ReadonlySet<string>
  readonly #isSmall: boolean
  readonly #isForced: boolean
  #isDone: boolean
  /** The deepest level was written anew up to this key. */
  #rewrittenUpTo: Uint8Array = new Uint8Array(0)

  /** @param isForced the tables are written anew even if they are merged already */
  constructor(manifest: LevelState & Pick<Manifest, 'shard' | 'lastSequence'>, isForced = false) {
    const { tables } = manifest
    this.#shard = manifest.shard
    this.#lastSequence = manifest.lastSequence
    this.#old = new Set(tables.map(tableKey))
    this.#isSmall = tables.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) <= WHOLE_BYTES_MAX
    this.#isForced = isForced
    this.#isDone = pickFullCompaction(manifest, manifest.shard, isForced) === undefined
  }

  /** The next job; undefined at the end. Call done() when it is committed. */
  pick(state: LevelState): CompactionJob | undefined {
    if (this.#isDone) return undefined
    if (this.#isSmall) return pickFullCompaction(state, this.#shard, this.#isForced)
    const deepest = Math.max(1, state.tables.at(-1)?.level ?? 0)
    const above = state.tables.find(
      ({ level, smallestSequence }) => level < deepest && smallestSequence <= this.#lastSequence,
    )
    const job = above === undefined ? this.#rewrite(state, deepest) : jobDown(state, above)
    return job && { ...job, isPaced: false }
  }

  done({ level, outputLevel, inputs, cuts }: CompactionJob): void {
    if (this.#isSmall) this.#isDone = true
    else if (level === outputLevel && cuts === undefined) {
      this.#rewrittenUpTo = inputs[inputs.length - 1].greatestKey
    }
  }

  /** The next neighbours that may have deletes, or versions that an old snapshot has kept. */
  #rewrite(state: LevelState, level: number): CompactionJob | undefined {
    const inputs: TableDescription[] = []
    for (const table of tablesOf(state.tables, level)) {
      if (compareBytes(table.greatestKey, this.#rewrittenUpTo) <= 0) continue
      if (table.deletes > 0 || this.#old.has(tableKey(table))) inputs.push(table)
      else if (inputs.length > 0) break
      if (inputs.length === JOB_TABLES) break
    }
    return inputs.length === 0 ? undefined : jobInPlace(state, inputs)
  }
}

/** Takes a table to the next level, or cuts it so that its pieces can go there. */
function jobDown(state: LevelState, table: TableDescription): CompactionJob {
  const { tables } = state
  const { level } = table
  if (level === 0) return jobOf(tables, tablesOf(tables, 0), 0, 1)
  const job = jobOf(tables, [table], level, level + 1)
  const lower = job.inputs.slice(1)
  if (lower.length <= JOB_TABLES) return job
  const ends = lower.slice(0, -1).filter((_, i) => (i + 1) % JOB_TABLES === 0)
  return { ...jobInPlace(state, [table]), cuts: ends.map(({ greatestKey }) => greatestKey) }
}
