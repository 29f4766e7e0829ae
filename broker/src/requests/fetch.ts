/**
 * Fetch: gives consumers committed batches, from the tail cache or from the bucket. An answer that
 * would have less than MinBytes waits for new ones, but only if it has all that the logs have.
 */

import { clock } from 'waymark/internal'
import { inSteps } from '../base/in-slices.ts'
import type { AbortedRange } from '../log/producers/aborted-range.ts'
import { committedBatches } from '../log/producers/committed-batches.ts'
import { offsetAfter } from '../log/producers/stored-batches.ts'
import { LogWatch } from '../log/read/log-watch.ts'
import type { ReadableLog } from '../log/read/readable-log.ts'
import { type BufferCounter, release } from '../memory/buffer-pool.ts'
import type { Counts } from '../metrics/counts.ts'
import type { RequestRoom } from '../network/request-room.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import { recordsIn } from '../protocol/record-batch.ts'
import type { Sketch } from '../protocol/sketch.ts'
import type { Topic } from '../topics/registry.ts'
import { type Denial, UNKNOWN_ID } from './access.ts'
import type { Api } from './api.ts'
import type { BrokerContext, Client } from './context.ts'
import { loadBacklogs } from './fetch-backlogs.ts'
import { chooseBrokers, leaveDoubtsToLeaders } from './fetch-racks.ts'
import {
  answerOf,
  hasChanged,
  hasRecords,
  keep,
  NO_RECORDS,
  NO_REPLICA,
  openLog,
  type Reading,
  readingOf,
} from './fetch-reading.ts'
import { fetchInCluster } from './in-cluster.ts'
import { READ_COMMITTED, refusalOf, TOPIC_IDS_FROM } from './partitions.ts'
import { completeAnswer, type Failure } from './request.ts'

/** Clients of older versions can only read the old message formats. */
export const FETCH_VERSION_MIN = 4
/** The limit of an answer, whatever the client asks for. */
const ANSWER_BYTES_MAX = 55 * 1024 * 1024
/** A fetch waits so long for the bucket to fill its answer, or for MaxWaitMs if that is longer. */
const PATIENCE_MS = 1000
/** A waiting fetch looks that often whether its client is still there. */
const CLIENT_CHECK_MS = 5000
const TOO_OLD: Denial = {
  errorCode: ERROR.UNSUPPORTED_VERSION,
  errorMessage: `Fetch needs version ${FETCH_VERSION_MIN}: set the client up for Kafka 0.11`,
}

type Request = RequestOf<'Fetch'>

