/**
 * The words that an attached thread writes and the owner reads. None is a lock: a thread that stops
 * at any instruction only keeps the memory that they name.
 *
 *   a line   messages received | whether it waits for a commit | slots of snapshots used
 *   then     for each shard the version of the view that it reads, 0 between reads. A batch of
 *            lookups reads many shards at once
 *   then     64 bits for each snapshot: its sequence and shard, plus 1; 0 while the slot is free
 *
 * Memory order: the thread stores and the owner loads each word by Atomics. So the loads of a read
 * come before its end.
 */
import { CLUSTER_SHARDS_MAX } from '../../codec/bucket/cluster-file.ts'

/** Different states that the snapshots of one attached thread may keep at a time. */
export const SNAPSHOTS_MAX = 16_384

const RECEIVED = 0
const IS_WAITING = 1
const SLOTS_USED = 2
const READ_VERSIONS = 32
const WORDS: number = READ_VERSIONS + CLUSTER_SHARDS_MAX
const SHARDS = BigInt(CLUSTER_SHARDS_MAX)

export class SeatWords {
  readonly memory: SharedArrayBuffer
  readonly #words: Int32Array
  readonly #snapshots: BigUint64Array

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(4 * WORDS + 8 * SNAPSHOTS_MAX)) {
    this.memory = memory
    this.#words = new Int32Array(memory, 0, WORDS)
    this.#snapshots = new BigUint64Array(memory, 4 * WORDS)
  }

  /** Clears the words for the next thread. The last one must have gone. */
  clear(): void {
    this.#snapshots.fill(0n, 0, this.#words[SLOTS_USED])
    this.#words.fill(0)
  }

  /** The thread must then find that this is still the shard's version, before it reads a row. */
  beginRead(shard: number, version: number): void {
    Atomics.store(this.#words, READ_VERSIONS + shard, version)
  }

  endRead(shard: number): void {
    Atomics.store(this.#words, READ_VERSIONS + shard, 0)
  }

  /** Whether the thread reads the shard with a version in [from, to). */
  isReading(shard: number, from: number, to: number): boolean {
    const version = Atomics.load(this.#words, READ_VERSIONS + shard)
    return version >= from && version < to
  }

  /** Modulo 2^32. */
  get received(): number {
    return Atomics.load(this.#words, RECEIVED)
  }

  set received(count: number) {
    Atomics.store(this.#words, RECEIVED, count)
  }

  get isWaiting(): boolean {
    return Atomics.load(this.#words, IS_WAITING) === 1
  }

  set isWaiting(isWaiting: boolean) {
    Atomics.store(this.#words, IS_WAITING, isWaiting ? 1 : 0)
  }

  setSnapshot(slot: number, shard: number, sequence: number): void {
    if (slot >= this.#words[SLOTS_USED]) Atomics.store(this.#words, SLOTS_USED, slot + 1)
    Atomics.store(this.#snapshots, slot, BigInt(sequence) * SHARDS + BigInt(shard) + 1n)
  }

  clearSnapshot(slot: number): void {
    Atomics.store(this.#snapshots, slot, 0n)
  }

  snapshotsOf(shard: number): number[] {
    const sequences: number[] = []
    for (let slot = Atomics.load(this.#words, SLOTS_USED) - 1; slot >= 0; slot--) {
      const kept = Atomics.load(this.#snapshots, slot) - 1n
      if (kept >= 0n && Number(kept % SHARDS) === shard) sequences.push(Number(kept / SHARDS))
    }
    return sequences
  }
}
