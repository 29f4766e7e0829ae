/** The rows that commits would have written for the extents of a formula, in the order of keys. */
import { ByteWriter } from '../../src/codec/bytes.ts'
import { KeyBuilder, putU32be, TP_BYTES } from '../../src/codec/keys.ts'
import {
  encodeObject,
  encodePartition,
  encodeTerm,
  OBJECT_STATE,
  writeExtent,
} from '../../src/codec/rows.ts'
import { UUID_BYTES, uuidBytes } from '../../src/codec/uuid.ts'
import {
  EXTENT_BYTES,
  FOOTER_BYTES,
  type Formula,
  mix,
  OFFSETS,
  putObjectId,
  TERM,
  timeOf,
} from './formula.ts'

/** One row after the other in the same memory: an object for each would take most of the time. */
export class Rows {
  /** The row that was yielded last. */
  key: Uint8Array = new Uint8Array(0)
  readonly value: ByteWriter = new ByteWriter(1024)
  readonly #formula: Formula
  readonly #shard: number
  readonly #keys = new KeyBuilder()
  readonly #objectId = new Uint8Array(UUID_BYTES)
  readonly #objectIdView = new DataView(this.#objectId.buffer)

  constructor(formula: Formula, shard: number) {
    this.#formula = formula
    this.#shard = shard
  }

  /** Steps through the shard's rows of the rounds `first` to `end` - 1. Yields each row's round. */
  *of(first: number, end: number): Generator<number> {
    const groups = this.#formula.groups.filter(({ shard }) => shard === this.#shard)
    const partitions = groups.flatMap(group => group.partitions)
    // Only a partition's first append writes its row and its term.
    const begun = first === 0 ? partitions : []
    for (const partition of begun) {
      this.key = this.#keys.partition(tpOf(this.#formula, partition))
      encodePartition(this.value, {
        startOffset: 0,
        nextOffset: OFFSETS,
        cleaningEpoch: 0,
        sizeBytes: EXTENT_BYTES,
        extentCount: 1,
      })
      yield 0
    }
    for (const partition of partitions) {
      const put = this.#extentsOf(partition)
      for (let round = first; round < end; round++) {
        put(round)
        yield round
      }
    }
    for (const partition of begun) {
      this.key = this.#keys.term(tpOf(this.#formula, partition), TERM)
      encodeTerm(this.value, { startOffset: 0 })
      yield 0
    }
    for (let round = first; round < end; round++) {
      for (const group of groups) {
        putObjectId(this.#objectIdView, group, round)
        this.#putObject(group.partitions.length, round)
        yield round
      }
    }
  }

  /** @returns a function that makes the partition's extent of a round the current row */
  #extentsOf(partition: number): (round: number) => void {
    const tp = tpOf(this.#formula, partition)
    const group = this.#formula.groupOf(partition)
    const first = this.#formula.extent(partition, 0)
    const row = { ...first, objectId: this.#objectId, logBytes: 0, logExtents: 0 }
    return round => {
      putObjectId(this.#objectIdView, group, round)
      row.lastOffset = first.lastOffset + round * OFFSETS
      row.maxTimestamp = first.maxTimestamp + timeOf(round) - timeOf(0)
      row.logExtents = round + 1
      row.logBytes = row.logExtents * EXTENT_BYTES
      this.key = this.#keys.extent(tp, round * OFFSETS)
      writeExtent(this.value, row)
    }
  }

  #putObject(extents: number, round: number): void {
    const dataBytes = extents * EXTENT_BYTES
    const noise = this.#objectIdView.getUint32(12)
    this.key = this.#keys.object(this.#objectId)
    encodeObject(this.value, {
      state: OBJECT_STATE.committed,
      footerPosition: dataBytes,
      sizeBytes: dataBytes + FOOTER_BYTES,
      totalDataBytes: dataBytes,
      removedDataBytes: 0,
      liveExtents: extents,
      updatedAt: timeOf(round),
      // Not the content's hash: only a repeated commit compares it.
      contentHash: [mix(noise), mix(noise + 1)],
      dropped: [],
    })
  }
}

/** A partition as keys have it. */
export function tpOf({ topicId }: Formula, partition: number): Uint8Array {
  const tp = new Uint8Array(TP_BYTES)
  tp.set(uuidBytes(topicId))
  putU32be(tp, UUID_BYTES, partition)
  return tp
}
