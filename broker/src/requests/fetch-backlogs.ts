/** The step of a Fetch that finds the extents behind the tails, and loads them from the bucket. */
import { ExtentColumns } from 'waymark'
import { OWN_REPLICA } from '../follower/follower-log.ts'
import { inTime, STALL_MS } from '../follower/in-time.ts'
import type { Backlog } from '../log/read/backlog.ts'
import type { Wish } from '../log/read/backlog-reader.ts'
import { isNearEnd, NEW_EXTENTS } from '../log/read/read-rank.ts'
import type { ReadableLog } from '../log/read/readable-log.ts'
import type { RequestRoom } from '../network/request-room.ts'
import { ERROR } from '../protocol/errors.ts'
import type { BrokerContext } from './context.ts'
import { hasRecords, type Reading } from './fetch-reading.ts'
import { refusalOf } from './partitions.ts'
import type { Refusal } from './refusal-log.ts'

/** Partitions that are looked up for an answer; further ones wait for the next. */
const LOOKUPS_MAX = 65_536
/** A fetch loads no more from the bucket, but for its first extent. */
const LOAD_BYTES_MAX = 32 * 1024 * 1024
const SPARE_ROWS = 256
const JUST_DELETED: Refusal = {
  errorCode: ERROR.OFFSET_OUT_OF_RANGE,
  errorMessage: 'the records were deleted a moment ago',
}

/** The columns for the next lookups; undefined while a fetch waits with them. */
let spareColumns: ExtentColumns | undefined

/** Loads the extents of the partitions that are read behind their tails. */
export async function loadBacklogs(
  { store, logs, source }: BrokerContext,
  readings: readonly Reading[],
  sizeBytesMax: number,
  patienceMs: number,
  room: RequestRoom | undefined,
): Promise<Map<Reading, Backlog>> {
  const behind = readings.filter(isBehindTail).slice(0, LOOKUPS_MAX)
  const reader = (source ?? logs).backlogs
  const lacksTail = source !== undefined || readings.some(({ followed }) => followed !== undefined)
  if (behind.length === 0) {
    if (lacksTail) reader.expectNewRecords()
    return new Map()
  }
  const found = takeColumns(behind.length)
  const partitions = behind.map(({ log }) => log.handle)
  const offsets = behind.map(({ wanted }) => wanted.fetchOffset)
  const isFollowed = behind.some(({ followed }) => followed !== undefined)
  try {
    // A leader's own replica has all extents too.
    if (isFollowed) await inTime(store.findByOffsetsInto(partitions, offsets, found, OWN_REPLICA))
    else await (source?.store ?? store).findByOffsetsInto(partitions, offsets, found)
  } catch (error) {
    if (!isFollowed) throw error
    for (const reading of behind) Object.assign(reading, refusalOf(error))
    return new Map()
  }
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
  const all = [...wishes.values()]
  const isNew = all.every(({ log, extent }) => isNearEnd(log, extent))
  if (lacksTail && isNew) reader.expectNewRecords()
  const bytesMax = room === undefined ? sizeBytesMax : await reserve(room, all, sizeBytesMax, isNew)
  const waitMs = isFollowed ? Math.min(patienceMs, STALL_MS) : patienceMs
  const backlogs = await reader.load(all, bytesMax, waitMs)
  return new Map(Array.from(wishes.keys(), (reading, i) => [reading, backlogs[i]]))
}

/** Waits for the memory of a load. @returns the bytes that the load may plan for its answer */
async function reserve(
  room: RequestRoom,
  wishes: readonly Wish[],
  sizeBytesMax: number,
  isNew: boolean,
): Promise<number> {
  const firstBytes = wishes.reduce((sum, { extent }) => sum + extent.sizeBytes, 0)
  const wantedBytes = wishes.reduce((sum, wish) => sum + wish.sizeBytesMax, 0)
  const answerBytes = Math.max(0, Math.min(wantedBytes, sizeBytesMax))
  const newBytes = Math.min(NEW_EXTENTS * firstBytes, answerBytes)
  if (isNew && room.passBacklogs(firstBytes + newBytes)) return newBytes
  await room.reserveBacklog(Math.min(firstBytes + answerBytes, LOAD_BYTES_MAX))
  return Math.min(sizeBytesMax, room.recordBytesMax)
}

function isBehindTail(reading: Reading): reading is Reading & { log: ReadableLog } {
  if (!hasRecords(reading)) return false
  const { log, wanted } = reading
  return wanted.fetchOffset < (log.tail.baseOffset ?? log.settled)
}

function takeColumns(rows: number): ExtentColumns {
  if (rows > SPARE_ROWS) return new ExtentColumns(rows)
  const columns = spareColumns ?? new ExtentColumns(SPARE_ROWS)
  spareColumns = undefined
  return columns
}
