/**
 * The changes of a transactional id's row, as pure functions. Each returns the next row, or the
 * same one if nothing changes, or throws the KafkaError that refuses the request.
 *
 *                     first partition     EndTxn, time-out or      markers and
 *                        or group           InitProducerId      offsets are applied
 *   Empty or Complete ──────────────▶ Ongoing ──────────▶ Prepare ──────────▶ Complete
 *
 * Invariants
 *  1. A transaction has one outcome, the first that its row gets.
 *  2. Partitions, groups and offsets are added only while it is ongoing.
 *  3. The next transaction begins only when this one is complete, and has the next number.
 *  4. No request learns an epoch that InitProducerId has given to a successor.
 */

import type { TopicPartition } from 'waymark'
import { ByPartition } from '../groups/by-partition.ts'
import { NUMBERS } from '../log/producers/markers.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import {
  ENDED_BY,
  type PendingOffset,
  type ProducerEpoch,
  STATE,
  type TopicPartitions,
  type TransactionRow,
} from './rows.ts'

/** The epoch after this one is only for markers; the producer gets a new id instead. */
export const EPOCH_MAX = 32_766
/** The metastore takes 1 MiB in a row. The fields of a fixed size fit into the rest. */
const EFFECT_BYTES_MAX = 1023 * 1024
/** Upper bounds for the bytes of a list's element, besides its texts and partitions. */
const LIST_BYTES = 24
const OFFSET_BYTES = 44
/** No transaction has more offsets. */
export const OFFSETS_MAX: number = Math.floor(EFFECT_BYTES_MAX / OFFSET_BYTES)

const NOBODY = { producerId: -1, producerEpoch: -1 }
const NONE_ENDED = { ...NOBODY, markerEpoch: -1, isCommit: false, by: ENDED_BY.PRODUCER }
const NO_TRANSACTION = { state: STATE.Empty, startedAt: -1, ended: NONE_ENDED }

/** The inputs that a change does not choose itself. */
export interface Given {
  /** Milliseconds since 1970. */
  readonly now: number
  /** A producer id that nobody has. It is used for a new row, and after EPOCH_MAX. */
  readonly spareId: number
}

/** A request has met a transaction that has its outcome, and is not complete yet. */
export class Unfinished extends KafkaError {
  readonly row: TransactionRow

  constructor(row: TransactionRow) {
    super(ERROR.CONCURRENT_TRANSACTIONS, 'the last transaction of this id is not finished yet')
    this.row = row
  }
}

export function isPrepared({ state }: TransactionRow): boolean {
  return state === STATE.PrepareCommit || state === STATE.PrepareAbort
}

export function isUnfinished(row: TransactionRow): boolean {
  return row.state === STATE.Ongoing || isPrepared(row)
}

/** Whether the row has this transaction, and it is ongoing or prepared. */
export function isUnderWay(
  row: TransactionRow,
  { producerId, number }: { producerId: number; number: number },
): boolean {
  const owner = isPrepared(row) ? row.ended : row
  return isUnfinished(row) && owner.producerId === producerId && row.number === number
}

export function isSame(a: ProducerEpoch, b: ProducerEpoch): boolean {
  return a.producerId >= 0 && a.producerId === b.producerId && a.producerEpoch === b.producerEpoch
}

// ---------------------------------------------------------------- producers

export function newRow(timeoutMs: number, { now, spareId }: Given): TransactionRow {
  return {
    ...{ producerId: spareId, producerEpoch: 0, previous: NOBODY, timeoutMs, number: 0 },
    ...{ ...NO_TRANSACTION, changedAt: now, topics: [], groups: [] },
  }
}

/**
 * InitProducerId. It aborts an ongoing transaction; answer only when that is complete.
 * @param named the id and epoch that the producer has had so far; -1: it is a new one
 */
export function initProducer(
  row: TransactionRow | undefined,
  named: ProducerEpoch,
  timeoutMs: number,
  given: Given,
): TransactionRow {
  if (row === undefined) return newRow(timeoutMs, given)
  if (isSame(named, row.previous)) return row
  const isNew = named.producerId === -1
  if (!isNew && !isSame(named, row)) throw fenced(named)
  if (isPrepared(row)) throw new Unfinished(row)
  const next =
    row.state === STATE.Ongoing
      ? prepare(row, false, ENDED_BY.SUCCESSOR, true, given)
      : { ...withNextEpoch(row, given), ...NO_TRANSACTION }
  return { ...next, timeoutMs, previous: isNew ? NOBODY : next.previous }
}

