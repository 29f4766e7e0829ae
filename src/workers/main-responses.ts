/**
 * A worker's responses to the main thread. The writes of attached threads are none of them: their
 * rows go to main joined, as one batch for each shard and turn.
 *
 * Invariants
 *  1. Main learns of a shard's batches in the order of their sequences, and before any response
 *     that was made after them.
 *  2. An attached thread has the answer to its write before main has the rows, unless its ring is
 *     full.
 */
import { ByteWriter } from '../codec/bytes.ts'
import { joinBatch } from '../codec/row-batch.ts'
import { Doorbell } from '../shared/threads/doorbell.ts'
import {
  beginRecord,
  JOINED_ALIGNMENT,
  JOINED_BYTES_MAX,
  RESPONSE,
} from '../shared/threads/messages.ts'
import { RingProducer } from '../shared/threads/ring.ts'
import type { ShardWorkerData } from '../shared/threads/worker-data.ts'

/** A turn ends after so many writes even if more wait: the log is written while they are run. */
const WRITES_A_TURN = 128

interface Joined {
  readonly shard: number
  readonly batch: ByteWriter
  gate: number
  generation: number
}

export class MainResponses {
  readonly #ring: RingProducer
  readonly #doorbell: Doorbell
  readonly #mainDoorbell: Doorbell
  readonly #waitForMain: (seen: number) => void
  readonly #callers: { publish(): void }
  readonly #out = new ByteWriter(4096)
  /** By shard; those with rows are in #due too. */
  readonly #joined: Joined[] = []
  readonly #due: Joined[] = []
  #writes = 0

  /** @param waitForMain see ShardLoopOptions */
  constructor(
    data: ShardWorkerData,
    waitForMain: (seen: number) => void,
    callers: { publish(): void },
  ) {
    this.#ring = new RingProducer(data.responses)
    this.#doorbell = Doorbell.ofWorker(data.doorbells, data.worker)
    this.#mainDoorbell = Doorbell.ofMain(data.doorbells)
    this.#waitForMain = waitForMain
    this.#callers = callers
  }

  /** Waits for main while the ring is full. */
  send(record: Uint8Array): void {
    if (this.#due.length > 0) this.#sendJoined()
    this.#push(record)
  }

  /** Takes the batch of an attached thread's write. */
  join(shard: number, gate: number, generation: number, batch: Uint8Array): void {
    this.#joined[shard] ??= { shard, batch: new ByteWriter(4096), gate, generation }
    const joined = this.#joined[shard]
    const isOther = joined.gate !== gate || joined.generation !== generation
    const { length } = joined.batch
    if (length > 0 && (isOther || length + batch.length > JOINED_BYTES_MAX)) this.#sendJoined()
    if (joined.batch.length === 0) this.#due.push(joined)
    joined.gate = gate
    joined.generation = generation
    joinBatch(joined.batch, batch)
    this.#writes++
  }

  /**
   * @param hasTaken whether requests of main were taken: it may wait for room in its ring
   * @param isMoreComing whether attached threads may have sent more requests
   */
  endRound(hasTaken: boolean, isMoreComing: boolean): void {
    if (this.#due.length > 0 && (!isMoreComing || this.#writes >= WRITES_A_TURN)) this.#sendJoined()
    if (hasTaken || this.#ring.hasUnpublished) this.#publish()
  }

  #publish(): void {
    this.#ring.publish()
    this.#mainDoorbell.ring()
  }

  /** Waits until main has done something. That always comes: main never waits for a worker. */
  pause(): void {
    const seen = this.#doorbell.count()
    this.#publish()
    this.#waitForMain(seen)
  }

  #sendJoined(): void {
    this.#callers.publish()
    for (const { shard, gate, generation, batch } of this.#due) {
      const out = beginRecord(this.#out, RESPONSE.joined, shard, 0)
      out.varint(gate).varint(generation)
      while (out.length % JOINED_ALIGNMENT !== 0) out.u8(0)
      this.#push(out.raw(batch.view()).view())
      batch.reset()
    }
    this.#due.length = 0
    this.#writes = 0
  }

  #push(record: Uint8Array): void {
    while (!this.#ring.push(record)) this.pause()
    if (this.#ring.isWorthPublishing) this.#publish()
  }
}
