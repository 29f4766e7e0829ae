/** Stands in for a Kafka client: encodes and decodes batches of a few short words. */
import type { BatchProducer } from '../../src/index.ts'
import { AT, batchesIn } from './kafka-batch.ts'

/** With fewer than 64 records of fewer than 58 bytes, each varint of a record is one byte. */
export function encodeBatch(words: string[], producer?: BatchProducer): Buffer {
  const records = words.map((word, i) => {
    const value = Buffer.from(word)
    // Attributes, timestamp delta, offset delta, no key, the value, no headers.
    const fields = [0, 0, 2 * i, 1, 2 * value.length, ...value, 0]
    return Buffer.from([2 * fields.length, ...fields])
  })
  const batch = Buffer.concat([Buffer.alloc(AT.records), ...records])
  const now = BigInt(Date.now())
  batch.writeInt32BE(batch.length - AT.leaderEpoch, AT.length)
  batch.writeInt8(2, AT.magic)
  batch.writeInt32BE(words.length - 1, AT.lastOffsetDelta)
  batch.writeBigInt64BE(now, AT.baseTimestamp)
  batch.writeBigInt64BE(now, AT.maxTimestamp)
  batch.writeBigInt64BE(BigInt(producer?.id ?? -1), AT.producerId)
  batch.writeInt16BE(producer?.epoch ?? -1, AT.producerEpoch)
  batch.writeInt32BE(producer?.sequence ?? -1, AT.baseSequence)
  batch.writeInt32BE(words.length, AT.recordCount)
  batch.writeUInt32BE(checksumOf(batch), AT.crc)
  return batch
}

/** The records of a fetch, after a check of each batch's CRC. */
export function decodeBatches(bytes: Buffer): { offset: number; word: string }[] {
  const records: { offset: number; word: string }[] = []
  for (const batch of batchesIn(bytes)) {
    if (batch.readUInt32BE(AT.crc) !== checksumOf(batch)) throw new Error('a batch is corrupt')
    const baseOffset = Number(batch.readBigInt64BE(AT.baseOffset))
    for (let at: number = AT.records; at < batch.length; at += 1 + batch[at] / 2) {
      const word = batch.toString('utf8', at + 6, at + 6 + batch[at + 5] / 2)
      records.push({ offset: baseOffset + batch[at + 3] / 2, word })
    }
  }
  return records
}

/** CRC-32C. */
function checksumOf(batch: Buffer): number {
  let crc = -1
  for (const byte of batch.subarray(AT.attributes)) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  }
  return ~crc >>> 0
}
