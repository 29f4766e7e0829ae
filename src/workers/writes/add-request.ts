/**
 * The arguments of addObjects on the worker (main/api/add-objects-request.ts has their layout).
 * All partitions are decoded first, so that their heads can be loaded concurrently. Then next()
 * visits them in their order. Nothing is allocated for a partition.
 *
 * Invariant: next() adds each partition to the hashes of its objects, appended or not.
 */
import { ByteReader } from '../../codec/bytes.ts'
import { TP_BYTES } from '../../codec/keys.ts'
import { type AddedObject, CopiedRequest, readObject } from './copied-request.ts'
import { ContentHash } from './object-content.ts'

/** The numbers of a term and of an extent, in `varints`. */
export const TERM = { term: 0, start: 1, size: 2 } as const
export const EXTENT = { object: 0, last: 1, timestamp: 2, position: 3, bytes: 4, size: 5 } as const

export class AddRequest extends CopiedRequest {
  objects: AddedObject[] = []

  /** Where `varints` has the present partition's terms and extents. */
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
  #records = new ByteReader(new Uint8Array(0), 'request')
  readonly #recordsHash = new ContentHash()

  /** Does not move `source`. @throws CORRUPTION */
  read(source: ByteReader, hasRecords: boolean, now: number): void {
    const reader = this.copyOf(source)
    const withRecords = hasRecords ? reader.varint() : 0
    const recordsAt = reader.position
    for (let left = withRecords; left > 0; left--) {
      reader.need(TP_BYTES)
      reader.varint()
      reader.need(reader.varint())
    }
    this.#records = new ByteReader(reader.bytes, reader.what, recordsAt, reader.position)
    this.objects = []
    for (let left = reader.varint(); left > 0; left--) {
      const object = readObject(reader, now)
      object.hash.addObject(object.row.footerPosition, object.row.sizeBytes, reader.varint())
      this.objects.push(object)
    }
    this.#readPartitions(reader)
    this.#visited = 0
    this.extentsEnd = 0
  }

  #readPartitions(reader: ByteReader): void {
    const count = this.beginPartitions(reader)
    const { view, varints } = this
    for (let i = 0; i < count; i++) {
      this.tpPositions[i] = reader.need(TP_BYTES)
      const termCount = varints.read(reader, view, 1)
      const extentCount = varints.read(reader, view, termCount * TERM.size + 1)
      varints.read(reader, view, extentCount * EXTENT.size)
    }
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
