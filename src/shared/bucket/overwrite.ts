/**
 * Puts an object whatever is there, and yet with a condition: a bucket's policy may refuse every
 * put without one. A put that arrives late also cannot undo a newer one.
 */
import { MetastoreError } from '../../codec/errors.ts'
import type { ObjectStore } from './object-store.ts'
import { type RetryOptions, withRetry } from './retry.ts'

/** @throws as withRetry() */
export async function overwriteObject(
  store: ObjectStore,
  key: string,
  bytes: Uint8Array,
  options: RetryOptions,
): Promise<null> {
  return await withRetry(options, async (signal, onProgress) => {
    const present = await store.head(key, { signal })
    onProgress()
    const condition = present === null ? { ifNoneMatch: true } : { ifMatch: present.version }
    const answer = await store.put(key, bytes, { ...condition, signal, onProgress })
    if (answer === 'created') return null
    throw new MetastoreError('UNAVAILABLE', `${key} was changed at the same moment`)
  })
}
