/**
 * Lists the folders of several shards with one request, if all of `shard/` fits into a page.
 *
 * Invariant: a view shows no listing that began before the view was made. A page is no snapshot,
 * so each step whose order matters takes a new view.
 */
import { SHARD_PREFIX } from '../../../codec/bucket/bucket-layout.ts'
import type { ObjectPage } from '../../../shared/bucket/object-store.ts'
import type { BucketAccess, BucketObject } from '../bucket-access.ts'
import type { Bucket } from './surroundings.ts'

export class ShardFolders {
  readonly #bucket: BucketAccess
  #mayFit: boolean

  constructor(bucket: BucketAccess, shards: number) {
    this.#bucket = bucket
    this.#mayFit = shards > 1
  }

  /** For keys below `shard/`. */
  view(): Bucket {
    const bucket = this.#bucket
    let page: Promise<ObjectPage> | undefined
    const listAll = async (): Promise<BucketObject[] | undefined> => {
      if (!this.#mayFit) return undefined
      page ??= bucket.page(SHARD_PREFIX, null)
      const { objects, next } = await page
      if (next !== null) this.#mayFit = false
      return next === null ? objects : undefined
    }
    const list = async (prefix: string): Promise<BucketObject[]> =>
      (await listAll())?.filter(({ key }) => key.startsWith(prefix)) ?? (await bucket.list(prefix))
    return {
      list,
      keys: async prefix => (await list(prefix)).map(({ key }) => key),
      read: (key, bytesMax) => bucket.read(key, bytesMax),
    }
  }
}
