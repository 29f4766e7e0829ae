/**
 * Finds the newest records of a topic. It reads extents straight from the bucket, one at a time, so
 * it works on any broker, holds little memory, and takes nothing from the caches of consumers.
 */

import { type Extent, MetastoreError } from 'waymark'
import { clock, nextTurn } from 'waymark/internal'
import { inSlices } from '../base/in-slices.ts'
import { DamageError, TooLargeError } from '../compression/output.ts'
import { batchesOf, intactRuns, isWhole } from '../log/producers/stored-batches.ts'
import { orNothing } from '../log/read/time-search.ts'
import { KafkaError } from '../protocol/errors.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import type { BrokerContext } from '../requests/context.ts'
import { type Outcome, outcomesIn } from './outcomes.ts'
import { extentStore, LOCAL } from './reads.ts'
import { lastRecords, type ShownRecord } from './shown-records.ts'

const MIB = 1024 * 1024
/** Limits of one search. Bytes count when they are read, and again when decompressed. */
const SEARCH_BYTES_MAX = 64 * MIB
const SEARCH_MS_MAX = 6000
const BATCH_BYTES_MAX = 16 * MIB
const PROBLEMS_MAX = 5

export interface RecordSearch {
  readonly topicId: string
  readonly partitions: readonly number[]
  /** Only records with lower offsets. */
  readonly before: number
  readonly limit: number
}

type FoundRecord = ShownRecord & { readonly transaction: Outcome }

export interface FoundRecords {
  /** The newest first: of one partition by offset, of several by time. */
  readonly records: FoundRecord[]
  /** The `before` of one partition's next older records; null: there are none. */
  readonly older: number | null
  /** Sentences about records that are left out. */
  readonly problems: string[]
}

/** A place in a partition, which moves from its end towards its start. */
interface Cursor {
  readonly partition: number
  readonly from: number
  /** The offsets from this one on are done. */
  before: number
  /** The number of records that the partition may still add. */
  count: number
  /** The next one to read. */
  extent: Extent | undefined
}

export class NewestRecords {
  readonly #store: ReturnType<typeof extentStore>
  readonly #logs: BrokerContext['logs']
  readonly #search: RecordSearch
  readonly #isOver: () => boolean
  /** The wait for other searches counts, so that the answer comes before its connection ends. */
  readonly #deadline = clock.monotonicMs() + SEARCH_MS_MAX
  readonly #cursors: Cursor[] = []
  readonly #problems: string[] = []
  #records: FoundRecord[] = []
  #bytes = 0
  #isCutShort = false

  /** @param isOver the broker is ending */
  constructor(broker: BrokerContext, search: RecordSearch, isOver: () => boolean) {
    this.#store = extentStore(broker)
    this.#logs = broker.logs
    this.#search = search
    this.#isOver = isOver
  }

