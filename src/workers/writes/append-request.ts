/**
 * The arguments of append on the worker (shared/writes/append-format.ts has their layout). All
 * partitions are decoded first, and next() then visits them in their order.
 */
import type { ByteReader } from '../../codec/bytes.ts'
import { TP_BYTES } from '../../codec/keys.ts'
import { BATCH } from '../../shared/writes/append-format.ts'
import { type AddedObject, CopiedRequest, readObject } from './copied-request.ts'

export class AppendRequest extends CopiedRequest {
  /** When the rows that this request writes expire. */
  producersExpireAt: number = Number.NaN
  resultExpiresAt: number = Number.NaN
  /** Where `varints` has the present partition's batches. */
  batches = 0
  batchesEnd = 0
  #visited = 0

  /** Does not move `source`. @returns the object, with its hash @throws CORRUPTION */
  read(source: ByteReader, now: number): AddedObject {
    const reader = this.copyOf(source)
    this.producersExpireAt = Math.min(now + reader.varint(), Number.MAX_SAFE_INTEGER)
    this.resultExpiresAt = Math.min(now + reader.varint(), Number.MAX_SAFE_INTEGER)
    const object = readObject(reader, now)
    const count = this.beginPartitions(reader)
    const { view, varints } = this
    for (let i = 0; i < count; i++) {
      this.tpPositions[i] = reader.need(TP_BYTES)
      varints.read(reader, view, varints.read(reader, view, 1) * BATCH.size)
    }
    reader.expectEnd()
    // The lifetimes are no part of the hash, because a retry through another node may have others.
    object.hash.addBytes(view, object.at, reader.end)
    this.rewind()
    return object
  }

  /** Lets next() begin with the first partition again. */
  rewind(): void {
    this.#visited = 0
    this.batchesEnd = 0
  }

  /** Moves to the next partition; false at the end. */
  next(): boolean {
    if (this.#visited === this.partitionCount) return false
    this.tpAt = this.tpPositions[this.#visited++]
    this.batches = this.batchesEnd + 1
    this.batchesEnd = this.batches + (this.varints.numbers[this.batches - 1] | 0) * BATCH.size
    return true
  }
}
