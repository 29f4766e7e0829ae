/**
 * The metastore of the specification as plain maps and arrays: what every call must answer. It is
 * written from the specification alone, without regard to how the real one works, and is the
 * oracle of the property tests. Every method returns what the API's promise resolves to, or throws
 * the MetastoreError it rejects with.
 */

import type {
  AddObjectsOptions,
  AddObjectsResult,
  CompactionInfo,
  Extent,
  ExtentLocation,
  ExtentQuery,
  LeaderOptions,
  LevelingInfo,
  ObjectId,
  Outcome,
  ReplaceObjectsOptions,
  ReplaceObjectsResult,
  TopicId,
  TopicPartition,
  WriteOptions,
} from '../../../src/api.ts'
import { conflict, invalidRequest, MetastoreError } from '../../../src/codec/errors.ts'
import type { RecordBatchOperation } from '../../../src/main/api/record-batch.ts'
import type { RecordWriteOptions } from '../../../src/main/api/record-writes.ts'
import { checkArray, checkNumber, checkObject, checkTopicPartition, checkUuid } from './checks.ts'
import type { ObjectRow } from './object-model.ts'
import { textOf } from './object-model.ts'
import type { ExtentRow, PartitionModel } from './partition-model.ts'
import { correctionsOf, ShardModel } from './shard-model.ts'
import { compareTopicPartitions, keyOf, shardOf } from './shards.ts'
import {
  type AddRequest,
  type CommitRequest,
  type CompactRequest,
  checkAdd,
  checkCommit,
  checkCompact,
  checkOperations,
  checkReplace,
  checkWriteOptions,
  type ReplaceRequest,
} from './validation.ts'

const PREREGISTER_MAX = 10_000
const PREREGISTRATION_MS = 3_600_000

interface RecordsModel {
  batch: (
    tp: TopicPartition,
    operations: readonly RecordBatchOperation[],
    options?: RecordWriteOptions,
  ) => void
  /** Keys and values in hexadecimal. */
  scan: (tp: TopicPartition) => string[][]
}

type ShardOutcome<T> = { shard: number; result: T } | { shard: number; error: MetastoreError }

export class MetastoreModel {
  readonly shards: number
  readonly #shards: ShardModel[]
  readonly #now: () => number
  readonly #newId: () => ObjectId
  readonly #shardCache = new Map<string, number>()

