/**
 * A tail object: committed row batches of a shard that are in no manifest yet
 * (docs/inside/formats.md). Its name has the epoch of the leader that made it, and its sequences. A
 * committed write is in the same batch forever, so tail objects of different epochs may overlap but
 * never contradict.
 */
import { ByteReader, ByteWriter } from '../bytes.ts'
import { putChecksum, verified } from '../checksum.ts'
import { corruption, located, newerFormat, unknownVersion } from '../errors.ts'
import { lz4Compress, lz4Decompress } from '../lz4.ts'
import { readBatchHeader } from '../row-batch.ts'
import { count, type Shape, struct, uuid } from '../shape.ts'

/** 'WMTL' read as a little-endian u32. */
const MAGIC = 0x4c544d57
const VERSION = 1
/** These values are in the bucket and never change. */
const STORED = { plain: 0, lz4: 1 } as const
/** Limit for the batches of one object before compression. */
const TAIL_BYTES_MAX: number = 64 * 1024 * 1024
/** Limit for everything that stands before and behind the batches. */
export const TAIL_FRAME_BYTES_MAX = 1024
export const TAIL_OBJECT_BYTES_MAX: number = TAIL_BYTES_MAX + TAIL_FRAME_BYTES_MAX

export interface TailName {
  /** UUID. */
  shard: string
  /** Raft term of the leader that made it. */
  epoch: number
  /** First and last sequence, both inclusive. */
  first: number
  last: number
}

interface TailHead extends TailName {
  clusterId: string
  /** Milliseconds since the epoch, by the leader's clock. All batches were committed before. */
  createdAt: number
}

export interface Tail extends TailHead {
  /** Row batches (row-batch.ts) with all writes from `first` to `last`. */
  batches: readonly Uint8Array[]
}

const head: Shape<TailHead> = struct({
  clusterId: uuid,
  shard: uuid,
  epoch: count,
  first: count,
  last: count,
  createdAt: count,
})

/** @param room memory for the object, with any contents. If too small, new memory is used */
export function encodeTail(
  tail: Tail,
  compression: 'lz4' | 'none',
  room: Uint8Array = new Uint8Array(TAIL_FRAME_BYTES_MAX + rawBytesOf(tail.batches)),
): Uint8Array {
  const out = new ByteWriter(0)
  out.bytes = room
  head.put(out.u32(MAGIC).u16(VERSION), tail)
  const storedAt = out.length
  const bodyAt = out.u8(STORED.plain).varint(rawBytesOf(tail.batches)).length
  for (const batch of tail.batches) out.blob(batch)
  const raw = out.view().subarray(bodyAt)
  const packed = compression === 'lz4' ? lz4Compress(raw) : raw
  // Compressed only when that saves an eighth, as blocks of tables are.
  if (packed !== raw && packed.length <= raw.length - raw.length / 8) {
    out.bytes[storedAt] = STORED.lz4
    out.length = bodyAt
    out.raw(packed)
  }
  return putChecksum(out).view()
}

/** Bytes of the batches, each behind its length as a varint. */
function rawBytesOf(batches: readonly Uint8Array[]): number {
  const lengthBytes = (length: number): number => Math.ceil((32 - Math.clz32(length | 1)) / 7)
  return batches.reduce((sum, { length }) => sum + lengthBytes(length) + length, 0)
}

/** The batches are views of new memory. @throws CORRUPTION or NEWER_FORMAT, naming `file` */
export function decodeTail(bytes: Uint8Array, file: string): Tail {
  return located({ file }, () => {
    const reader = new ByteReader(verified(bytes, 'the tail'), 'the tail')
    if (reader.u32() !== MAGIC) throw corruption('this is not a tail object')
    const version = reader.u16()
    if (version !== VERSION) throw unknownVersion('tail', version, VERSION)
    const fields = head.get(reader)
    const stored = reader.u8()
    const sizeBytes = reader.varint()
    if (stored > STORED.lz4) {
      throw newerFormat({ format: 'tail compression', found: stored, supported: STORED.lz4 })
    }
    if (sizeBytes > TAIL_BYTES_MAX) throw corruption(`${sizeBytes} bytes stored as ${stored}`)
    const body = reader.raw(reader.remaining)
    const raw = stored === STORED.lz4 ? lz4Decompress(body, sizeBytes) : body.slice()
    if (raw.length !== sizeBytes) throw corruption(`${raw.length} of ${sizeBytes} bytes`)
    return { ...fields, batches: readBatches(raw, fields) }
  })
}

/** @throws CORRUPTION when they are not the batches from `first` to `last` */
function readBatches(raw: Uint8Array, { first, last }: TailName): Uint8Array[] {
  const reader = new ByteReader(raw, 'the tail')
  const batches: Uint8Array[] = []
  let next = first
  while (reader.remaining > 0) {
    const batch = reader.blob()
    const header = readBatchHeader(new ByteReader(batch, 'a batch'))
    if (header.first !== next) {
      throw corruption(`a batch begins at ${header.first}, not at ${next}`)
    }
    batches.push(batch)
    next = header.last + 1
  }
  if (next !== last + 1) throw corruption(`the batches end at ${next - 1}, not at ${last}`)
  return batches
}