function withNextEpoch(row: TransactionRow, { now, spareId }: Given): TransactionRow {
  const { producerId, producerEpoch } = row
  const next =
    producerEpoch < EPOCH_MAX
      ? { producerId, producerEpoch: producerEpoch + 1 }
      : { producerId: spareId, producerEpoch: 0 }
  return { ...row, ...next, previous: { producerId, producerEpoch }, changedAt: now }
}

/** The row, if this is its present producer and its last transaction is not being finished. */
function expectProducer(row: TransactionRow | undefined, producer: ProducerEpoch): TransactionRow {
  if (row?.producerId !== producer.producerId) {
    const message = `the transactional id does not have the producer id ${producer.producerId}`
    throw new KafkaError(ERROR.INVALID_PRODUCER_ID_MAPPING, message)
  }
  if (row.producerEpoch !== producer.producerEpoch) throw fenced(producer)
  if (isPrepared(row)) throw new Unfinished(row)
  return row
}

function fenced({ producerId, producerEpoch }: ProducerEpoch): KafkaError {
  const cause = 'another producer has its transactional id now, or its transaction has timed out'
  const message = `producer ${producerId} with epoch ${producerEpoch} is fenced: ${cause}`
  return new KafkaError(ERROR.PRODUCER_FENCED, message)
}

// ---------------------------------------------------------------- an ongoing transaction

/** The row with an ongoing transaction, which begins now if there is none. */
function begun(
  found: TransactionRow | undefined,
  producer: ProducerEpoch,
  now: number,
): TransactionRow {
  const row = expectProducer(found, producer)
  if (row.state === STATE.Ongoing) return row
  const number = (row.number + 1) % NUMBERS
  return { ...row, state: STATE.Ongoing, number, startedAt: now, changedAt: now }
}

export function addPartitions(
  found: TransactionRow | undefined,
  producer: ProducerEpoch,
  places: readonly TopicPartition[],
  now: number,
): TransactionRow {
  const row = begun(found, producer, now)
  const topics = withPlaces(row.topics, places)
  return topics === row.topics ? row : limited({ ...row, topics }, ERROR.INVALID_REQUEST)
}

export function addGroup(
  found: TransactionRow | undefined,
  producer: ProducerEpoch,
  groupId: string,
  now: number,
): TransactionRow {
  const row = begun(found, producer, now)
  if (row.groups.some(group => group.groupId === groupId)) return row
  const groups = [...row.groups, { groupId, offsets: [] }]
  return limited({ ...row, groups }, ERROR.INVALID_REQUEST)
}

/** The offsets replace those that the transaction has with an earlier time. */
export function addOffsets(
  found: TransactionRow | undefined,
  producer: ProducerEpoch & { readonly number: number },
  groupId: string,
  offsets: readonly PendingOffset[],
): TransactionRow {
  const row = expectGroup(found, producer, groupId)
  if (row.number !== producer.number) throw invalidState('the transaction has ended meanwhile')
  const groups = row.groups.map(group => {
    if (group.groupId !== groupId) return group
    const newest = new ByPartition<PendingOffset>()
    for (const one of group.offsets.concat(offsets)) {
      if (one.time >= (newest.get(one) ?? one).time) newest.set(one, one)
    }
    return { groupId, offsets: [...newest.sorted()] }
  })
  return limited({ ...row, groups }, ERROR.INVALID_COMMIT_OFFSET_SIZE)
}

/** Changes nothing. Only an ongoing transaction lists partitions or groups here. */
export function expectPartition(
  found: TransactionRow | undefined,
  producer: ProducerEpoch,
  place: TopicPartition,
): TransactionRow {
  const row = expectProducer(found, producer)
  if (hasPlace(row.topics, place)) return row
  throw invalidState('the partition was not added to an ongoing transaction')
}

export function expectGroup(
  found: TransactionRow | undefined,
  producer: ProducerEpoch,
  groupId: string,
): TransactionRow {
  const row = expectProducer(found, producer)
  if (row.groups.some(group => group.groupId === groupId)) return row
  throw invalidState('the group was not added to an ongoing transaction')
}

export function hasPlace(topics: readonly TopicPartitions[], place: TopicPartition): boolean {
  const topic = topics.find(({ topicId }) => topicId === place.topicId)
  return topic?.partitions.includes(place.partition) === true
}

export function placesOf(topics: readonly TopicPartitions[]): TopicPartition[] {
  return topics.flatMap(({ topicId, partitions }) =>
    partitions.map(partition => ({ topicId, partition })),
  )
}

