/** A bucket whose requests take as long as those of S3. */
import { FarObjectStore } from '../../../bench/harness/far-object-store.ts'
import type { ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { MemoryObjectStore } from './measured-broker.ts'

export const PUT_MS = 80
/** The delay of GET and of all requests other than PUT. */
export const GET_MS = 50

/** @param near has the objects. Several processes can share a directory. */
export function simulatedS3(near: ObjectStore = new MemoryObjectStore()): ObjectStore {
  return new FarObjectStore(near, GET_MS, PUT_MS)
}
