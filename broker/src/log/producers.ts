/**
 * The sequence numbers of idempotent producers, for one partition. Each (partition, producer id)
 * has a row that is written together with the extents, so a new leader recognises a batch that was
 * committed before and is sent again.
 *
 * A row: u8 version | i16 epoch | u8 batches | (i32 first sequence | i32 last sequence |
 * i64 base offset | i64 time) each. Numbers are big-endian, times in milliseconds since the epoch.
 */
import { unknownVersion } from 'waymark/internal'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { putInt64, type RecordBatch } from '../protocol/record-batch.ts'

const ROW_VERSION = 1
const ROW_HEADER_BYTES = 4
const ROW_BATCH_BYTES = 24
/** So many committed batches of a producer are remembered. Clients have no more under way. */
const BATCHES_KEPT = 5
const SEQUENCES = 2 ** 31

/** A batch that a producer has sent. */
export interface KnownBatch {
  readonly firstSequence: number
  readonly lastSequence: number
  readonly baseOffset: number
  /** Milliseconds since the epoch. */
  readonly time: number
  /** Settles when the batch is committed or refused; undefined: it was committed. */
  committing: Promise<void> | undefined
}

export interface Producer {
  /** -1: nothing is known of the producer. */
  epoch: number
  /** In the order of their sequences. */
  batches: KnownBatch[]
  /** The first sequence that must come while there are no batches; undefined: any may. */
  next: number | undefined
}

export function producerKey(producerId: number): Uint8Array {
  const key = Buffer.alloc(8)
  // Unsigned: the greatest id of a client is rounded up to 2^63.
  key.writeUInt32BE(Math.floor(producerId / 2 ** 32), 0)
  key.writeUInt32BE(producerId >>> 0, 4)
  return key
}

/**
 * @param row undefined: the producer has none
 * @throws NEWER_FORMAT for a row of a later release
 */
export function decodeProducer(row: Uint8Array | undefined): Producer {
  if (row === undefined) return { epoch: -1, batches: [], next: undefined }
  if (row[0] !== ROW_VERSION) throw unknownVersion('producer row', row[0], ROW_VERSION)
  const bytes = Buffer.from(row.buffer, row.byteOffset, row.length)
  const batches: KnownBatch[] = []
  for (let at = ROW_HEADER_BYTES; at < bytes.length; at += ROW_BATCH_BYTES) {
    batches.push({
      firstSequence: bytes.readInt32BE(at),
      lastSequence: bytes.readInt32BE(at + 4),
      baseOffset: Number(bytes.readBigInt64BE(at + 8)),
      time: Number(bytes.readBigInt64BE(at + 16)),
      committing: undefined,
    })
  }
  return { epoch: bytes.readInt16BE(1), batches, next: undefined }
}

export function encodeProducer({ epoch, batches }: Producer): Uint8Array {
  const bytes = Buffer.allocUnsafe(ROW_HEADER_BYTES + batches.length * ROW_BATCH_BYTES)
  bytes.writeUInt8(ROW_VERSION, 0)
  bytes.writeInt16BE(epoch, 1)
  bytes.writeUInt8(batches.length, 3)
  for (const [i, { firstSequence, lastSequence, baseOffset, time }] of batches.entries()) {
    const at = ROW_HEADER_BYTES + i * ROW_BATCH_BYTES
    bytes.writeInt32BE(firstSequence, at)
    bytes.writeInt32BE(lastSequence, at + 4)
    putInt64(bytes, at + 8, baseOffset)
    putInt64(bytes, at + 16, time)
  }
  return bytes
}

/**
 * Finds out whether a batch is new. A repeated batch that has the time of its append gets the time
 * of the first one.
 * @returns the batch that was sent before, if this one repeats it; undefined: append it
 * @throws KafkaError OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH
 */
