/** Puts the broker's objects into the bucket, under ids that were preregistered before. */

import type { Metastore } from 'waymark'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { IDS_KEPT_MS } from './run-ids.ts'

export class Uploads {
  readonly #store: Metastore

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
      // The store repeats a slow request by itself.
      await this.#store.objects.put(id, pieces, { lend: true, overload: 'wait' })
      return id
    } catch (error) {
      return new KafkaError(ERROR.KAFKA_STORAGE_ERROR, (error as Error).message)
    }
  }
}

/** The latest time at which an upload under this id has begun. An id has the time of its making. */
export function writtenBy(objectId: string): number {
  return Number.parseInt(objectId.slice(0, 8) + objectId.slice(9, 13), 16) + IDS_KEPT_MS
}