  constructor(options: { shards: number; now: () => number; newId: () => ObjectId }) {
    this.shards = options.shards
    this.#now = options.now
    this.#newId = options.newId
    this.#shards = Array.from(
      { length: options.shards },
      (_, shard) => new ShardModel(shard, options.now),
    )
  }

  // -------------------------------------------------------------------------------- writes

  preregisterObjects(near: TopicPartition, count: number): ObjectId[] {
    checkTopicPartition('near', near)
    checkNumber('count', count, PREREGISTER_MAX)
    if (count === 0) throw invalidRequest('count must be at least 1')
    const ids = Array.from({ length: count }, () => this.#newId())
    this.adoptPreregistered(near, ids)
    return ids
  }

  addObjects(request: AddRequest, options?: AddObjectsOptions): AddObjectsResult {
    checkWriteOptions(options)
    checkAdd(request, this.shards)
    const parts = this.#split(request.objects, request.terms)
    const results = this.#inShards('addObjects', options, parts, (shard, objects, terms) => {
      const records = (request.records ?? []).filter(
        ({ topicPartition }) => this.shardOf(topicPartition) === shard.shard,
      )
      return shard.add({ objects, terms, records }, options)
    })
    const corrected = results.flatMap(result => result.correctedNextOffsets)
    corrected.sort((a, b) => compareTopicPartitions(a.topicPartition, b.topicPartition))
    return { correctedNextOffsets: corrected, ...joinRefused(results) }
  }

  replaceObjects(request: ReplaceRequest, options?: ReplaceObjectsOptions): ReplaceObjectsResult {
    checkWriteOptions(options)
    checkReplace(request, this.shards)
    const parts = this.#split(request.objects, request.expectedEpochs)
    const results = this.#inShards(
      'replaceObjects',
      options,
      parts,
      (shard, objects, expectedEpochs) => {
        const { refused } = shard.replace({ objects, expectedEpochs }, options)
        return { refused }
      },
    )
    return joinRefused(results)
  }

  compactObjects(request: CompactRequest, options?: LeaderOptions): void {
    checkWriteOptions(options)
    checkCompact(request, this.shards)
    const parts = this.#split(request.objects, request.updates)
    this.#inShards('compactObjects', options, parts, (shard, objects, updates) =>
      shard.compact({ objects, updates }, options),
    )
  }

  commitCompaction(request: CommitRequest, options?: WriteOptions): void {
    checkWriteOptions(options)
    checkCommit(request)
    const parts = this.#split([], request.updates)
    this.#inShards('commitCompaction', options, parts, (shard, _, updates) =>
      shard.commitCompaction({ updates }),
    )
  }

  setStartOffset(tp: TopicPartition, offset: number): void {
    checkTopicPartition('topicPartition', tp)
    checkNumber('offset', offset)
    this.#shardFor(tp).setStartOffset(tp, offset)
  }

  removeTopics(topicIds: TopicId[]): { notRemoved: TopicId[] } {
    checkArray('topicIds', topicIds)
    for (const id of topicIds) checkUuid('topicId', id)
    for (const id of topicIds) for (const shard of this.#shards) shard.removeTopic(id)
    return { notRemoved: [] }
  }

  records(kind: string): RecordsModel {
    return {
      batch: (tp, operations, { requestId, ...options } = {}) => {
        checkTopicPartition('topicPartition', tp)
        checkOperations(kind, operations)
        const shard = this.#shardFor(tp)
        shard.once('records', requestId, () => shard.writeRecords(tp, kind, operations, options))
      },
      scan: tp => {
        const rows = [...(this.#shardFor(tp).records.get(`${keyOf(tp)} ${kind}`) ?? [])]
        rows.sort(([a], [b]) => (a < b ? -1 : 1))
        return rows.map(([key, value]) => [key, textOf(value)])
      },
    }
  }

  // --------------------------------------------------------------------------------- reads

  getOffsets(tp: TopicPartition): { startOffset: number; nextOffset: number } {
    const { startOffset, nextOffset } = this.#partition(tp)
    return { startOffset, nextOffset }
  }

  getSize(tp: TopicPartition): { sizeBytes: number; extentCount: number } {
    const { sizeBytes, extents } = this.#partition(tp)
    return { sizeBytes, extentCount: extents.length }
  }

  findByOffset(tp: TopicPartition, offset: number): ExtentLocation {
    checkTopicPartition('topicPartition', tp)
    checkNumber('offset', offset)
    return this.#located(this.#partition(tp).extentAt(offset))
  }

  findByTimestamp(
    tp: TopicPartition,
    timestamp: number,
    options?: { minOffset?: number },
  ): ExtentLocation {
    const minOffset = options?.minOffset ?? 0
    checkTopicPartition('topicPartition', tp)
    checkNumber('timestamp', timestamp)
    checkNumber('minOffset', minOffset)
    return this.#located(this.#partition(tp).extentAtTimestamp(timestamp, minOffset))
  }

  findByOffsets(
    queries: { topicPartition: TopicPartition; offset: number }[],
  ): Outcome<ExtentLocation>[] {
    checkArray('queries', queries)
    for (const query of queries) {
      checkObject('query', query)
      checkTopicPartition('topicPartition', query.topicPartition)
      checkNumber('offset', query.offset)
    }
    return queries.map(({ topicPartition, offset }) =>
      outcomeOf(() => this.findByOffset(topicPartition, offset)),
    )
  }

  getOffsetForBytes(tp: TopicPartition, bytes: number): number {
    checkTopicPartition('topicPartition', tp)
    checkNumber('bytes', bytes)
    return this.#partition(tp).offsetForBytes(bytes)
  }

  getTermForOffset(tp: TopicPartition, offset: number): number {
    checkTopicPartition('topicPartition', tp)
    checkNumber('offset', offset)
    return this.#partition(tp).termForOffset(offset)
  }

  getEndOffsetForTerm(tp: TopicPartition, term: number): number {
    checkTopicPartition('topicPartition', tp)
    checkNumber('term', term)
    return this.#partition(tp).endOffsetForTerm(term)
  }

  listExtents(
    tp: TopicPartition,
    query: ExtentQuery = {},
  ): { extents: Extent[]; endOfStream: boolean } {
    checkTopicPartition('topicPartition', tp)
    checkObject('query', query)
    if (query.minOffset !== undefined) checkNumber('minOffset', query.minOffset)
    if (query.maxOffset !== undefined) checkNumber('maxOffset', query.maxOffset)
    if (query.limit !== undefined) checkNumber('limit', query.limit)
    if (query.limit === 0) throw invalidRequest('limit must be at least 1, not 0')
    const { rows, endOfStream } = this.#partition(tp).list(query)
    const withObject = query.includeObject === true
    const extents = rows.map((row): Extent => {
      if (!withObject) return { ...row }
      const { footerPosition, sizeBytes } = this.#objectRow(row.objectId)
      return { ...row, object: { footerPosition, sizeBytes } }
    })
    return { extents, endOfStream }
  }

  listPartitions(topicId: TopicId): number[] {
    checkUuid('topicId', topicId)
    return this.topicPartitions()
      .filter(tp => tp.topicId === topicId)
      .map(tp => tp.partition)
  }

  getCompactionInfo(
    specs: { topicPartition: TopicPartition; tombstoneRemovalBound: number }[],
  ): Outcome<CompactionInfo>[] {
    checkArray('specs', specs)
    for (const spec of specs) {
      checkObject('spec', spec)
      checkTopicPartition('topicPartition', spec.topicPartition)
      checkNumber('tombstoneRemovalBound', spec.tombstoneRemovalBound)
    }
    return specs.map(({ topicPartition, tombstoneRemovalBound }) =>
      outcomeOf(() => this.#partition(topicPartition).compactionInfo(tombstoneRemovalBound)),
    )
  }

  getLevelingInfo(
    specs: { topicPartition: TopicPartition; minExtentBytes: number; maxRangeBytes?: number }[],
  ): Outcome<LevelingInfo>[] {
    checkArray('specs', specs)
    for (const spec of specs) {
      checkObject('spec', spec)
      checkTopicPartition('topicPartition', spec.topicPartition)
      checkNumber('minExtentBytes', spec.minExtentBytes)
      if (spec.maxRangeBytes !== undefined) checkNumber('maxRangeBytes', spec.maxRangeBytes)
    }
    return specs.map(({ topicPartition, minExtentBytes, maxRangeBytes = Infinity }) =>
      outcomeOf(() => this.#partition(topicPartition).levelingInfo(minExtentBytes, maxRangeBytes)),
    )
  }

  // ------------------------------------------------------------- beside the API, for tests

  record(kind: string, tp: TopicPartition, key: string): Uint8Array | undefined {
    return this.#shardFor(tp)
      .records.get(`${keyOf(tp)} ${kind}`)
      ?.get(textOf(key))
  }

  /** The term in which each shard is led, by number. */
  get terms(): number[] {
    return this.#shards.map(({ term }) => term)
  }

  set terms(terms: readonly number[]) {
    for (const [shard, term] of terms.entries()) this.#shards[shard].term = term
  }

  /** Preregisters ids that were made elsewhere, in the shard of `near`. */
  adoptPreregistered(near: TopicPartition, ids: readonly ObjectId[]): void {
    this.#shardFor(near).preregister(ids)
  }

  /** What the collector does to preregistrations older than 1 h. */
  expirePreregistrations(): void {
    for (const row of this.objects()) {
      const aged = this.#now() - row.updatedAt > PREREGISTRATION_MS
      if (row.state === 'preregistered' && aged) row.state = 'expired'
    }
  }

  /** Ids of objects that nothing refers to, sorted: no live extents, and not preregistered. */
  garbageObjects(): ObjectId[] {
    const garbage = this.objects().filter(
      row => row.liveExtents === 0 && row.state !== 'preregistered',
    )
    return garbage.map(row => row.objectId).sort()
  }

  object(id: ObjectId): ObjectRow | undefined {
    return this.#shards.flatMap(({ objects }) => objects.get(id) ?? [])[0]
  }

  /** Every object row, by shard and in the order of preregistration. */
  objects(): ObjectRow[] {
    return this.#shards.flatMap(({ objects }) => [...objects.values()])
  }

  /** The partition's state for a look inside; not to be changed. */
  partition(tp: TopicPartition): PartitionModel | undefined {
    return this.#shardFor(tp).partitions.get(keyOf(tp))
  }

  /** Every known topic partition, sorted by topic and number. */
  topicPartitions(): TopicPartition[] {
    return this.#shards
      .flatMap(({ partitions }) => [...partitions.values()])
      .map(partition => partition.topicPartition)
      .sort(compareTopicPartitions)
  }

  isTopicRemoved(topicId: TopicId): boolean {
    return this.#shards[0].isRemoved(topicId)
  }

  shardOf(tp: TopicPartition): number {
    const key = keyOf(tp)
    const known = this.#shardCache.get(key)
    if (known !== undefined) return known
    const shard = shardOf(tp, this.shards)
    this.#shardCache.set(key, shard)
    return shard
  }

  // ------------------------------------------------------------------------------- inside

  #shardFor(tp: TopicPartition): ShardModel {
    return this.#shards[this.shardOf(tp)]
  }

  #partition(tp: TopicPartition): PartitionModel {
    checkTopicPartition('topicPartition', tp)
    return this.#shardFor(tp).partition(tp)
  }

  #objectRow(id: ObjectId): ObjectRow {
    const row = this.object(id)
    if (row === undefined) throw new MetastoreError('CORRUPTION', `object ${id} has no row`)
    return row
  }

  #located(extent: ExtentRow): ExtentLocation {
    const { footerPosition, sizeBytes } = this.#objectRow(extent.objectId)
    return { ...extent, footerPosition, objectSizeBytes: sizeBytes }
  }

  /** What each shard has to do: its objects, and its entries of the other list. */
  #split<
    O extends { extents: { topicPartition: TopicPartition }[] },
    E extends { topicPartition: TopicPartition },
  >(objects: readonly O[], entries: readonly E[]): Map<number, { objects: O[]; entries: E[] }> {
    const parts = new Map<number, { objects: O[]; entries: E[] }>()
    const partFor = (tp: TopicPartition): { objects: O[]; entries: E[] } => {
      const shard = this.shardOf(tp)
      const part = parts.get(shard) ?? { objects: [], entries: [] }
      parts.set(shard, part)
      return part
    }
    for (const object of objects) partFor(object.extents[0].topicPartition).objects.push(object)
    for (const entry of entries) partFor(entry.topicPartition).entries.push(entry)
    return parts
  }

  #inShards<O, E, T>(
    kind: string,
    options: AddObjectsOptions | undefined,
    parts: ReadonlyMap<number, { objects: O[]; entries: E[] }>,
    run: (shard: ShardModel, objects: O[], entries: E[]) => T,
  ): T[] {
    if (options?.leaderTerm !== undefined && parts.size > 1) {
      throw invalidRequest('leaderTerm is of one shard')
    }
    const outcomes: ShardOutcome<T>[] = []
    for (const shard of this.#shards) {
      const part = parts.get(shard.shard)
      if (part === undefined) continue
      const result = outcomeOf(() => {
        const { requestId, skipRefused = false } = options ?? {}
        const answer = shard.once(kind, requestId, () => run(shard, part.objects, part.entries))
        return withoutEmptyRefused(answer, skipRefused)
      })
      outcomes.push(
        result instanceof MetastoreError
          ? { shard: shard.shard, error: result }
          : { shard: shard.shard, result },
      )
    }
    return allOrThrow(outcomes)
  }
}