export function checkSequence(producer: Producer, batch: RecordBatch): KnownBatch | undefined {
  const { producerEpoch, baseSequence } = batch
  const { batches, epoch } = producer
  if (producerEpoch < epoch) {
    const message = `the epoch ${producerEpoch} of a producer is older than its last one, ${epoch}`
    throw new KafkaError(ERROR.INVALID_PRODUCER_EPOCH, message)
  }
  if (producerEpoch > epoch) {
    if (epoch !== -1 && baseSequence !== 0) throw outOfOrder(baseSequence, 0)
    return undefined
  }
  const lastSequence = lastSequenceOf(batch)
  const known = batches.find(
    other => other.firstSequence === baseSequence && other.lastSequence === lastSequence,
  )
  if (known !== undefined) {
    if (batch.isLogAppendTime) batch.setAppendTime(known.time)
    return known
  }
  const last = batches.at(-1)
  const next = last === undefined ? producer.next : (last.lastSequence + 1) % SEQUENCES
  if (next !== undefined && baseSequence !== next) throw outOfOrder(baseSequence, next)
  return undefined
}

/**
 * Remembers a batch whose offset was assigned; only its header is read. An epoch that begins
 * forgets the batches of the one before.
 * @param committing undefined: `producer` is the state of a row, which keeps only the last batches
 */
export function applyBatch(
  producer: Producer,
  batch: RecordBatch,
  now: number,
  committing?: Promise<void>,
): void {
  const { baseSequence: firstSequence, baseOffset, producerEpoch } = batch
  if (producerEpoch !== producer.epoch) {
    producer.epoch = producerEpoch
    producer.batches = []
  }
  const { batches } = producer
  const time = batch.isLogAppendTime ? batch.maxTimestamp : now
  batches.push({ firstSequence, lastSequence: lastSequenceOf(batch), baseOffset, time, committing })
  if (committing === undefined && batches.length > BATCHES_KEPT) batches.shift()
  producer.next = undefined
}

export interface ProducerRow {
  readonly type: 'put'
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/**
 * The rows to write together with these batches, for a commit and for a restore alike. A state
 * may have a log-acknowledged batch already, from a commit that has failed.
 * @param stateOf gives what a producer's row has so far; the batches are applied to it
 */
export function rowsAfter(
  batches: readonly RecordBatch[],
  stateOf: (producerId: number) => Producer,
  now: number,
): ProducerRow[] {
  const changed = new Map<number, Producer>()
  for (const batch of batches) {
    const { producerId } = batch
    if (producerId < 0) continue
    const producer = changed.get(producerId) ?? stateOf(producerId)
    changed.set(producerId, producer)
    if (isBefore(producer, batch.baseOffset)) applyBatch(producer, batch, now)
  }
  return Array.from(changed, ([id, producer]) => {
    return { type: 'put', key: producerKey(id), value: encodeProducer(producer) }
  })
}

/** Whether all batches of the producer begin below this offset. */
export function isBefore({ batches }: Producer, offset: number): boolean {
  return (batches.at(-1)?.baseOffset ?? -1) < offset
}

/** The first sequence that is not committed; undefined: all are. */
export function uncommitted({ batches, next }: Producer): number | undefined {
  return batches.find(({ committing }) => committing !== undefined)?.firstSequence ?? next
}

/** Forgets committed batches but the last ones. @param nextOffset of the partition */
export function committedUpTo(producer: Producer, nextOffset: number): void {
  const { batches } = producer
  let committed = 0
  for (const batch of batches) {
    if (batch.baseOffset >= nextOffset) break
    batch.committing = undefined
    committed++
  }
  if (committed > BATCHES_KEPT) batches.splice(0, committed - BATCHES_KEPT)
}

/** 2^31 - 1 is followed by 0. */
function lastSequenceOf({ baseSequence, offsetCount }: RecordBatch): number {
  return (baseSequence + offsetCount - 1) % SEQUENCES
}

function outOfOrder(sequence: number, expected: number): KafkaError {
  const message = `a producer has sent sequence ${sequence}; the next one is ${expected}`
  return new KafkaError(ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER, message)
}
