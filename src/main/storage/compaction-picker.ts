/**
 * Picks the next compaction: a pure function of a manifest. Leveled, like LevelDB's picker, with
 * RocksDB's scores. The score of level 0 is its number of tables over 4; that of a deeper level is
 * its bytes over its target, which grows tenfold with each level. The level with the highest score
 * is compacted, if the score is at least 1.
 *
 * All tables of level 0 are compacted together, so that no older version of a key gets above a
 * newer one. From a deeper level only the next table after the level's cursor is taken, so that
 * compaction goes round the level's keys.
 *
 * When no level is due, a table that is mostly deletes is compacted, because scans pass them one by
 * one, and the rows that they hide take room. Each such job takes the deletes a level down, or
 * drops them all: so these jobs come to an end.
 */

import type { Manifest, TableDescription } from '../../codec/bucket/manifest.ts'
import { compareBytes } from '../../codec/bytes.ts'
import { ROW_TYPE } from '../../codec/keys.ts'
import type { KeyRange } from '../../shared/bucket/io-tasks.ts'
import { mayHave } from '../../shared/tables/table-forms.ts'

const L0_TABLES = 4
/** With more tables in level 0, compactions are falling behind and run at full speed. */
const L0_PACED_TABLES_MAX = 5
const L1_BYTES = 64 * 1024 * 1024
const LEVEL_GROWTH = 10
const LEVEL_MAX = 6
/** Fewer deletes are not worth a job: a scan passes them in less than a millisecond. */
const DELETES_MIN = 1000
/** Fewer are worth it if they seem to hide so many bytes, and this share of the tables below. */
const HIDDEN_MIN = { bytes: 4 * 1024 * 1024, share: 0.25 }
/** A job for the sake of deletes reads at most so many rows for each of them. */
const ROWS_PER_DELETE_MAX = 100
/**
 * The limit for large jobs with extents in a busy shard. Under retention, nearly every flush is
 * half deletes, and would rewrite the levels below it.
 */
const BUSY_ROWS_PER_DELETE_MAX = 4
const LARGE_JOB_ROWS = 200_000

export type LevelState = Pick<Manifest, 'tables' | 'compactionCursors'>

export interface CompactionJob {
  level: number
  outputLevel: number
  /** Newest first: tables of `level`, then of the output level. */
  inputs: TableDescription[]
  /** No keys of the inputs overlap: the tables move to the output level unchanged. */
  isMove: boolean
  /** The job is not urgent: it pauses often, and leaves the processors to calls. */
  isPaced: boolean
  /** Key ranges of deeper tables. A delete outside of all of them hides nothing and is dropped. */
  below: KeyRange[]
  /** The level's new cursor. */
  cursor: Uint8Array
  /** Ascending. No new table has keys both up to one of these and after it. */
  cuts?: Uint8Array[]
}

/**
 * The next job; undefined while there is none to do.
 * @param oldestSnapshot the sequence of the oldest live snapshot
 * @param isIdle the shard takes too few writes for later compactions to free its space
 */
export function pickCompaction(
  state: LevelState,
  oldestSnapshot: number = Number.POSITIVE_INFINITY,
  isIdle = false,
): CompactionJob | undefined {
  let level = -1
  let highest = 1
  for (let candidate = 0; candidate < LEVEL_MAX; candidate++) {
    const score = scoreOf(state.tables, candidate)
    if (score >= highest && (level < 0 || score > highest)) {
      level = candidate
      highest = score
    }
  }
  if (level < 0) return pickForDeletes(state, oldestSnapshot, isIdle)
  const sources = level === 0 ? tablesOf(state.tables, 0) : [nextTable(state, level)]
  return jobOf(state.tables, sources, level, level + 1)
}