  /** @throws MetastoreError when the extents cannot be looked up */
  async find(): Promise<FoundRecords> {
    const { partitions } = this.#search
    await inSlices(partitions, partition => this.#begin(partition), this.#mustStop)
    for (let next = this.#next(); next?.extent && !this.#mustStop(); next = this.#next()) {
      await this.#read(next, next.extent)
      await this.#lookUp(next)
    }
    if (this.#isCutShort) {
      const limits = `${SEARCH_BYTES_MAX / MIB} MiB or ${SEARCH_MS_MAX / 1000} seconds`
      this.#problems.push(`Records may be missing: the search has ended at its limit of ${limits}.`)
    }
    const only = partitions.length === 1 ? this.#cursors.at(0) : undefined
    const older = only !== undefined && only.before > only.from ? only.before : null
    return { records: this.#records, older, problems: this.#problems }
  }

  readonly #mustStop = (): boolean => {
    this.#isCutShort ||=
      this.#bytes >= SEARCH_BYTES_MAX || clock.monotonicMs() >= this.#deadline || this.#isOver()
    return this.#isCutShort
  }

  async #begin(partition: number): Promise<void> {
    const { topicId, before, limit } = this.#search
    const end = Math.min(before, this.#logs.peek(topicId, partition)?.committed ?? 0)
    const offsets = await orNothing(this.#store.getOffsets({ topicId, partition }, LOCAL))
    const waiting = { baseOffset: offsets?.nextOffset ?? 0, lastOffset: end - 1 }
    if (waiting.baseOffset < end)
      this.#leaveOut({ partition }, waiting, 'are not in the bucket yet')
    if (offsets === undefined) return
    const cursor: Cursor = {
      ...{ partition, from: offsets.startOffset, before: Math.min(before, offsets.nextOffset) },
      ...{ count: limit, extent: undefined },
    }
    this.#cursors.push(cursor)
    await this.#lookUp(cursor)
  }

  async #lookUp(cursor: Cursor): Promise<void> {
    const { partition, from, before, count } = cursor
    cursor.extent = undefined
    if (count === 0 || before <= from) return
    const place = { topicId: this.#search.topicId, partition }
    const query = { minOffset: from, maxOffset: before - 1, reverse: true, limit: 1 }
    cursor.extent = (await orNothing(this.#store.listExtents(place, query, LOCAL)))?.extents[0]
    if (cursor.extent === undefined) cursor.before = from
  }

  /** The cursor with the newest extent; undefined: no extent can have a record for the result. */
  #next(): Cursor | undefined {
    let next: Cursor | undefined
    let newest = this.#records[this.#search.limit - 1]?.timestamp ?? Number.NEGATIVE_INFINITY
    for (const cursor of this.#cursors) {
      if (cursor.extent === undefined || cursor.extent.maxTimestamp <= newest) continue
      next = cursor
      newest = cursor.extent.maxTimestamp
    }
    return next
  }

  async #read(cursor: Cursor, extent: Extent): Promise<void> {
    const place = { topicId: this.#search.topicId, partition: cursor.partition }
    const outcomeOf = await outcomesIn(this.#store, place, extent)
    const bytes = await this.#get(cursor, extent)
    let runs = bytes === undefined ? [] : [{ bytes }]
    if (bytes !== undefined && !isWhole(bytes, extent)) {
      runs = intactRuns(bytes, extent.baseOffset)
      this.#leaveOut(cursor, extent, 'are damaged in the bucket, in whole or in part')
    }
    for (const batch of runs.flatMap(run => [...batchesOf(run.bytes)]).reverse()) {
      if (batch.lastOffset < cursor.from) break
      if (batch.baseOffset >= cursor.before || batch.isControl || batch.recordCount === 0) continue
      this.#take(cursor, batch, outcomeOf(batch))
      if (cursor.count === 0 || this.#mustStop()) return
      await nextTurn()
    }
    cursor.before = extent.baseOffset
  }

  /** undefined: the extent is left out. */
  async #get(cursor: Cursor, extent: Extent): Promise<Buffer | undefined> {
    const { objectId, position, sizeBytes } = extent
    // Compaction leaves extents without a batch.
    if (sizeBytes === 0) return undefined
    if (sizeBytes > SEARCH_BYTES_MAX) {
      this.#leaveOut(
        cursor,
        extent,
        `are stored in a piece of more than ${SEARCH_BYTES_MAX / MIB} MiB`,
      )
      return undefined
    }
    this.#bytes += sizeBytes
    const timeoutMs = Math.max(1, Math.ceil(this.#deadline - clock.monotonicMs()))
    try {
      const bytes = await this.#store.objects.get(objectId, { position, sizeBytes }, { timeoutMs })
      return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    } catch (error) {
      if (!(error instanceof MetastoreError)) throw error
      this.#leaveOut(cursor, extent, `were not read from the bucket: ${error.message}`)
      // A bucket that refuses all reads must not be asked for every extent of the partition.
      cursor.count = 0
      return undefined
    }
  }

  #take(cursor: Cursor, batch: RecordBatch, transaction: Outcome): void {
    const records = this.#open(cursor, batch).map(record => ({ ...record, transaction }))
    cursor.count -= records.length
    cursor.before = cursor.count === 0 ? records[records.length - 1].offset : batch.baseOffset
    const all = [...this.#records, ...records]
    // The sort is stable, so records of one time keep the order of their partition.
    if (this.#search.partitions.length > 1) all.sort((a, b) => b.timestamp - a.timestamp)
    this.#records = all.slice(0, this.#search.limit)
  }

  #open(cursor: Cursor, batch: RecordBatch): ShownRecord[] {
    try {
      const { records, sizeBytes } = lastRecords(batch, cursor, BATCH_BYTES_MAX)
      if (batch.compression !== 0) this.#bytes += sizeBytes
      return records
    } catch (error) {
      if (error instanceof TooLargeError) {
        this.#bytes += BATCH_BYTES_MAX
        this.#leaveOut(
          cursor,
          batch,
          `have more than ${BATCH_BYTES_MAX / MIB} MiB when decompressed`,
        )
      } else if (error instanceof DamageError || error instanceof KafkaError) {
        this.#leaveOut(cursor, batch, `cannot be decoded: ${error.message}`)
      } else {
        throw error
      }
      return []
    }
  }

  #leaveOut(
    { partition }: Pick<Cursor, 'partition'>,
    range: { baseOffset: number; lastOffset: number },
    why: string,
  ): void {
    if (this.#problems.length === PROBLEMS_MAX) return
    const offsets = `${range.baseOffset} to ${range.lastOffset}`
    this.#problems.push(`The offsets ${offsets} of partition ${partition} ${why}.`)
  }
}
