/** The end of a bucket in memory. */
import { invalidRequest } from '../../codec/errors.ts'
import { dropMemoryObjectStore } from '../../shared/bucket/stores/memory-object-store.ts'
import { show } from '../base/show.ts'

const SCHEME = 'memory:'

/**
 * Frees a bucket in memory, which the process otherwise keeps until it ends. Close its stores
 * first. An unknown bucket is not an error.
 * @param objectStore the option that named it: 'memory:name'
 * @throws INVALID_REQUEST for any other kind of bucket
 */
export function deleteMemoryBucket(objectStore: string): void {
  if (typeof objectStore !== 'string' || !objectStore.startsWith(SCHEME)) {
    throw invalidRequest(`objectStore must be 'memory:name', not ${show(objectStore)}`)
  }
  dropMemoryObjectStore(objectStore.slice(SCHEME.length))
}
