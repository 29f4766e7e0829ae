/**
 * The base class of addObjects and append requests on the worker. It holds a copy of the encoded
 * request, and the decoded numbers of its partitions.
 *
 * Invariants
 *  1. All positions are in the copy, which is followed by spare bytes. So a load of a whole word
 *     never leaves the buffer, wherever the ring had the request.
 *  2. The next request replaces everything, also the bytes of `tp` and of the objects' ids.
 */
import { ByteReader, ByteWriter } from '../../codec/bytes.ts'
import { TP_BYTES } from '../../codec/keys.ts'
import { OBJECT_STATE, type ObjectRow } from '../../codec/rows.ts'
import { UUID_BYTES } from '../../codec/uuid.ts'
import { DecodedVarints, VARINT_BYTES_MAX } from '../../codec/varints.ts'
import { newObject } from './object-changes.ts'
import { ContentHash } from './object-content.ts'

export interface AddedObject {
  readonly id: Uint8Array
  /** The row that the request writes. */
  readonly row: ObjectRow
  readonly hash: ContentHash
  /** Where the request has its id, footer position and size. */
  readonly at: number
  readonly end: number
}

const COPY_BYTES_MIN = 4096
/** After a large request, more memory than this is dropped. */
const KEPT_BYTES_MAX = 1024 * 1024
/** The four numbers of an extent, and a load behind them. */
const SPARE_BYTES: number = 5 * VARINT_BYTES_MAX

export class CopiedRequest {
  #copy = new ByteWriter(COPY_BYTES_MIN)
  view: DataView = this.#copy.dataView
  /** The numbers of all partitions. */
  varints: DecodedVarints = new DecodedVarints()
  /** Where each partition begins, with its 20 bytes. */
  tpPositions: Int32Array = new Int32Array(0)
  partitionCount = 0
  /** Where the present partition begins. */
  tpAt = 0

  /** The present partition's 20 bytes. Making this view is slow. */
  get tp(): Uint8Array {
    return this.#copy.bytes.subarray(this.tpAt, this.tpAt + TP_BYTES)
  }

  /** Where the spare bytes begin. */
  get spareAt(): number {
    return this.#copy.length
  }

  /** Does not move its argument. @returns a reader of the copy */
  protected copyOf({ bytes, what, position, end }: ByteReader): ByteReader {
    if (this.#copy.bytes.length > KEPT_BYTES_MAX) {
      this.#copy = new ByteWriter(COPY_BYTES_MIN)
      this.varints = new DecodedVarints()
      this.tpPositions = new Int32Array(0)
    }
    // Shared memory is copied byte by byte unless both addresses are equal modulo 8.
    const from = position & ~7
    const copy = this.#copy.reset()
    copy.reserve(end - from + SPARE_BYTES)
    this.view = copy.raw(bytes.subarray(from, end)).dataView
    return new ByteReader(copy.bytes, what, position - from, end - from)
  }

  /** Reads the number of partitions, and makes room for their positions. */
  protected beginPartitions(reader: ByteReader): number {
    const count = reader.varint()
    // A corrupt count fails when the partitions are read, and must not allocate much before.
    const countMax = Math.min(count, reader.remaining)
    if (this.tpPositions.length < countMax) this.tpPositions = new Int32Array(2 * countMax)
    this.varints.length = 0
    this.partitionCount = count
    return count
  }
}

/** Reads an object's id, footer position and size. Its hash is still empty. */
export function readObject(reader: ByteReader, now: number): AddedObject {
  const at = reader.position
  const id = reader.raw(UUID_BYTES)
  const footerPosition = reader.varint()
  const sizeBytes = reader.varint()
  const row = newObject(OBJECT_STATE.committed, now, footerPosition, sizeBytes)
  return { id, row, hash: new ContentHash(), at, end: reader.position }
}