export const fetch: Api<'Fetch'> = {
  rights: access =>
    access.inParts('topics', 'responses', ({ topic, topicId }) => {
      const { broker, client } = access
      const name = client.version < TOPIC_IDS_FROM ? topic : broker.topics.byId(topicId)?.name
      return name === undefined ? UNKNOWN_ID : access.topic('READ', name)
    }),
  refuse: refuseAll,
  subjects: { topic: request => request.topics },
  steps: { onReplica: null, inCluster: fetchInCluster },
  async handle(broker, request, client) {
    if (client.version < FETCH_VERSION_MIN) {
      // A closed connection would tell the client nothing.
      broker.refusals.add('Fetch', client, TOO_OLD, request.topics[0]?.topic)
      return completeAnswer('Fetch', refuseAll(request, TOO_OLD))
    }
    const answer = { throttleTimeMs: 0, sessionId: 0, errorCode: ERROR.NONE, responses: [] }
    // There are no sessions: clients then name all partitions each time.
    // The epochs 0 and -1 begin and end a session; all others go on with one.
    if (request.sessionEpoch !== 0 && request.sessionEpoch !== -1) {
      return { ...answer, errorCode: ERROR.FETCH_SESSION_ID_NOT_FOUND }
    }
    const hasIds = client.version >= TOPIC_IDS_FROM
    const isCommitted = request.isolationLevel === READ_COMMITTED
    let rank = 0
    const topics = request.topics.map(({ topic, topicId, partitions }) => {
      const known = hasIds ? broker.topics.byId(topicId) : broker.topics.get(topic)
      const readings = partitions.map(wanted => readingOf(known, wanted, rank++, isCommitted))
      return { topic, topicId, readings }
    })
    const readings = topics.flatMap(topic => topic.readings)
    const unknown = hasIds ? ERROR.UNKNOWN_TOPIC_ID : ERROR.UNKNOWN_TOPIC_OR_PARTITION
    for (const reading of readings) if (reading.topic === undefined) reading.errorCode = unknown

    const positions = broker.source?.positions
    if (positions !== undefined) await positions.judge(client, readings)
    const { follower } = broker
    const { rackId } = request
    if (follower && rackId) await chooseBrokers(broker, follower, readings, rackId, client)
    await readUntilEnough(broker, readings, request, client)
    if (follower && rackId) await leaveDoubtsToLeaders(follower, readings)
    if (follower) broker.counts.zoneBytes[zoneOf(rackId, follower.rack)] += sizeOf(readings)
    positions?.noteStops(client, readings)
    if (readings.some(isOutOfRange)) await confirmOutOfRange(broker, readings)
    for (const reading of readings) {
      if (reading.sizeBytes > 0) count(broker.counts, reading)
      if (reading.errorMessage === null) continue
      broker.refusals.add(
        'Fetch',
        client,
        reading,
        `${reading.topic?.name}-${reading.wanted.partition}`,
      )
    }
    const responses = topics.map(({ topic, topicId, readings }) => ({
      topic,
      topicId,
      partitions: readings.map(answerOf),
    }))
    return { ...answer, responses }
  },
}

function refuseAll({ topics }: Request, failure: Failure): Sketch<ResponseOf<'Fetch'>> {
  return {
    // Clients take an error of the whole answer for one of their fetch session.
    ...(failure.errorCode === ERROR.FETCH_SESSION_ID_NOT_FOUND && failure),
    responses: topics.map(({ topic, topicId, partitions }) => ({
      topic,
      topicId,
      partitions: partitions.map(({ partition }) => ({
        partitionIndex: partition,
        highWatermark: -1,
        ...failure,
      })),
    })),
  }
}

/** Reads all partitions once, and while the fetch waits, only those that have changed. */
async function readUntilEnough(
  broker: BrokerContext,
  readings: readonly Reading[],
  request: Request,
  client: Client,
): Promise<void> {
  const maxBytes = Math.min(request.maxBytes, ANSWER_BYTES_MAX)
  const deadline = clock.monotonicMs() + request.maxWaitMs
  const patienceMs = Math.max(request.maxWaitMs, PATIENCE_MS)
  let changed = readings.filter(hasChanged)
  let isFinal = readings.length === 0 || changed.length < readings.length
  let sizeBytes = 0
  let watch: LogWatch<Reading> | undefined
  try {
    for (;;) {
      sizeBytes -= sizeOf(changed)
      await read(broker, changed, {
        sizeBytesMax: maxBytes,
        sizeBytes,
        patienceMs,
        room: client.room,
      })
      sizeBytes += sizeOf(changed)
      isFinal ||= changed.some(needsAnswerNow)
      const waitMs = deadline - clock.monotonicMs()
      const isEnough = sizeBytes >= Math.min(request.minBytes, maxBytes)
      const mustGoOn = sizeBytes === 0 && changed.some(one => one.mustReadAgain)
      // A fetch that has waited once makes room for the requests that wait for its memory.
      const mustYield = watch !== undefined && client.room?.isInTheWay
      if (!mustGoOn && (isEnough || isFinal || waitMs <= 0 || client.isClosed || mustYield)) return
      watch ??= new LogWatch()
      for (const reading of changed) {
        if (reading.log !== undefined) watch.follow(reading, reading.log)
        if (hasChanged(reading)) watch.mark(reading)
      }
      const marked = await watch.changes(Math.min(waitMs, CLIENT_CHECK_MS))
      changed = marked.filter(hasChanged).sort((a, b) => a.rank - b.rank)
    }
  } finally {
    watch?.close()
  }
}

