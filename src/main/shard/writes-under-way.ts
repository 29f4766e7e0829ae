/**
 * Counts the writes of a shard that have no answer yet, by what they may change. A read that none
 * of them can change need not wait for them (reads-here.ts).
 */
import { ByteReader } from '../../codec/bytes.ts'
import { TP_BYTES } from '../../codec/keys.ts'
import {
  KEEPS_EXTENTS,
  WRITE_KIND,
  WRITE_OPTION,
  writeArgumentsAt,
} from '../../shared/writes/write-kinds.ts'
import type { Call } from '../threads/calls.ts'

/** Partitions with the same hash share a count. */
const COUNTS = 256
/** Where the counts of writes of records begin, and those of truncations (setStartOffset). */
const RECORDS = 0
const TRUNCATIONS = COUNTS

/** @param at where a topic partition begins */
function hashOf(bytes: Uint8Array, at: number): number {
  return (bytes[at] ^ bytes[at + 15] ^ bytes[at + 19]) & (COUNTS - 1)
}

/** The counts of the partitions whose records addObjects writes (add-objects-request.ts). */
function addedRecords(write: Uint8Array, argumentsAt: number): number[] {
  const reader = new ByteReader(write, 'write', argumentsAt, write.length)
  const counts: number[] = []
  for (let left = reader.varint(); left > 0; left--) {
    counts.push(RECORDS + hashOf(write, reader.need(TP_BYTES)))
    reader.varint()
    reader.need(reader.varint())
  }
  return counts
}

export class WritesUnderWay {
  /** All of them, also those that wait for room. */
  count = 0
  /** Writes under way that may take extents of any partition away. */
  #removalsUnderWay = 0
  /** Writes under way that change the records, or truncate the log, of a partition. */
  readonly #counts = new Uint32Array(2 * COUNTS)
  /** The greatest start offset that one of the truncations counted here sets. */
  readonly #truncatedTo = new Float64Array(COUNTS)

  add(call: Call, write: Uint8Array): void {
    const argumentsAt = writeArgumentsAt(write)
    const kind = write[argumentsAt - 1]
    call.countedAt = -1
    if (
      kind === WRITE_KIND.records ||
      kind === WRITE_KIND.checkedRecords ||
      kind === WRITE_KIND.fencedRecords
    ) {
      call.countedAt = RECORDS + hashOf(write, argumentsAt)
    } else if ((write[0] & WRITE_OPTION.records) !== 0) {
      call.records = addedRecords(write, argumentsAt)
      for (const at of call.records) this.#counts[at]++
    }
    if (kind === WRITE_KIND.setStartOffset) {
      const hash = hashOf(write, argumentsAt)
      call.countedAt = TRUNCATIONS + hash
      const offset = new ByteReader(write, 'write', argumentsAt + TP_BYTES, write.length).varint()
      if (this.#counts[call.countedAt] === 0) this.#truncatedTo[hash] = 0
      this.#truncatedTo[hash] = Math.max(this.#truncatedTo[hash], offset)
    }
    call.mayRemove = call.countedAt < 0 && !KEEPS_EXTENTS.has(kind)
    this.count++
    if (call.mayRemove) this.#removalsUnderWay++
    if (call.countedAt >= 0) this.#counts[call.countedAt]++
  }

  remove(call: Call): void {
    this.count--
    if (call.mayRemove) this.#removalsUnderWay--
    if (call.countedAt >= 0) this.#counts[call.countedAt]--
    if (call.records !== undefined) for (const at of call.records) this.#counts[at]--
  }

  /** Whether a write under way may change the records of a topic partition. */
  mayChangeRecords(tp: Uint8Array): boolean {
    return this.#removalsUnderWay > 0 || this.#counts[RECORDS + hashOf(tp, 0)] > 0
  }

  /** Whether a write under way may remove or replace the extent that holds an offset. */
  mayReplaceExtent(tp: Uint8Array, offset: number): boolean {
    if (this.#removalsUnderWay > 0) return true
    const hash = hashOf(tp, 0)
    return this.#counts[TRUNCATIONS + hash] > 0 && offset < this.#truncatedTo[hash]
  }
}
