/**
 * Lookups of many offsets in a call. This thread answers what it finds in memory, in one go
 * (batch-lookups.ts). The rest is left to the read 'findByOffsets', which also makes the errors.
 *
 * Invariant: all answers of a shard are from one state. The read comes later than the look at
 * memory, and another thread's or node's write may lie in between. So unless this thread is the
 * only writer, memory answers all lookups of a shard, or the read does. It is made at once: a
 * second try could see a write that was called after it.
 */
import type { ExtentLocation, ReadOptions, TopicPartition } from '../../api.ts'
import { invalidRequest, MetastoreError } from '../../codec/errors.ts'
import { parseUuid, UUID_BYTES } from '../../codec/uuid.ts'
import type { ArgumentsOf } from '../../shared/reads/index.ts'
import { FOUND } from '../../shared/tables/offset-lookup.ts'
import { LookupBatch, WINDOW } from '../../shared/view/lookup-batch.ts'
import { checkArray, checkNumber, checkObject, isNumber } from '../base/checks.ts'
import { show } from '../base/show.ts'
import { type BatchHere, findExtents } from '../shard/batch-lookups.ts'
import { ExtentColumns } from './extent-columns.ts'
import { type ApiShard, loadAhead, type RoutedPartition, type Router } from './router.ts'
import type { ShardQueries } from './shard-queries.ts'

export interface OffsetQuery {
  topicPartition: TopicPartition
  offset: number
}

type Answer = ExtentLocation | MetastoreError
/** A query that memory has not answered. */
type OpenQuery = { shard: number; args: ArgumentsOf<'findByOffsets'>[number]; row: number }

/** Columns whose call waits for answers: another call would mix its own with them. */
const waiting = new WeakSet<ExtentColumns>()
/** The ids of columns as words. */
const idWords = new WeakMap<ExtentColumns, Int32Array>()
/** The state of a longer batch is not kept for the next call. */
const KEPT_ROWS_MAX = 4096
const NO_EXTENT: ExtentLocation = {
  ...{ objectId: '00000000-0000-0000-0000-000000000000', baseOffset: NaN, lastOffset: NaN },
  ...{ maxTimestamp: NaN, position: NaN, sizeBytes: NaN, footerPosition: NaN },
  objectSizeBytes: NaN,
}

export class OffsetBatches {
  readonly #router: Router
  readonly #queries: ShardQueries
  /** Undefined while a call fills it: a getter of the caller's may make another call. */
  #idle: BatchHere | undefined

  constructor(router: Router, queries: ShardQueries) {
    this.#router = router
    this.#queries = queries
  }

  async find(queries: readonly OffsetQuery[], o: ReadOptions | undefined): Promise<Answer[]> {
    const { length } = checkArray(queries, 'queries')
    const batch = this.#batchFor(length)
    for (let row = 0; row < length; row++) {
      const query = queries[row]
      const known = isNumber(query?.offset) ? this.#router.quick(query.topicPartition) : undefined
      const { shard, place } = known ?? this.#check(query, `queries[${row}]`)
      batch.set(row, shard, place, query.offset)
    }
    const found: Answer[] = new Array(length)
    batch.answerAs(found)
    const open = this.#findHere(batch, length, o)
    if (open.length === 0 && o === undefined) return found
    const answers = await this.#ask(open, o)
    for (const [i, { row }] of open.entries()) found[row] = answers[i]
    return found
  }

