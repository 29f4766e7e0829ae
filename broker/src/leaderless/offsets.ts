/** Finds offsets by time, and lets a log begin at an offset. */
import { type ExtentLocation, MetastoreError, type TopicPartition } from 'waymark'
import { type FoundRecord, findRecord } from '../log/read/records.ts'
import { NOTHING, orNothing } from '../log/read/time-search.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { keyOf } from '../upkeep/parts.ts'
import { Wanted } from './extent-loader.ts'
import { isConflict, type LogParts, type WritableStore } from './parts.ts'

const LATEST = -1
const EARLIEST = -2

/** @param time of a ListOffsets request */
export async function findOffset(
  parts: LogParts,
  tp: TopicPartition,
  time: number,
): Promise<FoundRecord> {
  const { store, loader, longWork } = parts
  if (time < EARLIEST) {
    throw new KafkaError(ERROR.UNSUPPORTED_VERSION, `the timestamp ${time} is not supported`)
  }
  const { startOffset = 0, nextOffset = 0 } = (await orNothing(store.getOffsets(tp))) ?? {}
  if (time < 0) return { offset: time === LATEST ? nextOffset : startOffset, timestamp: -1 }
  for await (const extent of extentsSince(parts, tp, time, startOffset, nextOffset)) {
    const wanted = new Wanted(extent)
    const found = await loader.load([wanted], async () => {
      for (const batch of loader.batches(wanted, startOffset)) {
        const record = await findRecord(longWork, batch, time, startOffset)
        if (record !== undefined) return record
      }
      return undefined
    })
    if (found !== undefined) return found
  }
  return NOTHING
}

/** The extents of the offsets [from, end) that may have records of `time` or later. */
export async function* extentsSince(
  { store }: LogParts,
  tp: TopicPartition,
  time: number,
  from: number,
  end: number,
): AsyncGenerator<ExtentLocation> {
  const timestamp = Math.max(0, Math.min(time, Number.MAX_SAFE_INTEGER))
  for (let minOffset = from; minOffset < end; ) {
    const extent = await orNothing(store.findByTimestamp(tp, timestamp, { minOffset }))
    if (extent === undefined) return
    yield extent
    minOffset = extent.lastOffset + 1
  }
}

/**
 * The store's logs begin at 0. So an extent without bytes takes the offsets before `offset`, and is
 * then cut off. A call that finds that extent finishes the work of an interrupted one.
 */
export async function startLogAt(
  store: WritableStore,
  topicPartition: TopicPartition,
  offset: number,
): Promise<void> {
  const refusal = offset === 0 ? undefined : await addEmptyExtent(store, topicPartition, offset)
  const first = await orNothing(store.findByOffset(topicPartition, 0))
  if (first?.sizeBytes === 0 && first.lastOffset === offset - 1) {
    return await store.setStartOffset(topicPartition, offset)
  }
  const log = await orNothing(store.getOffsets(topicPartition))
  if (log === undefined && refusal !== undefined) throw refusal
  if (log === undefined || log.startOffset === offset) return
  const state = `has the offsets [${log.startOffset}, ${log.nextOffset})`
  throw new MetastoreError(
    'CONFLICT',
    `${keyOf(topicPartition)} cannot start at ${offset}, because it was written and ${state}`,
  )
}

/** @returns the CONFLICT, if the log was written or its topic was removed */
async function addEmptyExtent(
  store: WritableStore,
  topicPartition: TopicPartition,
  nextOffset: number,
): Promise<unknown> {
  const range = { baseOffset: 0, lastOffset: nextOffset - 1, maxTimestamp: 0 }
  const extents = [{ topicPartition, ...range, position: 0, sizeBytes: 0 }]
  const objectId = await store.newObjectId(topicPartition)
  const objects = [{ objectId, footerPosition: 0, sizeBytes: 0, extents }]
  const terms = [{ topicPartition, terms: [{ term: 0, startOffset: 0 }] }]
  try {
    await store.addObjects({ objects, terms }, { onMisaligned: 'reject' })
    return undefined
  } catch (error) {
    if (isConflict(error)) return error
    throw error
  }
}