function pickForDeletes(
  state: LevelState,
  oldestSnapshot: number,
  isIdle: boolean,
): CompactionJob | undefined {
  for (const table of state.tables) {
    const { rows, deletes, greatestSequence } = table
    if (deletes * 2 < rows || (deletes < DELETES_MIN && !hidesMuch(state, table))) continue
    // A job would keep the deletes that are newer than a snapshot, and be picked again and again.
    if (greatestSequence > oldestSnapshot) continue
    const job = jobForDeletes(state, table)
    const inputRows = job.inputs.reduce((sum, input) => sum + input.rows, 0)
    const canWait = !isIdle && inputRows > LARGE_JOB_ROWS && mayHave(table, ROW_TYPE.extent)
    const rowsMax = deletes * (canWait ? BUSY_ROWS_PER_DELETE_MAX : ROWS_PER_DELETE_MAX)
    if (job.isMove || inputRows <= rowsMax) return job
  }
  return undefined
}

/** An estimate: each delete hides a row of the average size in the older tables of its range. */
function hidesMuch({ tables }: LevelState, table: TableDescription): boolean {
  const range = rangeOf([table])
  // Older tables come later in the manifest.
  const older = tables.slice(tables.indexOf(table) + 1).filter(other => overlaps(other, range))
  const rows = older.reduce((sum, other) => sum + other.rows - other.deletes, 0)
  const bytes = older.reduce((sum, other) => sum + other.sizeBytes, 0)
  const share = Math.min(1, table.deletes / Math.max(1, rows))
  return share >= HIDDEN_MIN.share && share * bytes >= HIDDEN_MIN.bytes
}

/** Takes a table to the next level, or writes it anew in its own if no table lies below it. */
function jobForDeletes(state: LevelState, table: TableDescription): CompactionJob {
  const { tables, compactionCursors } = state
  const { level } = table
  // The round of the level's keys goes on where it was.
  const cursor = compactionCursors[level] ?? EMPTY
  const range = rangeOf([table])
  if (level > 0 && !tables.some(other => other.level > level && overlaps(other, range))) {
    return jobInPlace(state, [table])
  }
  const sources = level === 0 ? tablesOf(tables, 0) : [table]
  return { ...jobOf(tables, sources, level, level + 1), isPaced: true, cursor }
}

/** Writes neighbouring tables anew in their level. The round of its keys goes on where it was. */
export function jobInPlace(state: LevelState, inputs: TableDescription[]): CompactionJob {
  const [{ level }] = inputs
  const below = rangesBelow(state.tables, level, inputs)
  const cursor = state.compactionCursors[level] ?? EMPTY
  return { level, outputLevel: level, inputs, isMove: false, isPaced: true, below, cursor }
}

/**
 * Merges all tables into the deepest level that has any. Undefined when they are all there already
 * and have no deletes.
 * @param shard its UUID. A table of an ancestor is written anew, so that the ancestor's can go
 * @param isForced merged tables are written anew too
 */
export function pickFullCompaction(
  { tables }: LevelState,
  shard?: string,
  isForced = false,
): CompactionJob | undefined {
  if (tables.length === 0) return undefined
  const deepest = Math.max(1, ...tables.map(({ level }) => level))
  const isMerged = tables.every(
    one => one.level === deepest && one.deletes === 0 && one.shard === (shard ?? one.shard),
  )
  if (isMerged && !isForced) return undefined
  return {
    level: tables[0].level,
    outputLevel: deepest,
    inputs: [...tables],
    isMove: false,
    isPaced: false,
    below: [],
    cursor: EMPTY,
  }
}

/** The levels after a job: `outputs` replace its inputs. */
export function applyCompaction(
  { tables, compactionCursors }: LevelState,
  job: CompactionJob,
  outputs: readonly TableDescription[],
): LevelState {
  const gone = new Set(job.inputs.map(nameOf))
  const present = new Set(tables.map(nameOf))
  for (const name of gone) if (!present.has(name)) throw new Error(`${name} is in no level`)
  const moved = job.isMove ? job.inputs.map(table => ({ ...table, level: job.outputLevel })) : []
  const kept = tables.filter(table => !gone.has(nameOf(table)))
  const cursors = Array.from(
    { length: Math.max(compactionCursors.length, job.level + 1) },
    (_, level) => (level === job.level ? job.cursor : (compactionCursors[level] ?? EMPTY)),
  )
  return { tables: inOrder([...kept, ...moved, ...outputs]), compactionCursors: cursors }
}

