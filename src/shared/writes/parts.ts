/**
 * Write requests on their way to a shard's worker, or to the node that leads the shard. Main has
 * checked their form and keeps only what belongs to that shard. A decoded id is a view on the ring:
 * it is good during the call.
 *
 * The arguments of addObjects are encoded by main/api/add-objects-request.ts, those of writes of
 * records by main/api/record-batch.ts and record-writes.ts.
 */
import type { CompactionUpdate, ExtentRange } from '../../api.ts'
import { ByteWriter } from '../../codec/bytes.ts'
import { TP_BYTES } from '../../codec/keys.ts'
import { bytes, count, flag, list, type Shape, struct } from '../../codec/shape.ts'
import { UUID_BYTES } from '../../codec/uuid.ts'
import { WRITE_OPTION, type WriteKind } from './write-kinds.ts'
import { copyOfWrite } from './write-memory.ts'

const scratch = new ByteWriter(65_536)

/**
 * A whole write: u8 options | [16 request id] | [u64 leader term] | u8 kind | arguments
 * @param options those of WRITE_OPTION that have no value
 */
export function encodeWrite(
  kind: WriteKind,
  requestId: Uint8Array | undefined,
  putArguments: (out: ByteWriter) => void,
  options = 0,
  leaderTerm?: number,
): Uint8Array {
  const out = scratch.reset().u8(options)
  if (requestId !== undefined) {
    out.bytes[0] |= WRITE_OPTION.requestId
    out.raw(requestId)
  }
  if (leaderTerm !== undefined) {
    out.bytes[0] |= WRITE_OPTION.leaderTerm
    out.u64(leaderTerm)
  }
  putArguments(out.u8(kind))
  return copyOfWrite(out, kind)
}

export interface ExtentPart extends ExtentRange {
  /** Index in the request's list of partitions. */
  partition: number
}

export interface ObjectPart {
  /** 16 bytes. */
  id: Uint8Array
  footerPosition: number
  sizeBytes: number
  extents: ExtentPart[]
}

const objects: Shape<ObjectPart[]> = list(
  struct({
    id: bytes(UUID_BYTES),
    footerPosition: count,
    sizeBytes: count,
    extents: list(
      struct({
        partition: count,
        baseOffset: count,
        lastOffset: count,
        maxTimestamp: count,
        position: count,
        sizeBytes: count,
      }),
    ),
  }),
)

export interface ReplaceObjectsPart {
  partitions: { tp: Uint8Array; epoch: number }[]
  objects: ObjectPart[]
}

export const replaceObjectsPart: Shape<ReplaceObjectsPart> = struct({
  partitions: list(struct({ tp: bytes(TP_BYTES), epoch: count })),
  objects,
})

export interface UpdatePartition extends Omit<CompactionUpdate, 'topicPartition'> {
  tp: Uint8Array
}

/** For compactObjects, and for commitCompaction, which has no objects. */
export interface CompactObjectsPart {
  partitions: UpdatePartition[]
  objects: ObjectPart[]
}

export const compactObjectsPart: Shape<CompactObjectsPart> = struct({
  partitions: list(
    struct({
      tp: bytes(TP_BYTES),
      expectedEpoch: count,
      cleanedAt: count,
      cleanedRanges: list(struct({ baseOffset: count, lastOffset: count, hasTombstones: flag })),
      removedTombstoneRanges: list(struct({ baseOffset: count, lastOffset: count })),
    }),
  ),
  objects,
})
