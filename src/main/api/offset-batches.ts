/**
 * Lookups of many offsets in a call. Each shard answers what this thread finds in memory, in one
 * go. The rest is left to the read 'findByOffsets', which also makes the errors.
 *
 * Invariant: all answers of a shard are from one state. The read comes later than the look at
 * memory, and another thread's or node's write may lie in between. So unless this thread is the
 * only writer, memory answers all lookups of a shard, or the read does. It is made at once: a
 * second try could see a write that was called after it.
 */
import type { ExtentLocation, ReadOptions, TopicPartition } from '../../api.ts'
import { invalidRequest, MetastoreError } from '../../codec/errors.ts'
import { locateExtent, locateExtentInto } from '../../codec/located-extent.ts'
import { parseUuid, UUID_BYTES } from '../../codec/uuid.ts'
import { FOUND, OffsetLookup } from '../../shared/tables/offset-lookup.ts'
import { checkArray, checkNumber, checkObject, isNumber } from '../base/checks.ts'
import { show } from '../base/show.ts'
import type { OnFound } from '../shard/reads-here.ts'
import { ExtentColumns } from './extent-columns.ts'
import type { RoutedPartition, Router } from './router.ts'
import type { ShardQueries, ShardQuery } from './shard-queries.ts'

export interface OffsetQuery {
  topicPartition: TopicPartition
  offset: number
}

type Answer = ExtentLocation | MetastoreError
/** By the number of the shard, with gaps. */
type LookupsByShard = (OffsetLookup[] | undefined)[]
/** A query that memory has not answered. */
type OpenQuery = ShardQuery<'findByOffsets'> & { row: number }

/** Columns whose call waits for answers: another call would mix its own with them. */
const waiting = new WeakSet<ExtentColumns>()
const NO_EXTENT: ExtentLocation = {
  ...{ objectId: '00000000-0000-0000-0000-000000000000', baseOffset: NaN, lastOffset: NaN },
  ...{ maxTimestamp: NaN, position: NaN, sizeBytes: NaN, footerPosition: NaN },
  objectSizeBytes: NaN,
}

export class OffsetBatches {
  readonly #router: Router
  readonly #queries: ShardQueries

  constructor(router: Router, queries: ShardQueries) {
    this.#router = router
    this.#queries = queries
  }

  async find(queries: readonly OffsetQuery[], o: ReadOptions | undefined): Promise<Answer[]> {
    const { length } = checkArray(queries, 'queries')
    const byShard: LookupsByShard = []
    for (let row = 0; row < length; row++) {
      const query = queries[row]
      const known = isNumber(query?.offset) ? this.#router.quick(query.topicPartition) : undefined
      add(byShard, known ?? this.#check(query, `queries[${row}]`), query.offset, row)
    }
    const found: Answer[] = new Array(length)
    const open = this.#findHere(byShard, o, lookup => {
      found[lookup.row] = locateExtent(lookup)
    })
    if (open.length === 0 && o === undefined) return found
    const answers = await this.#queries.readEach('findByOffsets', open, o)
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
    const byShard: LookupsByShard = []
    for (let row = 0; row < length; row++) {
      const partition = partitions[row]
      const routed = router.quick(partition) ?? router.route(partition, `partitions[${row}]`)
      const offset = offsets[row]
      if (!isNumber(offset)) checkNumber(offset, `offsets[${row}]`)
      add(byShard, routed, offset, row)
    }
    const open = this.#findHere(byShard, o, lookup => locateExtentInto(lookup, columns, lookup.row))
    if (open.length > 0 || o !== undefined) {
      waiting.add(columns)
      try {
        const answers = await this.#queries.readEach('findByOffsets', open, o)
        for (const [i, { row }] of open.entries()) putAnswer(columns, row, answers[i])
      } finally {
        waiting.delete(columns)
      }
    }
    columns.length = length
  }

  /** A call with options is left to the read, which checks them and knows their consistency. */
  #findHere(byShard: LookupsByShard, o: ReadOptions | undefined, onFound: OnFound): OpenQuery[] {
    const shards = this.#queries.openShards()
    const open: OpenQuery[] = []
    for (let shard = 0; shard < byShard.length; shard++) {
      const lookups = byShard[shard]
      if (lookups === undefined) continue
      const from = shards[shard]
      const isHere = o === undefined && from.isCurrent()
      if (isHere && from.local.here.findExtents(lookups, onFound) === lookups.length) continue
      for (const { outcome, place, offset, row } of lookups) {
        if (outcome === FOUND && from.isOnlyWriter) continue
        open.push({ shard, args: { place, offset }, row })
      }
    }
    return open
  }
}

function add(byShard: LookupsByShard, routed: RoutedPartition, offset: number, row: number): void {
  const lookup = new OffsetLookup(routed.place, offset, row)
  const lookups = byShard[routed.shard]
  if (lookups === undefined) byShard[routed.shard] = [lookup]
  else lookups.push(lookup)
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
