/**
 * The client of postgres-schema.ts. A call is one prepared statement, and one round trip. Only an
 * append with a new producer or a dropped batch needs a second one.
 */
import { randomUUID } from 'node:crypto'
import type {
  AppendBatch,
  AppendRequest,
  AppendResult,
  ExtentLocation,
  FetchOptions,
  FetchPlan,
  FetchRequest,
  TopicPartition,
} from '../../src/index.ts'
import { MetastoreError } from '../harness/measured-store.ts'
import type { LogCalls } from './log-store.ts'
import { NEEDS_RULES, NO_PRODUCER, type Statement } from './postgres-schema.ts'

const INT8_OID = 20
const NO_BUDGET: number = Number.MAX_SAFE_INTEGER

/** Runs a statement in a transaction of its own. @returns its rows */
export type Query = <Row extends unknown[]>(name: Statement, values: unknown[]) => Promise<Row[]>

type ExtentRow = [number, number, number, number, number, number, number, string]
type Plans = [startOffsets: number[], nextOffsets: number[], extents: ExtentRow[][]]

/** The batches of one log in an object, if they touch. */
interface NewExtent {
  readonly log: number
  readonly position: number
  records: number
  maxTimestamp: number
  bytes: number
  /** Its index among the sorted extents. */
  index: number
}

interface PlacedBatch {
  readonly batch: AppendBatch
  readonly extent: NewExtent
  readonly recordsBefore: number
}

export class PostgresCalls implements LogCalls {
  readonly #query: Query
  /** By topic id and partition. */
  readonly #logs = new Map<string, number[]>()
  readonly #idPrefix = randomUUID().slice(0, -12)
  #logCount = 0
  #objectCount = 0

  constructor(query: Query) {
    this.#query = query
  }

  async createPartitions(partitions: readonly TopicPartition[]): Promise<void> {
    const first = this.#logCount
    for (const { topicId, partition } of partitions) {
      const logs = this.#logs.get(topicId) ?? []
      logs[partition] = this.#logCount++
      this.#logs.set(topicId, logs)
    }
    await this.#query('CREATE_LOGS', [first, this.#logCount - 1])
  }

  /** Ids ascend, which is the best case for an index. */
  async newObjectId(): Promise<string> {
    return this.#idPrefix + (this.#objectCount++).toString(16).padStart(12, '0')
  }

  async append(request: AppendRequest): Promise<AppendResult[]> {
    const { objectId, sizeBytes, footerPosition = sizeBytes, batches } = request
    const object = [objectId, sizeBytes, footerPosition]
    try {
      const results = await this.#appendAll(object, batches)
      if (results !== undefined) return results
    } catch (error) {
      if ((error as { code?: string }).code !== NEEDS_RULES) throw error
    }
    return await this.#appendEach(object, batches)
  }