/** `refused` is there when it names a partition, and always with `skipRefused`. */
function withoutEmptyRefused<T>(answer: T, skipRefused: boolean): T {
  const { refused, ...rest } = (answer ?? {}) as ReplaceObjectsResult
  return refused === undefined || refused.length > 0 || skipRefused ? answer : (rest as T)
}

function joinRefused(results: readonly ReplaceObjectsResult[]): ReplaceObjectsResult {
  if (results.every(({ refused }) => refused === undefined)) return {}
  return { refused: results.flatMap(({ refused = [] }) => refused) }
}

function outcomeOf<T>(run: () => T): Outcome<T> {
  try {
    return run()
  } catch (error) {
    if (error instanceof MetastoreError) return error
    throw error
  }
}

function allOrThrow<T>(outcomes: ShardOutcome<T>[]): T[] {
  const errors = outcomes.flatMap(outcome => ('error' in outcome ? [outcome.error] : []))
  if (errors.length === 0) {
    return outcomes.flatMap(outcome => ('result' in outcome ? [outcome.result] : []))
  }
  const alike = errors.every(error => error.code === errors[0].code)
  if (errors.length === outcomes.length && alike) {
    const corrected = errors.flatMap(({ details }) => correctionsOf(details))
    throw corrected.length === 0 ? errors[0] : conflict('', { correctedNextOffsets: corrected })
  }
  throw new MetastoreError('PARTIAL_FAILURE', 'some shards refused their part of the request', {
    details: { outcomes },
  })
}
