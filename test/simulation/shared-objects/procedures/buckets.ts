/** Buckets that an operator copies, and the option `objectStore` of a node, which names one. */
import type { ObjectStore } from '../../../../src/shared/bucket/object-store.ts'
import type { MemoryObjectStore } from '../../../../src/shared/bucket/stores/memory-object-store.ts'
import { keysIn } from '../../nodes/bucket-inventory.ts'

/** Change `bucket` only while the node is stopped. */
export class BucketOption implements ObjectStore {
  bucket: MemoryObjectStore

  constructor(bucket: MemoryObjectStore) {
    this.bucket = bucket
  }

  put: ObjectStore['put'] = (...args) => this.bucket.put(...args)
  get: ObjectStore['get'] = (...args) => this.bucket.get(...args)
  head: ObjectStore['head'] = (...args) => this.bucket.head(...args)
  list: ObjectStore['list'] = (...args) => this.bucket.list(...args)
  delete: ObjectStore['delete'] = (...args) => this.bucket.delete(...args)
}

/** Overwrites what `to` has already, and deletes nothing. */
export async function copyBucket(
  from: MemoryObjectStore,
  to: MemoryObjectStore,
  isCopied: (key: string) => boolean = () => true,
): Promise<void> {
  for (const key of (await keysIn(from)).filter(isCopied)) {
    const [body, info] = [await from.get(key), await from.head(key)]
    if (body !== null) await to.put(key, body, { metadata: info?.metadata ?? {} })
  }
}
