/** Batches for the sequences: right ones of every codec, and those with one fault. */
import type { Dice } from '../../../../test/support/dice.ts'
import { batchBytes, type NewBatch, varint, withChecksum } from '../../batches.ts'
import { CODECS } from '../../compressors.ts'

export const MINUTE_MS = 60_000
/** Most records are 1 to 3 hours old: no broker deletes them, and none is of the present. */
export const OLDEST = Date.now() - 180 * MINUTE_MS
export const ZSTD = 4

/** Whole minutes, so that records often have the same time. */
export function anyTime(dice: Dice): number {
  return OLDEST + dice.below(24) * 5 * MINUTE_MS
}

export function anyBatch(dice: Dice): NewBatch {
  const odd = [-1, OLDEST - 120 * MINUTE_MS, OLDEST + 230 * MINUTE_MS]
  const timestamps = Array.from({ length: dice.whole(1, 4) }, () =>
    dice.chance(93) ? anyTime(dice) : dice.pick(odd),
  )
  const batch = {
    timestamps,
    keys: timestamps.map(() => (dice.chance(90) ? dice.pick(['', 'a', 'b']) : null)),
    value: Buffer.alloc(dice.pick([0, 5, 20, 120]), `value ${dice.below(1000)}`),
    codec: dice.pick(Object.values(CODECS)),
  }
  // Some producers leave the greatest time out, or get it wrong.
  return dice.chance(15) ? { ...batch, maxTimestamp: dice.pick([-1, anyTime(dice)]) } : batch
}

/** A batch whose one record has these varints behind its attributes. */
export function withRecord(batch: NewBatch, fields: readonly number[]): Buffer {
  const [codec, compress] = batch.codec ?? CODECS.none
  const record = Buffer.concat([varint(1 + fields.length), Buffer.alloc(1), ...fields.map(varint)])
  return batchBytes({ timestamps: [OLDEST], codec: [codec, () => compress(record)] })
}

/** A batch with a change, and a checksum that fits it. */
export function changed(batch: NewBatch, change: (bytes: Buffer) => unknown): Buffer {
  const bytes = batchBytes(batch)
  change(bytes)
  return withChecksum(bytes)
}

/** Kafka refuses all partitions of a request for some of these, so each travels alone. */
export const ODD_BATCHES: readonly ((batch: NewBatch, dice: Dice) => Buffer)[] = [
  // Right: an empty key, no value, and two headers.
  batch => withRecord(batch, [0, 0, 0, -1, 2, 0, -1, 0, 0]),
  // Right: the leader epoch is the broker's to set.
  batch => changed(batch, bytes => bytes.writeInt32BE(77, 12)),
  // A bit has flipped, behind the attributes.
  (batch, dice) => {
    const bytes = batchBytes(batch)
    bytes[dice.whole(23, bytes.length - 1)] ^= 1 << dice.below(8)
    return bytes
  },
  // The framing.
  () => Buffer.alloc(0),
  (batch, dice) => batchBytes(batch).subarray(0, dice.pick([5, 16, 30, 61, -1])),
  batch => Buffer.concat([batchBytes(batch), batchBytes(batch)]),
  (batch, dice) => changed(batch, bytes => bytes.writeInt32BE(dice.pick([-1, 5, 10_000]), 8)),
  (batch, dice) => changed(batch, bytes => bytes.writeInt8(dice.pick([1, 3, -1]), 16)),
  // The header: last offset delta, control batch, count, sequence.
  (batch, dice) => changed(batch, bytes => bytes.writeInt32BE(dice.pick([-1, 9]), 23)),
  batch => changed(batch, bytes => bytes.writeInt8(bytes[22] | 0x20, 22)),
  (batch, dice) => batchBytes({ ...batch, count: dice.pick([0, 9]) }),
  batch => batchBytes({ ...batch, timestamps: [OLDEST, OLDEST], count: 1 }),
  batch => batchBytes({ ...batch, producerId: 9, producerEpoch: 0, baseSequence: -1 }),
  // The records: too long, a value beyond the end, a wrong number of headers, no header's name.
  batch => withRecord(batch, [0, 0, 0, -1, 0, 0]),
  batch => withRecord(batch, [0, 0, 0, 9, 0]),
  batch => withRecord(batch, [0, 0, 0, -1, -1]),
  batch => withRecord(batch, [0, 0, 0, -1, 1, -1, -1]),
]
