/** The header of a Kafka record batch (magic 2), as far as a broker needs it. */
import type { AppendBatch } from '../../src/index.ts'

/** The position of each field. The CRC covers the bytes from `attributes` on. */
export const AT = {
  baseOffset: 0,
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  recordCount: 57,
  records: 61,
} as const

/** The fields that append() needs. A real broker first checks the batch's length and CRC. */
export function describeBatch(
  batch: Buffer,
): Pick<AppendBatch, 'recordCount' | 'maxTimestamp' | 'producer'> {
  const id = Number(batch.readBigInt64BE(AT.producerId))
  const epoch = batch.readInt16BE(AT.producerEpoch)
  const sequence = batch.readInt32BE(AT.baseSequence)
  return {
    recordCount: offsetCountOf(batch),
    // Kafka writes -1 for "no timestamp" and for "not idempotent".
    maxTimestamp: Math.max(0, Number(batch.readBigInt64BE(AT.maxTimestamp))),
    producer: id < 0 ? undefined : { id, epoch, sequence },
  }
}

/**
 * Gives the batches of an extent their offsets, in place. They were uploaded before they had any.
 * Records count from their batch's base offset, which the CRC does not cover, so nothing else
 * changes.
 */
export function setOffsets(extent: Uint8Array, baseOffset: number): Uint8Array {
  let offset = baseOffset
  for (const batch of batchesIn(extent)) {
    batch.writeBigInt64BE(BigInt(offset), AT.baseOffset)
    offset += offsetCountOf(batch)
  }
  return extent
}

/** Splits consecutive batches, without a copy. */
export function* batchesIn(bytes: Uint8Array): Iterable<Buffer> {
  let rest = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  while (rest.length > 0) {
    // The field counts the bytes that follow it.
    const end = AT.leaderEpoch + rest.readUInt32BE(AT.length)
    yield rest.subarray(0, end)
    rest = rest.subarray(end)
  }
}

function offsetCountOf(batch: Buffer): number {
  return batch.readInt32BE(AT.lastOffsetDelta) + 1
}
