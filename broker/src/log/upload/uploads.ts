/** Puts the broker's objects into the bucket, under ids that were preregistered before. */

import { type Metastore, MetastoreError } from 'waymark'
import { sleep } from 'waymark/internal'
import { ERROR, KafkaError } from '../../protocol/errors.ts'
import { IDS_KEPT_MS } from './run-ids.ts'

/** The metastore limits what goes to and from the bucket at a time. */
const OVERLOADED_MS = 20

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
