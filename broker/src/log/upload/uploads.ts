/** Puts the broker's objects into the bucket, under ids that were preregistered before. */

import { type Metastore, MetastoreError } from 'waymark'
import { clock, sleep, type Timer } from 'waymark/internal'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { IDS_KEPT_MS } from './run-ids.ts'

/** An upload that takes that many times the usual time is sent a second time. */
const SLOW = 2
const SLOW_MS_MIN = 100
/** Up to this size, an upload takes the time of a request, whatever its bytes. */
const SMALL_BYTES = 256 * 1024
/** Of so many uploads, one may be sent a second time: a busy store gets no more work by it. */
const UPLOADS_A_REPETITION = 10
/** The metastore limits what goes to and from the bucket at a time. */
const OVERLOADED_MS = 20

export class Uploads {
  readonly #store: Metastore
  /** The moving averages of an upload's time and size. */
  #usualMs = 0
  #usualBytes = 0
  /** Uploads since the last one that was sent a second time. */
  #sinceRepetition = UPLOADS_A_REPETITION

  constructor(store: Metastore) {
    this.#store = store
  }

  /** @returns the object's id, or why the upload has failed; never rejects */
  async put(
    objectId: Promise<string>,
    pieces: readonly Uint8Array[],
  ): Promise<string | KafkaError> {
    try {
      const id = await objectId
      await this.#upload(id, pieces)
      return id
    } catch (error) {
      return new KafkaError(ERROR.KAFKA_STORAGE_ERROR, (error as Error).message)
    }
  }

  /**
   * A slow request is often lost, and a second one overtakes it. Both put the same bytes, and the
   * first goes on: it may only be on a slow link.
   */
  async #upload(id: string, pieces: readonly Uint8Array[]): Promise<void> {
    const startedAt = clock.monotonicMs()
    const sizeBytes = pieces.reduce((sum, { length }) => sum + length, 0)
    const put = (): Promise<void> => this.#store.objects.put(id, pieces)
    let timer: Timer | undefined
    this.#sinceRepetition++
    const second = new Promise<void>(resolve => {
      const again = (): void => {
        if (this.#sinceRepetition < UPLOADS_A_REPETITION) return
        this.#sinceRepetition = 0
        // Only the first put waits for room, and only its failure counts.
        put().then(resolve, () => {})
      }
      timer = clock.setTimeout(again, this.#slowMs(sizeBytes))
    })
    try {
      await Promise.race([whenRoom(put), second])
    } finally {
      clock.clear(timer)
    }
    this.#usualMs += (clock.monotonicMs() - startedAt - this.#usualMs) / 8
    this.#usualBytes += (sizeBytes - this.#usualBytes) / 8
  }

  /** An object that is larger than usual may take longer by as much. */
  #slowMs(sizeBytes: number): number {
    const larger = Math.max(1, sizeBytes / Math.max(SMALL_BYTES, this.#usualBytes))
    return Math.max(SLOW_MS_MIN, SLOW * this.#usualMs) * larger
  }
}

/** The latest time at which an upload under this id has begun. An id has the time of its making. */
export function writtenBy(objectId: string): number {
  return Number.parseInt(objectId.slice(0, 8) + objectId.slice(9, 13), 16) + IDS_KEPT_MS
}

/** Calls objects.put() or objects.get(), again and again while the metastore has no room for it. */
export async function whenRoom<T>(transfer: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await transfer()
    } catch (error) {
      if (!(error instanceof MetastoreError) || error.code !== 'OVERLOADED') throw error
      await sleep(OVERLOADED_MS)
    }
  }
}