  #check(query: OffsetQuery, field: string): RoutedPartition {
    checkObject(query, field)
    const routed = this.#router.route(query.topicPartition, `${field}.topicPartition`)
    checkNumber(query.offset, `${field}.offset`)
    return routed
  }

  async findInto(
    partitions: readonly TopicPartition[],
    offsets: Float64Array | readonly number[],
    columns: ExtentColumns,
    o: ReadOptions | undefined,
  ): Promise<void> {
    clear(columns)
    const { length } = checkArray(partitions, 'partitions')
    checkSizes(length, offsets, columns)
    const router = this.#router
    const batch = this.#batchFor(length)
    for (let row = 0; row < length; row++) {
      if (row % WINDOW === 0) loadAhead(partitions, row, Math.min(length, row + WINDOW))
      const partition = partitions[row]
      const routed = router.quick(partition) ?? router.route(partition, `partitions[${row}]`)
      const offset = offsets[row]
      if (!isNumber(offset)) checkNumber(offset, `offsets[${row}]`)
      batch.set(row, routed.shard, routed.place, offset)
    }
    batch.answerInto(columns, idWordsOf(columns))
    const open = this.#findHere(batch, length, o)
    if (open.length > 0 || o !== undefined) {
      waiting.add(columns)
      try {
        const answers = await this.#ask(open, o)
        for (const [i, { row }] of open.entries()) putAnswer(columns, row, answers[i])
      } finally {
        waiting.delete(columns)
      }
    }
    columns.length = length
  }

  #batchFor(length: number): BatchHere {
    const idle = this.#idle
    this.#idle = undefined
    return idle !== undefined && idle.capacity >= length
      ? idle
      : new LookupBatch(Math.max(length, WINDOW))
  }

  #ask(open: readonly OpenQuery[], o: ReadOptions | undefined): Promise<Answer[]> {
    return this.#queries.askEach(open, o, (shard, args, limits) =>
      shard.read('findByOffsets', args, undefined, o?.consistency, limits),
    )
  }

  /** A call with options is left to the read, which checks them and knows their consistency. */
  #findHere(batch: BatchHere, length: number, o: ReadOptions | undefined): OpenQuery[] {
    const shards = this.#queries.openShards()
    const isAll = o === undefined && findExtents(batch, length, shards)
    batch.end()
    if (batch.capacity <= KEPT_ROWS_MAX) this.#idle = batch
    return isAll ? [] : openQueries(batch, length, shards)
  }
}

function openQueries(batch: BatchHere, length: number, shards: readonly ApiShard[]): OpenQuery[] {
  const { shardOf, outcomes, places, offsets } = batch
  const askedWhole = new Set<number>()
  for (let row = 0; row < length; row++) {
    const shard = shardOf[row]
    if (outcomes[row] !== FOUND && !shards[shard].isOnlyWriter) askedWhole.add(shard)
  }
  const open: OpenQuery[] = []
  for (let row = 0; row < length; row++) {
    const shard = shardOf[row]
    if (outcomes[row] === FOUND && !askedWhole.has(shard)) continue
    open.push({ shard, args: { place: places[row], offset: offsets[row] }, row })
  }
  return open
}

function idWordsOf(columns: ExtentColumns): Int32Array {
  let words = idWords.get(columns)
  if (words === undefined) {
    const { buffer, byteOffset, length } = columns.objectIds
    words = new Int32Array(buffer, byteOffset, length / 4)
    idWords.set(columns, words)
  }
  return words
}

function clear(columns: ExtentColumns): void {
  if (!(columns instanceof ExtentColumns)) {
    throw invalidRequest(`columns must be an ExtentColumns, not ${show(columns)}`)
  }
  if (waiting.has(columns)) {
    throw invalidRequest('columns are in use by a call that has not ended; await it first')
  }
  columns.length = 0
  if (columns.errors.size > 0) columns.errors.clear()
}

function checkSizes(length: number, offsets: ArrayLike<number>, { capacity }: ExtentColumns): void {
  if (!(offsets instanceof Float64Array || Array.isArray(offsets))) {
    throw invalidRequest(`offsets must be a Float64Array or an array, not ${show(offsets)}`)
  }
  if (offsets.length < length) {
    throw invalidRequest(`there are ${length} partitions, but only ${offsets.length} offsets`)
  }
  if (capacity < length) {
    throw invalidRequest(`there are ${length} partitions, but the columns have ${capacity} rows`)
  }
}

function putAnswer(columns: ExtentColumns, row: number, answer: Answer): void {
  const isError = answer instanceof MetastoreError
  if (isError) columns.errors.set(row, answer)
  const extent = isError ? NO_EXTENT : answer
  parseUuid(extent.objectId, columns.objectIds, row * UUID_BYTES)
  columns.baseOffsets[row] = extent.baseOffset
  columns.lastOffsets[row] = extent.lastOffset
  columns.maxTimestamps[row] = extent.maxTimestamp
  columns.positions[row] = extent.position
  columns.sizesBytes[row] = extent.sizeBytes
  columns.footerPositions[row] = extent.footerPosition
  columns.objectSizesBytes[row] = extent.objectSizeBytes
}
