/**
 * Limits what all attached threads together have under way to one shard, to as much as the owner's
 * thread may have. Each thread may always have OWN_BYTES, so one that stalls stops no other.
 */
import type { ShardWords } from '../../shared/threads/shard-words.ts'
import { admitWaiting } from '../shard/overloaded.ts'

const OWN_BYTES = 256 * 1024
/** The memory that a call takes beside its encoded bytes. */
const CALL_BYTES = 256
/** The other threads are told in such steps. */
const STEP_BYTES = 32 * 1024

export class LaneRoom {
  readonly #shard: number
  readonly #seat: number
  readonly #words: ShardWords
  #count = 0
  #bytes = 0
  #told = 0

  constructor(shard: number, seat: number, words: ShardWords) {
    this.#shard = shard
    this.#seat = seat
    this.#words = words
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** @param isPatient a read, or a write with `overload: 'wait'` @throws OVERLOADED */
  take(sizeBytes: number, isPatient: boolean): void {
    if (this.#bytes >= OWN_BYTES) {
      const all = this.#bytes + this.#words.bytesUnderWayBeside(this.#seat)
      admitWaiting(this.#shard, this.#count, all, isPatient)
    }
    this.#count++
    this.#add(sizeBytes + CALL_BYTES)
  }

  giveBack(sizeBytes: number): void {
    this.#count--
    this.#add(-sizeBytes - CALL_BYTES)
  }

  #add(bytes: number): void {
    this.#bytes += bytes
    if (Math.abs(this.#bytes - this.#told) < STEP_BYTES) return
    this.#told = this.#bytes
    this.#words.setBytesUnderWay(this.#seat, this.#bytes)
  }
}
