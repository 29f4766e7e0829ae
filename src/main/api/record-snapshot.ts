/** The rows of a shard as they were at one moment, for reads of records. */
import { invalidRequest } from '../../codec/errors.ts'
import type { LiveSnapshot } from '../shard/snapshot-registry.ts'
import type { ApiShard } from './router.ts'

/**
 * The result of RecordStore.snapshot(), valid for all records of its shard. Release it after use:
 * the shard keeps the old rows that it sees until then.
 */
export class RecordSnapshot implements Disposable {
  readonly #shard: ApiShard['local']
  readonly #live: LiveSnapshot
  #isReleased = false

  constructor(shard: ApiShard['local']) {
    this.#shard = shard
    this.#live = shard.takeSnapshot()
  }

  /** Releases the snapshot. Reads in flight still complete. It is safe to call this twice. */
  release(): void {
    this.#isReleased = true
    this.#live.release()
  }

  [Symbol.dispose](): void {
    this.release()
  }

  /**
   * The sequence to read at.
   * @throws INVALID_REQUEST after release(), and for another shard
   */
  sequenceIn(shard: ApiShard['local']): number {
    if (this.#isReleased) throw invalidRequest('snapshot has been released')
    if (shard !== this.#shard) throw invalidRequest('snapshot was taken in another shard')
    return this.#live.sequence
  }
}
