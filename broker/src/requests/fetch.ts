/**
 * Fetch: gives consumers committed batches, from the tail cache or from the bucket. An answer that
 * would have less than MinBytes waits for new ones, but only if it has all that the logs have.
 */

import { ExtentColumns } from 'waymark'
import { clock } from 'waymark/internal'
import type { Backlog } from '../log/backlog.ts'
import type { Wish } from '../log/backlog-reader.ts'
import type { ReadableLog } from '../log/readable-log.ts'
import { offsetAfter } from '../log/stored-batches.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'
import type { BrokerContext, Handler } from './context.ts'
import { openForReading, refusalOf } from './partitions.ts'
import type { Refusal } from './refusal-log.ts'

/** From this version on, topics are named by their ids. */
const TOPIC_IDS_FROM = 13
/** The limit of an answer, whatever the client asks for. */
const ANSWER_BYTES_MAX = 55 * 1024 * 1024
/** A fetch waits so long for the bucket to fill its answer, or for MaxWaitMs if that is longer. */
const PATIENCE_MS = 1000
/** A waiting fetch looks that often whether its client is still there. */
const CLIENT_CHECK_MS = 5000
/** Partitions that are looked up for an answer; further ones wait for the next. */
const LOOKUPS_MAX = 65_536
const SPARE_ROWS = 256
const JUST_DELETED: Refusal = {
  errorCode: ERROR.OFFSET_OUT_OF_RANGE,
  errorMessage: 'the records were deleted a moment ago',
}

/** The columns for the next lookups; undefined while a fetch waits with them. */
let spareColumns: ExtentColumns | undefined

type Request = RequestOf<'Fetch'>
type Answer = ResponseOf<'Fetch'>['responses'][number]['partitions'][number]

/** A partition that a consumer has asked for, and what was found for it. */
interface Reading {
  readonly topic: Topic | undefined
  readonly wanted: Request['topics'][number]['partitions'][number]
  log: ReadableLog | undefined
  /** The high watermark when the partition was read; 0 before that. */
  committed: number
  /** The cache has dropped the batch while it was being read: the bucket has it now. */
  mustReadAgain: boolean
  records: readonly Uint8Array[]
  sizeBytes: number
  /** The log has more: a limit of bytes, of GETs or of time has ended the reading. */
  isCutShort: boolean
  errorCode: ErrorCode
  errorMessage: string | null
}

export const fetch: Handler<'Fetch'> = async (broker, request, client) => {
  const answer = { throttleTimeMs: 0, sessionId: 0, errorCode: ERROR.NONE, responses: [] }
  // There are no sessions: clients then name all partitions each time.
  // The epochs 0 and -1 begin and end a session; all others go on with one.
  if (request.sessionEpoch !== 0 && request.sessionEpoch !== -1) {
    return { ...answer, errorCode: ERROR.FETCH_SESSION_ID_NOT_FOUND }
  }
  const hasIds = client.version >= TOPIC_IDS_FROM
  const topics = request.topics.map(({ topic, topicId, partitions }) => {
    const known = hasIds ? broker.topics.byId(topicId) : broker.topics.get(topic)
    return { topic, topicId, readings: partitions.map(wanted => readingOf(known, wanted)) }
  })
  const readings = topics.flatMap(topic => topic.readings)
  const unknown = hasIds ? ERROR.UNKNOWN_TOPIC_ID : ERROR.UNKNOWN_TOPIC_OR_PARTITION
  for (const reading of readings) if (reading.topic === undefined) reading.errorCode = unknown

  const maxBytes = Math.min(request.maxBytes, ANSWER_BYTES_MAX)
  const deadline = clock.monotonicMs() + request.maxWaitMs
  const patienceMs = Math.max(request.maxWaitMs, PATIENCE_MS)
  for (;;) {
    await readChanged(broker, readings, maxBytes, patienceMs)
    if (sizeOf(readings) === 0 && readings.some(one => one.mustReadAgain)) continue
    const waitMs = deadline - clock.monotonicMs()
    const isEnough = sizeOf(readings) >= Math.min(request.minBytes, maxBytes)
    const isFinal = readings.some(one => one.isCutShort || one.errorCode !== ERROR.NONE)
    if (isEnough || isFinal || waitMs <= 0 || readings.length === 0 || client.isClosed) break
    if (!readings.some(hasChanged)) {
      await nextChange(readings, Math.min(waitMs, CLIENT_CHECK_MS))
    }
  }
  if (readings.some(isOutOfRange)) await confirmOutOfRange(broker, readings)
  for (const reading of readings) {
    if (reading.errorMessage === null) continue
    broker.refusals.add(
      'Fetch',
      client,
      reading,
      `${reading.topic?.name}-${reading.wanted.partition}`,
    )
  }
  const responses = topics.map(({ topic, topicId, readings }) => ({
    ...{ topic, topicId },
    partitions: readings.map(answerOf),
  }))
  return { ...answer, responses }
}