function needsAnswerNow({ isCutShort, errorCode, preferredReplica }: Reading): boolean {
  return isCutShort || errorCode !== ERROR.NONE || preferredReplica !== NO_REPLICA
}

function zoneOf(consumerRack: string, ownRack: string): keyof Counts['zoneBytes'] {
  if (consumerRack === ownRack) return 'same'
  return consumerRack ? 'other' : 'unknown'
}

function count(counts: Counts, { topic, records, sizeBytes, from }: Reading): void {
  const traffic = counts.topic((topic as Topic).topicId)
  traffic.bytesOut += sizeBytes
  for (const batches of records) traffic.recordsOut += recordsIn(batches as Buffer)
  counts.fetchedBytes[from] += sizeBytes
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

function sizeOf(readings: readonly Reading[]): number {
  return readings.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

interface ReadLimits {
  /** The limit of the answer. */
  readonly sizeBytesMax: number
  /** The bytes that the answer has of other partitions. */
  readonly sizeBytes: number
  readonly patienceMs: number
  readonly room: RequestRoom | undefined
}

/** Reads these partitions anew, in their order. */
async function read(
  broker: BrokerContext,
  changed: readonly Reading[],
  { sizeBytesMax, sizeBytes, patienceMs, room }: ReadLimits,
): Promise<void> {
  room?.keepAnswer(sizeBytes)
  // biome-ignore lint/nursery/noFloatingPromises: inSteps() awaits each result
  await inSteps(changed, reading => {
    for (const batches of reading.records) release(batches)
    keep(reading, NO_RECORDS)
    return openLog(broker, reading)
  })
  let left = sizeBytesMax - sizeBytes
  const backlogs = await loadBacklogs(broker, changed, left, patienceMs, room)
  if (room !== undefined && changed.some(hasRecords)) {
    while (room.mustWait) await room.freed()
    left = Math.min(left, room.recordBytesMax)
  }
  let keptBytes = sizeBytes
  for (const reading of changed) {
    if (!hasRecords(reading)) continue
    const { log, wanted, end, aborted } = reading
    const { fetchOffset, partitionMaxBytes } = wanted
    const isFirst = keptBytes === 0
    const limits = [Math.min(partitionMaxBytes, left), isFirst] as const
    const backlog = backlogs.get(reading)
    try {
      const records = backlog
        ? backlog.read(...limits, counterOf(room, aborted))
        : log.tail.read(fetchOffset, ...limits)
      const found = records ?? NO_RECORDS
      keep(reading, aborted ? committedBatches(found, fetchOffset, aborted) : found)
      reading.from = backlog ? (backlog.hasWaited ? 'bucket' : 'extent_cache') : 'tail'
      left -= reading.sizeBytes
      keptBytes += reading.sizeBytes
      const last = reading.records.at(-1) as Buffer | undefined
      reading.isCutShort = last === undefined ? !isFirst : offsetAfter(last) < end
      reading.mustReadAgain = records === undefined
    } catch (error) {
      Object.assign(reading, refusalOf(error))
    }
  }
  room?.keepAnswer(keptBytes)
  if (backlogs.size > 0) {
    void (broker.source ?? broker.logs).backlogs.readAhead([...backlogs.values()])
  }
}

/**
 * The room counts the piece of a view only if `read_committed` leaves that view whole: a part of it
 * may be too small for that.
 */
function counterOf(
  room: RequestRoom | undefined,
  aborted: AbortedRange | undefined,
): BufferCounter | undefined {
  if (room === undefined || aborted === undefined) return room
  if (aborted.aborts.length > 0) return undefined
  return {
    countsBuffer: view => offsetAfter(view as Buffer) <= aborted.end && room.countsBuffer(view),
  }
}