const EMPTY: Uint8Array = new Uint8Array(0)

function scoreOf(tables: readonly TableDescription[], level: number): number {
  const own = tablesOf(tables, level)
  if (level === 0) return own.length / L0_TABLES
  const sizeBytes = own.reduce((sum, table) => sum + table.sizeBytes, 0)
  return sizeBytes / (L1_BYTES * LEVEL_GROWTH ** (level - 1))
}

export function tablesOf(tables: readonly TableDescription[], level: number): TableDescription[] {
  return tables.filter(table => table.level === level)
}

/** The first table after the level's cursor, or the level's first table. */
function nextTable({ tables, compactionCursors }: LevelState, level: number): TableDescription {
  const own = tablesOf(tables, level)
  const cursor = compactionCursors[level] ?? EMPTY
  if (cursor.length === 0) return own[0]
  return own.find(table => compareBytes(table.smallestKey, cursor) > 0) ?? own[0]
}

/** Merges `sources` with the tables that they overlap in the output level. */
export function jobOf(
  tables: readonly TableDescription[],
  sources: TableDescription[],
  level: number,
  outputLevel: number,
): CompactionJob {
  const range = rangeOf(sources)
  const overlapped = tablesOf(tables, outputLevel).filter(table => overlaps(table, range))
  const inputs = [...sources, ...overlapped]
  const below = rangesBelow(tables, outputLevel, inputs)
  const isMove = overlapped.length === 0 && areDisjoint(sources)
  const isPaced = level === 0 && sources.length <= L0_PACED_TABLES_MAX
  return { level, outputLevel, inputs, isMove, isPaced, below, cursor: range.greatest }
}

function rangesBelow(
  tables: readonly TableDescription[],
  level: number,
  inputs: readonly TableDescription[],
): KeyRange[] {
  const whole = rangeOf(inputs)
  return tables
    .filter(table => table.level > level && overlaps(table, whole))
    .map(({ smallestKey, greatestKey }) => ({ smallest: smallestKey, greatest: greatestKey }))
}

function rangeOf(tables: readonly TableDescription[]): KeyRange {
  let [{ smallestKey: smallest, greatestKey: greatest }] = tables
  for (const table of tables) {
    if (compareBytes(table.smallestKey, smallest) < 0) smallest = table.smallestKey
    if (compareBytes(table.greatestKey, greatest) > 0) greatest = table.greatestKey
  }
  return { smallest, greatest }
}

function areDisjoint(tables: readonly TableDescription[]): boolean {
  const sorted = [...tables].sort((a, b) => compareBytes(a.smallestKey, b.smallestKey))
  return sorted.every(
    ({ smallestKey }, i) => i === 0 || compareBytes(sorted[i - 1].greatestKey, smallestKey) < 0,
  )
}

function overlaps(table: TableDescription, { smallest, greatest }: KeyRange): boolean {
  return (
    compareBytes(table.smallestKey, greatest) <= 0 && compareBytes(table.greatestKey, smallest) >= 0
  )
}

function nameOf({ shard, epoch, id }: TableDescription): string {
  return `${shard}/${epoch}/${id}`
}

/** Sorts by level. Level 0 keeps its order, the others are sorted by key. */
function inOrder(tables: readonly TableDescription[]): TableDescription[] {
  return [...tables].sort(
    (a, b) => a.level - b.level || (a.level === 0 ? 0 : compareBytes(a.smallestKey, b.smallestKey)),
  )
}