  /** @returns undefined, without a query, if the batches of a log do not touch */
  async #appendAll(
    object: unknown[],
    batches: readonly AppendBatch[],
  ): Promise<AppendResult[] | undefined> {
    const byLog = new Map<number, NewExtent>()
    const placed: PlacedBatch[] = []
    for (const batch of batches) {
      const { position } = batch
      const log = this.#logOf(batch.topicPartition)
      const extent = byLog.get(log) ?? emptyExtent(log, position)
      if (position !== extent.position + extent.bytes) return undefined
      byLog.set(log, extent)
      placed.push({ batch, extent, recordsBefore: extent.records })
      extent.records += batch.recordCount
      extent.maxTimestamp = Math.max(extent.maxTimestamp, batch.maxTimestamp)
      extent.bytes += batch.sizeBytes
    }
    const extents = [...byLog.values()].sort((a, b) => a.log - b.log)
    for (const [index, extent] of extents.entries()) extent.index = index
    const values = [
      ...object,
      ...columnsOf(extents, one => [
        one.log,
        one.records,
        one.maxTimestamp,
        one.position,
        one.bytes,
      ]),
      ...columnsOf(placed, ({ batch: { producer, recordCount }, extent, recordsBefore }) => {
        if (producer === undefined) return undefined
        const { id, epoch, sequence } = producer
        return [extent.log, id, epoch, sequence, recordCount, extent.index + 1, recordsBefore]
      }),
    ]
    const hasProducers = batches.some(({ producer }) => producer !== undefined)
    const statement = hasProducers ? 'APPEND_WITH_PRODUCERS' : 'APPEND'
    const [[offsets]] = await this.#query<[number[]]>(statement, values)
    return placed.map(({ extent, recordsBefore }) => ({
      status: 'appended',
      baseOffset: offsets[extent.index] + recordsBefore,
    }))
  }

  async #appendEach(object: unknown[], batches: readonly AppendBatch[]): Promise<AppendResult[]> {
    const columns = columnsOf(batches, batch => {
      const { id = NO_PRODUCER, epoch = 0, sequence = 0 } = batch.producer ?? {}
      const { recordCount, maxTimestamp, position, sizeBytes } = batch
      const log = this.#logOf(batch.topicPartition)
      return [log, recordCount, maxTimestamp, position, sizeBytes, id, epoch, sequence]
    })
    const rows = await this.#query<[string, number | null]>('APPEND_EACH', [...object, ...columns])
    return rows.map(
      ([status, baseOffset]) =>
        (baseOffset === null ? { status } : { status, baseOffset }) as AppendResult,
    )
  }

  /** The server finds enough extents, and this client spends the budgets. It never waits. */
  async planFetch(
    requests: readonly FetchRequest[],
    { maxBytes: callBytes = NO_BUDGET }: FetchOptions = {},
  ): Promise<(FetchPlan | MetastoreError)[]> {
    const logs = requests.map(({ topicPartition }) => this.#logOf(topicPartition))
    const columns = [
      arrayOf(requests.map(({ offset }) => offset)),
      arrayOf(requests.map(({ maxBytes = NO_BUDGET }) => Math.min(maxBytes, callBytes))),
    ]
    const [[json]] = await (logs.every((log, i) => log === logs[0] + i)
      ? this.#query<[string]>('FETCH_RANGE', [...columns, logs[0], logs.at(-1)])
      : this.#query<[string]>('FETCH', [...columns, arrayOf(logs)]))
    const [startOffsets, nextOffsets, found]: Plans = JSON.parse(json)
    let [spent, nextFound] = [0, 0]
    return requests.map(({ offset, maxBytes = NO_BUDGET }, i) => {
      const [startOffset, nextOffset] = [startOffsets[i], nextOffsets[i]]
      const rows = offset < nextOffset ? found[nextFound++] : []
      if (offset < startOffset || offset > nextOffset) {
        const details = { startOffset, nextOffset }
        return new MetastoreError('OUT_OF_RANGE', `there is no offset ${offset}`, { details })
      }
      const extents: ExtentLocation[] = []
      const limit = Math.min(callBytes, spent + maxBytes)
      for (const row of rows) {
        if (spent > 0 && spent >= limit) break
        const extent = extentOf(row)
        extents.push(extent)
        spent += extent.sizeBytes
      }
      return { startOffset, nextOffset, extents }
    })
  }

  #logOf({ topicId, partition }: TopicPartition): number {
    const log = this.#logs.get(topicId as string)?.[partition]
    if (log === undefined) throw new Error(`partition ${partition} of ${topicId} was not created`)
    return log
  }
}

function emptyExtent(log: number, position: number): NewExtent {
  return { log, position, records: 0, maxTimestamp: 0, bytes: 0, index: 0 }
}

function extentOf(row: ExtentRow): ExtentLocation {
  const [baseOffset, lastOffset, maxTimestamp, position, sizeBytes] = row
  return {
    baseOffset,
    lastOffset,
    maxTimestamp,
    position,
    sizeBytes,
    objectSizeBytes: row[5],
    footerPosition: row[6],
    objectId: row[7],
  }
}

/** An int8[] for each column of the items' rows. */
function columnsOf<T>(items: readonly T[], rowOf: (item: T) => number[] | undefined): Buffer[] {
  const rows = items.map(rowOf).filter(row => row !== undefined)
  return (rows[0] ?? []).map((_, column) => arrayOf(rows.map(row => row[column])))
}

/** An int8[] in the binary format, which needs no parsing. */
function arrayOf(values: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(20 + 12 * values.length)
  let at = 0
  // One dimension, no nulls, the type, the length and the first index.
  for (const word of [1, 0, INT8_OID, values.length, 1]) at = bytes.writeInt32BE(word, at)
  for (const value of values) {
    at = bytes.writeInt32BE(8, at)
    at = bytes.writeInt32BE(Math.floor(value / 2 ** 32), at)
    at = bytes.writeUInt32BE(value >>> 0, at)
  }
  return bytes
}