/** @returns the same list if it has all the places */
export function withPlaces(
  topics: TopicPartitions[],
  places: readonly TopicPartition[],
): TopicPartitions[] {
  if (places.length === 1 && hasPlace(topics, places[0])) return topics
  const added = new Map<string, Set<number>>()
  for (const { topicId, partition } of places) {
    if (!added.get(topicId)?.add(partition)) added.set(topicId, new Set([partition]))
  }
  let hasGrown = false
  const known = topics.map(topic => {
    const { topicId, partitions } = topic
    const missing = added.get(topicId)
    if (missing === undefined) return topic
    added.delete(topicId)
    for (const partition of partitions) missing.delete(partition)
    hasGrown ||= missing.size > 0
    return { topicId, partitions: partitions.concat([...missing]) }
  })
  if (!hasGrown && added.size === 0) return topics
  return known.concat(Array.from(added, ([topicId, all]) => ({ topicId, partitions: [...all] })))
}

function limited(row: TransactionRow, code: ErrorCode): TransactionRow {
  let sizeBytes = 0
  for (const { partitions } of row.topics) sizeBytes += LIST_BYTES + 4 * partitions.length
  for (const { groupId, offsets } of row.groups) {
    sizeBytes += LIST_BYTES + Buffer.byteLength(groupId)
    for (const { metadata } of offsets) sizeBytes += OFFSET_BYTES + Buffer.byteLength(metadata)
  }
  if (sizeBytes <= EFFECT_BYTES_MAX) return row
  const limit = `at most ${EFFECT_BYTES_MAX} bytes`
  throw new KafkaError(code, `the partitions, groups and offsets of a transaction have ${limit}`)
}

function invalidState(message: string): KafkaError {
  return new KafkaError(ERROR.INVALID_TXN_STATE, message)
}

// ---------------------------------------------------------------- its end

export interface EndRequest extends ProducerEpoch {
  readonly isCommit: boolean
  /** By KIP-890: each transaction has an epoch of its own, and the answer tells the next one. */
  readonly raisesEpoch: boolean
}

/** EndTxn. */
export function endTransaction(
  found: TransactionRow | undefined,
  request: EndRequest,
  given: Given,
): TransactionRow {
  const { isCommit, raisesEpoch } = request
  if (found !== undefined && isRepeated(found, request)) {
    if (found.ended.isCommit === isCommit) return found
    throw invalidState(`the transaction was ${isCommit ? 'aborted' : 'committed'}`)
  }
  const row = expectProducer(found, request)
  const prepared = prepare(row, isCommit, ENDED_BY.PRODUCER, raisesEpoch, given)
  if (row.state === STATE.Ongoing) return prepared
  if (isCommit || !raisesEpoch) throw invalidState('no transaction is ongoing')
  // The producer cannot know whether a batch is still on its way. The next epoch keeps that out.
  return complete({ ...prepared, startedAt: given.now })
}

/** Whether the request is about the last transaction that has an outcome, and may be told it. */
function isRepeated(row: TransactionRow, request: EndRequest): boolean {
  if (row.state === STATE.Ongoing || !isSame(request, row.ended)) return false
  const asksForEpoch = request.raisesEpoch && !request.isCommit
  // After a time-out the producer goes on with the next epoch, once it knows of the abort.
  if (row.ended.by === ENDED_BY.TIMEOUT) return asksForEpoch
  return row.ended.by === ENDED_BY.PRODUCER && !(asksForEpoch && isSame(request, row))
}

export function deadlineOf(row: TransactionRow): number {
  return isPrepared(row) ? 0 : row.startedAt + row.timeoutMs
}

/** Aborts an ongoing transaction. The caller has found that it is overdue. */
export function timeOut(row: TransactionRow, given: Given): TransactionRow {
  if (row.state !== STATE.Ongoing) return row
  return prepare(row, false, ENDED_BY.TIMEOUT, true, given)
}

function prepare(
  row: TransactionRow,
  isCommit: boolean,
  by: number,
  raisesEpoch: boolean,
  given: Given,
): TransactionRow {
  const { producerId, producerEpoch } = row
  const markerEpoch = raisesEpoch ? producerEpoch + 1 : producerEpoch
  return {
    ...(raisesEpoch ? withNextEpoch(row, given) : row),
    state: isCommit ? STATE.PrepareCommit : STATE.PrepareAbort,
    changedAt: given.now,
    ended: { producerId, producerEpoch, markerEpoch, isCommit, by },
  }
}

/** Call it when all effects of a prepared transaction are in the bucket. */
export function complete(row: TransactionRow): TransactionRow {
  const { isCommit, by } = row.ended
  const state = isCommit ? STATE.CompleteCommit : STATE.CompleteAbort
  const next = { ...row, state, topics: [], groups: [] }
  return by === ENDED_BY.SUCCESSOR ? { ...next, ...NO_TRANSACTION } : next
}
