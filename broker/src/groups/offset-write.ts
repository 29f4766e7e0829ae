/**
 * The rows of one commit. They are encoded before the sender is checked, which may take several
 * turns. They get their time with the write, so a hold that came meanwhile has no later one.
 */
import type { RecordBatchOperation } from 'waymark'
import type { Walk } from '../base/in-slices.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { type OffsetPlace, type OffsetRow, offsetKeysIn, offsetRow } from './rows.ts'

/** No metastore takes a larger write. The size of its memtables sets the true limit. */
const WRITE_BYTES_MAX = 32 * 1024 * 1024
/** An offset's key and value have at least so many bytes besides the group id and the metadata. */
const OFFSET_BYTES = 50
/** Metadata of this length costs as much as an offset. */
const ITEM_LENGTH = 512
/** The `retentionTimeMs` of a commit that leaves the retention to the broker. */
const NO_RETENTION = -1
/** In a row without metadata, the times follow the format, offset, epoch and a length. */
const TIMES_AT = 1 + 8 + 4 + 1

export type CommittedOffset = OffsetPlace & Omit<OffsetRow, 'time' | 'expiresAt'>

export class OffsetWrite {
  readonly #retentionMs: number | undefined
  readonly #puts: { type: 'put'; key: Buffer; value: Uint8Array }[] = []
  #count = 0
  #sizeBytes = 0

  /** A write without offsets. */
  constructor(retentionMs: number = NO_RETENTION) {
    this.#retentionMs = retentionMs === NO_RETENTION ? undefined : retentionMs
  }

  static *of(
    groupId: string,
    offsets: readonly CommittedOffset[],
    retentionMs?: number,
  ): Walk<OffsetWrite> {
    const write = new OffsetWrite(retentionMs)
    // Each key repeats the group id, so the write may be a hundred times as large as its request.
    const eachBytes = OFFSET_BYTES + Buffer.byteLength(groupId)
    write.#count = offsets.length
    write.#sizeBytes = offsets.reduce((sum, { metadata }) => sum + eachBytes + metadata.length, 0)
    if (write.#sizeBytes > WRITE_BYTES_MAX) return write
    const keyOf = offsetKeysIn(groupId)
    const expiresAt = write.#retentionMs
    for (const one of offsets) {
      const { offset, leaderEpoch, metadata } = one
      const value = offsetRow.encode({ offset, leaderEpoch, metadata, time: 0, expiresAt })
      write.#puts.push({ type: 'put', key: keyOf(one), value })
      yield 1 + metadata.length / ITEM_LENGTH
    }
    return write
  }

  /**
   * @param time of the offsets @param now when a retention of their own begins
   * @throws KafkaError INVALID_COMMIT_OFFSET_SIZE
   */
  operations(time: number, now: number): RecordBatchOperation[] {
    if (this.#sizeBytes > WRITE_BYTES_MAX) throw this.tooLarge()
    const expiresAt = this.#retentionMs === undefined ? undefined : now + this.#retentionMs
    const blank = offsetRow.encode({ offset: 0, leaderEpoch: 0, metadata: '', time, expiresAt })
    const times = blank.subarray(TIMES_AT)
    for (const { value } of this.#puts) value.set(times, value.length - times.length)
    return this.#puts.slice()
  }

  tooLarge(): KafkaError {
    const what = `${this.#count} offsets of ${this.#sizeBytes} bytes`
    const message = `${what} do not fit into one write; commit fewer`
    return new KafkaError(ERROR.INVALID_COMMIT_OFFSET_SIZE, message)
  }
}
