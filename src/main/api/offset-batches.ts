/** Lookups of many offsets in a call: checks and routes their rows for batch-lookups.ts. */

import { isFloat64Array } from 'node:util/types'
import type { BatchReadOptions, ExtentLocation, ReadOptions, TopicPartition } from '../../api.ts'
import { invalidRequest, type MetastoreError } from '../../codec/errors.ts'
import { WINDOW } from '../../shared/view/lookup-batch.ts'
import {
  checkArray,
  checkBoolean,
  checkEach,
  checkNumber,
  checkObject,
  isNumber,
} from '../base/checks.ts'
import { show } from '../base/show.ts'
import { type BatchHere, BatchLookups } from '../shard/batch-lookups.ts'
import { within } from '../threads/call-limits.ts'
import { ExtentColumns } from './extent-columns.ts'
import { type Consistency, checkReadOptions, READ_FIELDS } from './read-options.ts'
import { type ApiShard, loadAhead, type RoutedPartition, type Router } from './router.ts'
import { BATCH_FIELDS, type ShardQueries } from './shard-queries.ts'

export interface OffsetQuery {
  topicPartition: TopicPartition
  offset: number
}

type Answer = ExtentLocation | MetastoreError

/** Columns whose call waits for answers: another call would mix its own with them. */
const waiting = new WeakSet<ExtentColumns>()
/** The ids of columns as words. */
const idWords = new WeakMap<ExtentColumns, Int32Array>()

export class OffsetBatches {
  readonly #router: Router
  readonly #lookups: BatchLookups
  readonly #engine: { expectOpen(): void }
  readonly #consistencies: readonly Consistency[]

  constructor(
    router: Router,
    shards: readonly ApiShard[],
    engine: { expectOpen(): void },
    consistencies: readonly Consistency[],
  ) {
    this.#router = router
    this.#lookups = new BatchLookups(shards)
    this.#engine = engine
    this.#consistencies = consistencies
  }

  async find(queries: readonly OffsetQuery[], o: BatchReadOptions | undefined): Promise<Answer[]> {
    checkBoolean(o?.partial ?? false, 'partial')
    const { length } = checkArray(queries, 'queries')
    const batch = this.#lookups.take(length)
    for (let row = 0; row < length; row++) {
      const query = queries[row]
      const known = isNumber(query?.offset) ? this.#router.quick(query.topicPartition) : undefined
      const { shard, place } = known ?? this.#check(query, `queries[${row}]`)
      batch.set(row, shard, place, query.offset)
    }
    const found: Answer[] = new Array(length)
    batch.answerAs(found)
    const rest = this.#run(batch, length, o, BATCH_FIELDS)
    if (rest !== undefined) await rest
    this.#lookups.giveBack(batch)
    return found
  }

  /** As find(), with a read for each shard, so that one can fail alone. */
  async findByShard(
    shards: ShardQueries,
    queries: readonly OffsetQuery[],
    o: BatchReadOptions,
  ): Promise<Answer[]> {
    const routed = checkEach(queries, 'queries', (query, field) => {
      const { shard, place } = this.#check(query, field)
      return { shard, args: { place, offset: query.offset } }
    })
    return await shards.askEach(routed, o, async (shard, args, limits) =>
      shard.read('findByOffsets', args, undefined, o.consistency, limits),
    )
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
    const batch = this.#lookups.take(length)
    for (let row = 0; row < length; row++) {
      if (row % WINDOW === 0) loadAhead(partitions, row, Math.min(length, row + WINDOW))
      const partition = partitions[row]
      const routed = router.quick(partition) ?? router.route(partition, `partitions[${row}]`)
      const offset = offsets[row]
      if (!isNumber(offset)) checkNumber(offset, `offsets[${row}]`)
      batch.set(row, routed.shard, routed.place, offset)
    }
    batch.answerInto(columns, idWordsOf(columns))
    const rest = this.#run(batch, length, o, READ_FIELDS)
    if (rest !== undefined) {
      waiting.add(columns)
      try {
        await rest
      } finally {
        // After a timeout or a failure, late answers must not reach the columns.
        batch.end()
        waiting.delete(columns)
      }
    }
    this.#lookups.giveBack(batch)
    columns.length = length
  }

  /** @returns undefined if all rows have their answers */
  #run(
    batch: BatchHere,
    length: number,
    o: ReadOptions | undefined,
    known: ReadonlySet<string>,
  ): Promise<unknown> | undefined {
    this.#engine.expectOpen()
    const limits = checkReadOptions(o, known, this.#consistencies)
    const terms = { sequence: undefined, consistency: o?.consistency, limits }
    const rest = this.#lookups.run(batch, length, terms)
    return rest && within(limits, rest)
  }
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
  if (!(offsets instanceof Float64Array || Array.isArray(offsets) || isFloat64Array(offsets))) {
    throw invalidRequest(`offsets must be a Float64Array or an array, not ${show(offsets)}`)
  }
  if (offsets.length < length) {
    throw invalidRequest(`there are ${length} partitions, but only ${offsets.length} offsets`)
  }
  if (capacity < length) {
    throw invalidRequest(`there are ${length} partitions, but the columns have ${capacity} rows`)
  }
}
