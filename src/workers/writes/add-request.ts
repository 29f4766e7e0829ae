/**
 * The arguments of addObjects on the worker (main/api/add-objects-request.ts has their layout).
 * All partitions are decoded first, so that their heads can be loaded concurrently. Then next()
 * visits them in their order. Nothing is allocated for a partition.
 *
 * Invariants
 *  1. All positions are in a copy of the request, which is followed by spare bytes. So a load of a
 *     whole word never leaves the buffer, wherever the ring had the request.
 *  2. next() adds each partition to the hashes of its objects, whether it is appended or not.
 *  3. The next read() replaces everything, also the bytes of `tp` and of the objects' ids.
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

/** The numbers of a term and of an extent, in `varints`. */
export const TERM = { term: 0, start: 1, size: 2 } as const
export const EXTENT = { object: 0, last: 1, timestamp: 2, position: 3, bytes: 4, size: 5 } as const

const COPY_BYTES_MIN = 4096
/** After a large request, more memory than this is dropped. */
const KEPT_BYTES_MAX = 1024 * 1024

export class AddRequest {
  #copy = new ByteWriter(COPY_BYTES_MIN)
  view: DataView = this.#copy.dataView
  objects: AddedObject[] = []
  /** The numbers of all partitions. */
  varints: DecodedVarints = new DecodedVarints()
  /** Where each partition begins, with its 20 bytes. */
  tpPositions: Int32Array = new Int32Array(0)
  partitionCount = 0

  /** The present partition: where it begins, and where `varints` has its terms and extents. */
  tpAt = 0
  terms = 0
  termsEnd = 0
  extents = 0
  extentsEnd = 0
  /** Its records, as rows of a batch. The positions count only if it has some. */
  recordCount = 0
  recordsAt = 0
  recordsEnd = 0

  #visited = 0
  /** The records of the partitions that were not visited yet. */
  #records = new ByteReader(this.#copy.bytes, 'request', 0, 0)
  readonly #recordsHash = new ContentHash()

  /** Does not move `source`. @throws CORRUPTION */
  read(source: ByteReader, hasRecords: boolean, now: number): void {
    const reader = this.#copyOf(source)
    const withRecords = hasRecords ? reader.varint() : 0
    const recordsAt = reader.position
    for (let left = withRecords; left > 0; left--) {
      reader.need(TP_BYTES)
      reader.varint()
      reader.need(reader.varint())
    }
    this.#records = new ByteReader(reader.bytes, reader.what, recordsAt, reader.position)
    this.objects = []
    for (let left = reader.varint(); left > 0; left--) this.objects.push(readObject(reader, now))
    this.#readPartitions(reader)
    this.#visited = 0
    this.extentsEnd = 0
  }

  #copyOf({ bytes, what, position, end }: ByteReader): ByteReader {
    if (this.#copy.bytes.length > KEPT_BYTES_MAX) {
      this.#copy = new ByteWriter(COPY_BYTES_MIN)
      this.varints = new DecodedVarints()
      this.tpPositions = new Int32Array(0)
    }
    // Shared memory is copied byte by byte unless both addresses are equal modulo 8.
    const from = position & ~7
    const copy = this.#copy.reset()
    copy.reserve(end - from + VARINT_BYTES_MAX)
    this.view = copy.raw(bytes.subarray(from, end)).dataView
    return new ByteReader(copy.bytes, what, position - from, end - from)
  }

  #readPartitions(reader: ByteReader): void {
    const { view, varints } = this
    const count = reader.varint()
    // A corrupt count fails in the loop, and must not allocate much before.
    const countMax = Math.min(count, reader.remaining)
    if (this.tpPositions.length < countMax) this.tpPositions = new Int32Array(2 * countMax)
    varints.length = 0
    for (let i = 0; i < count; i++) {
      this.tpPositions[i] = reader.need(TP_BYTES)
      const termCount = varints.read(reader, view, 1)
      const extentCount = varints.read(reader, view, termCount * TERM.size + 1)
      varints.read(reader, view, extentCount * EXTENT.size)
    }
    this.partitionCount = count
  }

  /** Moves to the next partition; false at the end. */
  next(): boolean {
    if (this.#visited === this.partitionCount) return false
    const { numbers } = this.varints
    this.tpAt = this.tpPositions[this.#visited++]
    this.terms = this.extentsEnd + 1
    this.termsEnd = this.terms + (numbers[this.terms - 1] | 0) * TERM.size
    this.extents = this.termsEnd + 1
    this.extentsEnd = this.extents + (numbers[this.extents - 1] | 0) * EXTENT.size
    this.recordCount = 0
    if (this.#hasRecords()) this.#takeRecords()
    this.#addToHashes()
    return true
  }

  /** The present partition's 20 bytes. Making this view is slow. */
  get tp(): Uint8Array {
    return this.#copy.bytes.subarray(this.tpAt, this.tpAt + TP_BYTES)
  }

  /** @param extent its position in `varints` */
  objectOf(extent: number): AddedObject {
    return this.objects[this.varints.numbers[extent + EXTENT.object] | 0]
  }

  /** Records are in the order of their partitions, so only the next ones can match. */
  #hasRecords(): boolean {
    const { view, tpAt } = this
    const { position, end } = this.#records
    if (position === end) return false
    for (let i = 0; i < TP_BYTES; i += 4) {
      if (view.getInt32(position + i, true) !== view.getInt32(tpAt + i, true)) return false
    }
    return true
  }

  #takeRecords(): void {
    const records = this.#records
    records.need(TP_BYTES)
    this.recordCount = records.varint()
    this.recordsAt = records.need(records.varint())
    this.recordsEnd = records.position
    this.#recordsHash.reset().addBytes(this.view, this.recordsAt, this.recordsEnd)
  }

  #addToHashes(): void {
    const { numbers } = this.varints
    // The first term begins with the first extent.
    let baseOffset = numbers[this.terms + TERM.start]
    for (let extent = this.extents; extent < this.extentsEnd; extent += EXTENT.size) {
      const { hash } = this.objectOf(extent)
      hash.addExtent(this.view, this.tpAt, baseOffset, numbers, extent + EXTENT.last)
      if (this.recordCount > 0) hash.add(this.#recordsHash)
      baseOffset = numbers[extent + EXTENT.last] + 1
    }
  }
}

function readObject(reader: ByteReader, now: number): AddedObject {
  const at = reader.position
  const id = reader.raw(UUID_BYTES)
  const footerPosition = reader.varint()
  const sizeBytes = reader.varint()
  const end = reader.position
  const hash = new ContentHash()
  hash.addObject(footerPosition, sizeBytes, reader.varint())
  const row = newObject(OBJECT_STATE.committed, now, footerPosition, sizeBytes)
  return { id, row, hash, at, end }
}