function isOutOfRange(reading: Reading): reading is Reading & { log: ReadableLog } {
  return reading.errorCode === ERROR.OFFSET_OUT_OF_RANGE && reading.log !== undefined
}

/** This error makes a consumer jump, and a deposed leader does not know where the log ends. */
async function confirmOutOfRange(
  { leadership }: BrokerContext,
  readings: readonly Reading[],
): Promise<void> {
  const confirmations = readings
    .filter(isOutOfRange)
    .map(reading =>
      leadership.confirmLog(reading.log).catch(error => Object.assign(reading, refusalOf(error))),
    )
  await Promise.all(confirmations)
}

function readingOf(topic: Topic | undefined, wanted: Reading['wanted']): Reading {
  const nothing = { log: undefined, committed: 0, records: [], sizeBytes: 0, isCutShort: false }
  return {
    topic,
    wanted,
    ...nothing,
    mustReadAgain: false,
    errorCode: ERROR.NONE,
    errorMessage: null,
  }
}

function sizeOf(readings: readonly Reading[]): number {
  return readings.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

/** Whether reading a partition again may find something else. */
function hasChanged({ log, committed, mustReadAgain, wanted, errorCode }: Reading): boolean {
  if (errorCode !== ERROR.NONE) return false
  if (mustReadAgain || log === undefined || log.dropped !== undefined) return true
  return log.committed !== committed || wanted.fetchOffset < log.start
}

/** Resolves when a partition changes, or after `waitMs`. */
function nextChange(readings: readonly Reading[], waitMs: number): Promise<void> {
  return new Promise(resolve => {
    const wake = (): void => {
      clock.clear(timer)
      for (const { log } of readings) log?.watchers.delete(wake)
      resolve()
    }
    const timer = clock.setTimeout(wake, waitMs)
    for (const { log } of readings) log?.watchers.add(wake)
  })
}

/** Reads the partitions that have changed, in their order. @param sizeBytesMax of all together */
async function readChanged(
  broker: BrokerContext,
  readings: readonly Reading[],
  sizeBytesMax: number,
  patienceMs: number,
): Promise<void> {
  const changed = readings.filter(hasChanged)
  for (const reading of changed) keep(reading, [])
  await Promise.all(changed.map(reading => openLog(broker, reading)))
  let left = sizeBytesMax - sizeOf(readings)
  const backlogs = await loadBacklogs(broker, changed, left, patienceMs)
  for (const reading of changed) {
    const { log, wanted, committed, errorCode } = reading
    const { fetchOffset, partitionMaxBytes } = wanted
    if (errorCode !== ERROR.NONE || log === undefined || fetchOffset >= committed) continue
    const isFirst = left === sizeBytesMax
    const limits = [Math.min(partitionMaxBytes, left), isFirst] as const
    const backlog = backlogs.get(reading)
    try {
      const records = backlog ? backlog.read(...limits) : log.tail.read(fetchOffset, ...limits)
      keep(reading, records ?? [])
      left -= reading.sizeBytes
      const last = reading.records.at(-1) as Buffer | undefined
      reading.isCutShort = last === undefined ? !isFirst : offsetAfter(last) < committed
      reading.mustReadAgain = records === undefined
    } catch (error) {
      Object.assign(reading, refusalOf(error))
    }
  }
  if (backlogs.size > 0) {
    void (broker.source ?? broker.logs).backlogs.readAhead([...backlogs.values()])
  }
}

function keep(reading: Reading, records: readonly Uint8Array[]): void {
  reading.records = records
  reading.sizeBytes = records.reduce((sum, { length }) => sum + length, 0)
  reading.isCutShort = false
  reading.mustReadAgain = false
}

async function openLog(broker: BrokerContext, reading: Reading): Promise<void> {
  const { partition, currentLeaderEpoch, fetchOffset } = reading.wanted
  try {
    // Only in Fetch does Kafka take every negative epoch for none.
    const log = await openForReading(
      broker,
      reading.topic,
      partition,
      Math.max(-1, currentLeaderEpoch),
    )
    reading.log = log
    reading.committed = log.committed
    if (fetchOffset < log.start || fetchOffset > log.end) {
      throw new KafkaError(ERROR.OFFSET_OUT_OF_RANGE, `there is no offset ${fetchOffset}`)
    }
  } catch (error) {
    Object.assign(reading, refusalOf(error, broker.source))
  }
}

/** Loads the extents of the partitions that are read behind their tails. */
async function loadBacklogs(
  { store, logs, source }: BrokerContext,
  readings: readonly Reading[],
  sizeBytesMax: number,
  patienceMs: number,
): Promise<Map<Reading, Backlog>> {
  const behind = readings.filter(isBehindTail).slice(0, LOOKUPS_MAX)
  if (behind.length === 0) return new Map()
  const found = takeColumns(behind.length)
  const partitions = behind.map(({ log }) => log.handle)
  const offsets = behind.map(({ wanted }) => wanted.fetchOffset)
  await (source?.store ?? store).findByOffsetsInto(partitions, offsets, found)
  const wishes = new Map<Reading, Wish>()
  for (const [i, reading] of behind.entries()) {
    const { log, wanted } = reading
    if (found.errors.has(i)) Object.assign(reading, refusalOf(found.errors.get(i), source))
    else if (found.baseOffsets[i] > offsets[i]) Object.assign(reading, JUST_DELETED)
    else {
      const extent = found.location(i)
      wishes.set(reading, {
        log,
        offset: offsets[i],
        sizeBytesMax: wanted.partitionMaxBytes,
        extent,
      })
    }
  }
  if (found.capacity === SPARE_ROWS) spareColumns = found
  const backlogs = await (source ?? logs).backlogs.load(
    [...wishes.values()],
    sizeBytesMax,
    patienceMs,
  )
  return new Map(Array.from(wishes.keys(), (reading, i) => [reading, backlogs[i]]))
}

function isBehindTail(reading: Reading): reading is Reading & { log: ReadableLog } {
  const { log, wanted, committed, errorCode } = reading
  if (errorCode !== ERROR.NONE || log === undefined) return false
  return wanted.fetchOffset < Math.min(committed, log.tail.baseOffset ?? committed)
}

function takeColumns(rows: number): ExtentColumns {
  if (rows > SPARE_ROWS) return new ExtentColumns(rows)
  const columns = spareColumns ?? new ExtentColumns(SPARE_ROWS)
  spareColumns = undefined
  return columns
}

function answerOf({ wanted, log, records, errorCode }: Reading): Answer {
  const { partition: partitionIndex } = wanted
  const nothing = { abortedTransactions: null, preferredReadReplica: -1 }
  if (errorCode !== ERROR.NONE || log === undefined) {
    const none = { highWatermark: -1, lastStableOffset: -1, logStartOffset: -1, records: [] }
    return { partitionIndex, errorCode, ...none, ...nothing }
  }
  const { committed, start: logStartOffset } = log
  const offsets = { highWatermark: committed, lastStableOffset: committed, logStartOffset }
  return { partitionIndex, errorCode, ...offsets, ...nothing, records }
}
