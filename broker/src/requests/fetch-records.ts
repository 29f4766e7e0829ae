/**
 * The step of a Fetch that reads partitions, and waits until it has enough.
 *
 * A wide fetch pauses between partitions (base/in-slices.ts). Invariants
 *  1. No change of a log is lost in a pause: a partition is compared with its log after the watch
 *     on that log has begun.
 *  2. During a pause, the fetch counts in its budget with all the records that it may yet take.
 *  3. A slow GET does not hold up the other partitions. The fetch waits for it as for new records.
 */
import { clock, mapConcurrent } from 'waymark/internal'
import {
  filtering,
  IN_WINDOW,
  inTurns,
  STEP_ITEMS,
  STRIDE_ITEMS,
  type Walk,
} from '../base/in-slices.ts'
import type { AbortedRange } from '../log/producers/aborted-range.ts'
import { committedBatches } from '../log/producers/committed-batches.ts'
import { offsetAfter } from '../log/producers/stored-batches.ts'
import type { Backlog } from '../log/read/backlog.ts'
import { LogWatch } from '../log/read/log-watch.ts'
import { PATIENCE_MS, type Piece, watchPieces } from '../log/read/piece.ts'
import { type BufferCounter, release } from '../memory/buffer-pool.ts'
import type { RequestRoom } from '../network/request-room.ts'
import type { RequestOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import type { FetchQuota } from '../quotas/fetch-quota.ts'
import type { FetchSession } from '../sessions/fetch-session.ts'
import type { BrokerContext, Client } from './context.ts'
import { loadBacklogs } from './fetch-backlogs.ts'
import { inFairOrder, noteCut } from './fetch-order.ts'
import {
  hasChanged,
  hasRecords,
  keep,
  NO_RECORDS,
  NO_REPLICA,
  openLog,
  type Reading,
} from './fetch-reading.ts'
import { untilHandedOver } from './fetch-redirects.ts'
import { refusalOf } from './partitions.ts'

/** The limit of an answer, whatever the client asks for. */
const ANSWER_BYTES_MAX = 55 * 1024 * 1024
/** A waiting fetch looks that often whether its client is still there. */
const CLIENT_CHECK_MS = 5000

/** The answer so far. */
interface Progress {
  sizeBytes: number
  /** Waiting would not help, or would keep an error from the client. */
  isFinal: boolean
  /** The last reading has lost a batch that the bucket has. */
  mustReadAgain: boolean
  /** The pieces that partitions have lacked in the last reading. */
  readonly late: Set<Piece>
  /** The first partition that has got less because the broker has lowered the client's limit. */
  cut: Reading | undefined
}

interface ReadLimits {
  /** The limit of the answer, and the one that the client has asked for. */
  readonly sizeBytesMax: number
  readonly askedBytes: number
  readonly patienceMs: number
  readonly room: RequestRoom | undefined
  readonly quota: FetchQuota | undefined
}

/**
 * Reads all partitions once, and while the fetch waits, only those that have changed.
 * @param addWoken adds the session's partitions that have woken to `readings`, and returns them
 * @returns the bytes of all records
 */
export async function readUntilEnough(
  broker: BrokerContext,
  readings: readonly Reading[],
  request: RequestOf<'Fetch'>,
  client: Client,
  addWoken: (session: FetchSession) => Promise<Reading[]>,
): Promise<number> {
  const { room, quota, session } = client
  const askedBytes = request.maxBytes
  const sizeBytesMax = Math.min(askedBytes, quota?.bytesMax ?? askedBytes, ANSWER_BYTES_MAX)
  const deadline = clock.monotonicMs() + request.maxWaitMs
  let changed = await inTurns(filtering(readings, hasChanged))
  const isFinal = readings.length === 0 || changed.length < readings.length
  const late = new Set<Piece>()
  const progress: Progress = { sizeBytes: 0, isFinal, mustReadAgain: false, late, cut: undefined }
  let watch: LogWatch<Reading> | undefined
  try {
    for (;;) {
      const patienceMs = Math.max(deadline - clock.monotonicMs(), PATIENCE_MS)
      const limits = { sizeBytesMax, askedBytes, patienceMs, room, quota }
      await read(broker, await inTurns(inFairOrder(client, changed)), progress, limits)
      const { sizeBytes } = progress
      const isEnough = progress.isFinal || sizeBytes >= Math.min(request.minBytes, sizeBytesMax)
      const isStalled = late.size > 0
      // A client without a wait would ask again at once, so its fetch waits for the first batch.
      const isOpenEnded = isStalled && sizeBytes === 0 && request.maxWaitMs <= 0
      const leftMs = isOpenEnded ? PATIENCE_MS : Math.max(0, deadline - clock.monotonicMs())
      const isOver = leftMs === 0 || client.isClosed
      const mustGoOn = sizeBytes === 0 && progress.mustReadAgain && !isStalled
      // A fetch that has waited once makes room for the requests that wait for its memory.
      const mustYield = watch !== undefined && room?.isInTheWay
      const isDone = isOpenEnded ? progress.isFinal : isEnough
      if (!mustGoOn && (isDone || isOver || mustYield)) break
      watch ??= new LogWatch()
      await inTurns(follow(watch, changed, isStalled))
      if (session !== undefined) session.onWoken = watch.interrupt
      const waitMs = session?.hasWoken ? 0 : Math.min(leftMs, CLIENT_CHECK_MS)
      const marked = await (isStalled
        ? changesOrArrival(watch, late, waitMs)
        : watch.changes(waitMs))
      marked?.sort((a, b) => a.rank - b.rank)
      const handover = untilHandedOver(broker, client)
      if (handover !== undefined) await handover
      const suspects = handover === undefined ? (marked ?? readings) : readings
      changed = await inTurns(filtering(suspects, hasChanged))
      if (!session?.hasWoken) continue
      const woken = await addWoken(session)
      const readable = await inTurns(filtering(woken, hasChanged))
      progress.isFinal ||= readable.length < woken.length
      changed = changed.concat(readable)
    }
  } finally {
    if (session !== undefined) session.onWoken = undefined
    if (watch !== undefined) await inTurns(watch.closing())
  }
  if (progress.sizeBytes > 0) noteCut(client, progress.cut)
  return progress.sizeBytes
}

/** The wait is short, because the next reading renews the reservations of the pieces. */
async function changesOrArrival(
  watch: LogWatch<Reading>,
  late: ReadonlySet<Piece>,
  waitMs: number,
): Promise<undefined> {
  const changing = watch.changes(Math.min(waitMs, PATIENCE_MS))
  const unwatch = watchPieces(late, watch.interrupt)
  await changing
  unwatch()
}

/** @param isStalled partitions that must be read again wait for a GET first */
function* follow(watch: LogWatch<Reading>, readings: readonly Reading[], isStalled: boolean): Walk {
  for (let i = 0; i < readings.length; ) {
    const reading = readings[i++]
    const { log } = reading
    if (log !== undefined && log !== reading.watched) watch.follow(reading, log)
    reading.watched = log
    if (hasChanged(reading) && !(isStalled && reading.mustReadAgain)) watch.mark(reading)
    if (i % STRIDE_ITEMS === 0) yield STRIDE_ITEMS
  }
}

/** Reads these partitions anew, in their order. */
async function read(
  broker: BrokerContext,
  changed: readonly Reading[],
  progress: Progress,
  { sizeBytesMax, askedBytes, patienceMs, room, quota }: ReadLimits,
): Promise<void> {
  if (progress.sizeBytes > 0) await inTurns(dropRecords(changed, progress))
  room?.keepAnswer(progress.sizeBytes)
  let mayHaveRecords = false
  const look = (reading: Reading): void => {
    mayHaveRecords ||= hasRecords(reading)
  }
  await mapConcurrent(changed, IN_WINDOW, reading => {
    keep(reading, NO_RECORDS)
    const opening = openLog(broker, reading)
    return opening === undefined ? look(reading) : opening.then(() => look(reading))
  })
  let left = sizeBytesMax - progress.sizeBytes
  const backlogs = await loadBacklogs(broker, changed, left, patienceMs, room)
  if (room !== undefined && mayHaveRecords) {
    while (room.mustWait) await room.freed()
    left = Math.min(left, room.recordBytesMax)
  }
  const mostBytes = progress.sizeBytes + (mayHaveRecords ? Math.max(0, left) : 0)
  const limits = { sizeBytesMax: left, askedBytes, room, quota: mayHaveRecords ? quota : undefined }
  const taking = inTurns(takeRecords(changed, backlogs, progress, limits))
  if (taking instanceof Promise) {
    room?.reserveAnswer(Math.max(mostBytes, progress.sizeBytes))
    await taking
  }
  room?.keepAnswer(progress.sizeBytes)
  if (backlogs.size > 0) {
    void (broker.source ?? broker.logs).backlogs.readAhead([...backlogs.values()])
  }
}

function* dropRecords(readings: readonly Reading[], progress: Progress): Walk {
  for (const reading of readings) {
    const { records, sizeBytes } = reading
    for (const batches of records) release(batches)
    progress.sizeBytes -= sizeBytes
    keep(reading, NO_RECORDS)
    yield 1 + records.length
  }
}

function* takeRecords(
  readings: readonly Reading[],
  backlogs: ReadonlyMap<Reading, Backlog>,
  progress: Progress,
  { sizeBytesMax, askedBytes, room, quota }: Omit<ReadLimits, 'patienceMs'>,
): Walk {
  const grantedBytes = quota?.ask()
  let left = Math.min(sizeBytesMax, grantedBytes ?? sizeBytesMax)
  const isLowered = left < askedBytes - progress.sizeBytes
  progress.mustReadAgain = false
  progress.late.clear()
  for (let i = 0; i < readings.length; ) {
    const reading = readings[i++]
    if (hasRecords(reading)) {
      const { log, wanted, end, aborted } = reading
      const { fetchOffset, partitionMaxBytes } = wanted
      // The first batch may exceed every limit, unless the quota has refused the fetch.
      const isFirst = progress.sizeBytes === 0 && grantedBytes !== 0
      const bytesMax = Math.min(partitionMaxBytes, left)
      const backlog = backlogs.get(reading)
      try {
        const records = backlog
          ? yield* backlog.read(bytesMax, isFirst, counterOf(room, aborted))
          : log.tail.read(fetchOffset, bytesMax, isFirst, STEP_ITEMS)
        if (!backlog && records?.length === STEP_ITEMS) yield* log.tail.readOn(records, bytesMax)
        const found = records ?? NO_RECORDS
        keep(reading, aborted ? yield* committedBatches(found, fetchOffset, aborted) : found)
        reading.from = backlog ? (backlog.hasWaited ? 'bucket' : 'extent_cache') : 'tail'
        left -= reading.sizeBytes
        progress.sizeBytes += reading.sizeBytes
        const last = reading.records.at(-1) as Buffer | undefined
        reading.isCutShort = last === undefined ? !isFirst : offsetAfter(last) < end
        reading.mustReadAgain = records === undefined
        reading.late = backlog?.late
        if (reading.late !== undefined) progress.late.add(reading.late)
        const isCut = isLowered && reading.isCutShort && bytesMax < partitionMaxBytes
        if (isCut && !isFirst) progress.cut ??= reading
      } catch (error) {
        Object.assign(reading, refusalOf(error))
      }
    }
    progress.isFinal ||= needsAnswerNow(reading)
    progress.mustReadAgain ||= reading.mustReadAgain
    if (reading.records.length > 1) yield reading.records.length
    if (i % STRIDE_ITEMS === 0) yield STRIDE_ITEMS
  }
  quota?.onTaken(progress.sizeBytes)
}

function needsAnswerNow({ isCutShort, errorCode, preferredReplica }: Reading): boolean {
  return isCutShort || errorCode !== ERROR.NONE || preferredReplica !== NO_REPLICA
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
