/** Moves the data of objects for an attached thread, by the owner's I/O pool and in its limits. */
import type { Priority } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { RETRY_AFTER_MS } from '../shard/overloaded.ts'
import { TRANSFER_BYTES_MAX } from '../storage/object-transfers.ts'
import type { OwnerLine } from './owner-line.ts'

/** The memory that a call takes beside its data. */
const CALL_BYTES = 4096

export class AttachedTransfers {
  readonly #line: OwnerLine
  /** Bounds what waits in the channel while the owner's thread is busy. */
  #bytesUnderWay = 0

  constructor(line: OwnerLine) {
    this.#line = line
  }

  /** Lends no memory, and neither does get(): the bytes go through the owner's channel. */
  put(
    key: string,
    pieces: readonly Uint8Array[],
    sizeBytes: number,
    _mayLend?: boolean,
    priority?: Priority,
  ): Promise<void> {
    return this.#run(sizeBytes, () => {
      const body = Buffer.concat(pieces, sizeBytes)
      // A small one lies in Node's pool, all of which would be posted.
      const isOwn = body.buffer.byteLength === sizeBytes
      return this.#line.call('putObject', key, isOwn ? body : new Uint8Array(body), priority)
    })
  }

  get(
    key: string,
    offset: number,
    length: number,
    _into?: Uint8Array,
    priority?: Priority,
  ): Promise<Uint8Array> {
    return this.#run(length, () => this.#line.call('getObject', key, offset, length, priority))
  }

  sizeOf(key: string, priority?: Priority): Promise<number | null> {
    return this.#run(0, () => this.#line.call('sizeOfObject', key, priority))
  }

  async #run<T>(sizeBytes: number, call: () => Promise<T>): Promise<T> {
    if (this.#bytesUnderWay >= TRANSFER_BYTES_MAX) {
      const message = `${this.#bytesUnderWay} bytes of objects are on their way from this thread`
      throw new MetastoreError('OVERLOADED', message, { details: { retryAfterMs: RETRY_AFTER_MS } })
    }
    this.#bytesUnderWay += sizeBytes + CALL_BYTES
    try {
      return await call()
    } finally {
      this.#bytesUnderWay -= sizeBytes + CALL_BYTES
    }
  }
}
