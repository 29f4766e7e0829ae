/**
 * A bucket in the memory of the main thread: `memory:name`, and tests. It refuses the same keys and
 * metadata as the other stores.
 */

import { clock } from '../../clock.ts'
import { checkKey, checkMetadata, checkPrefix, pageLimit, rangeWithin } from '../object-rules.ts'
import type {
  CallOptions,
  DeleteAnswer,
  GetOptions,
  ListOptions,
  ObjectInfo,
  ObjectPage,
  ObjectStore,
  PutAnswer,
  PutOptions,
} from '../object-store.ts'

interface StoredObject {
  body: Uint8Array
  modifiedAt: number
  metadata: Readonly<Record<string, string>>
  version: string
}

const named = new Map<string, MemoryObjectStore>()
const finalBodies = new WeakSet<Uint8Array>()

/** Lets a store keep a body without a copy. It must fill its buffer, and never change again. */
export function markFinal(body: Uint8Array): void {
  finalBodies.add(body)
}

/**
 * The store behind `memory:name`, made by the first call. The process keeps it, so a cluster that
 * is closed and opened again finds its objects.
 */
export function memoryObjectStore(name: string): MemoryObjectStore {
  const store = named.get(name) ?? new MemoryObjectStore()
  named.set(name, store)
  return store
}

/** Frees the store behind `memory:name`, also if a closed metastore still refers to it. */
export function dropMemoryObjectStore(name: string): void {
  named.get(name)?.clear()
  named.delete(name)
}

/**
 * Copies bodies out, and in unless they are final. Other threads reach it through a port
 * (serve-object-store.ts).
 */
export class MemoryObjectStore implements ObjectStore {
  readonly #objects = new Map<string, StoredObject>()
  readonly #now: () => number
  #puts = 0
  /** Null after a key was added or deleted: list() sorts the keys again. */
  #sortedKeys: readonly string[] | null = null

  /** @param now the store's clock, in milliseconds since the epoch */
  constructor(now: () => number = () => clock.wallMs()) {
    this.#now = now
  }

  async put(key: string, body: Uint8Array, options: PutOptions = {}): Promise<PutAnswer> {
    const { metadata = {}, ifNoneMatch = false, ifMatch, signal } = options
    checkKey(key)
    checkMetadata(key, metadata)
    signal?.throwIfAborted()
    const known = this.#objects.get(key)
    if (known !== undefined && ifNoneMatch) return 'exists'
    if (ifMatch !== undefined && known?.version !== ifMatch) return 'changed'
    this.#objects.set(key, {
      body: finalBodies.has(body) ? new Uint8Array(body.buffer) : new Uint8Array(body),
      modifiedAt: this.#now(),
      metadata: { ...metadata },
      version: String(++this.#puts),
    })
    if (known === undefined) this.#sortedKeys = null
    return 'created'
  }

  async get(key: string, options: GetOptions = {}): Promise<Uint8Array | null> {
    checkKey(key)
    rangeWithin(0, options)
    options.signal?.throwIfAborted()
    const object = this.#objects.get(key)
    if (object === undefined) return null
    const { start, end } = rangeWithin(object.body.length, options)
    return object.body.slice(start, end)
  }

  async head(key: string, options: CallOptions = {}): Promise<ObjectInfo | null> {
    checkKey(key)
    options.signal?.throwIfAborted()
    const object = this.#objects.get(key)
    if (object === undefined) return null
    const { body, modifiedAt, metadata, version } = object
    return { sizeBytes: body.length, modifiedAt, metadata: { ...metadata }, version }
  }

  async list(prefix: string, options: ListOptions = {}): Promise<ObjectPage> {
    checkPrefix(prefix)
    const limit = pageLimit(options)
    options.signal?.throwIfAborted()
    const { after = '' } = options
    const keys = this.#keysInOrder()
    const objects: ObjectPage['objects'] = []
    let at = firstIndexFrom(keys, after > prefix ? after : prefix)
    for (; at < keys.length && keys[at].startsWith(prefix); at++) {
      if (keys[at] === after) continue
      if (objects.length === limit) return { objects, next: objects[limit - 1].key }
      const object = this.#objects.get(keys[at])
      if (object === undefined) continue
      const { body, modifiedAt } = object
      objects.push({ key: keys[at], sizeBytes: body.length, modifiedAt })
    }
    return { objects, next: null }
  }

  async delete(keys: readonly string[], options: CallOptions = {}): Promise<void> {
    for (const key of keys) checkKey(key)
    options.signal?.throwIfAborted()
    for (const key of keys) {
      if (this.#objects.delete(key)) this.#sortedKeys = null
    }
  }

  async deleteIfMatch(
    key: string,
    version: string,
    options: CallOptions = {},
  ): Promise<DeleteAnswer> {
    checkKey(key)
    options.signal?.throwIfAborted()
    if (this.#objects.get(key)?.version !== version) return 'changed'
    await this.delete([key], options)
    return 'deleted'
  }

  clear(): void {
    this.#objects.clear()
    this.#sortedKeys = null
  }

  #keysInOrder(): readonly string[] {
    // sort() compares UTF-16 units. Keys are ASCII, so that is the order of their bytes.
    this.#sortedKeys ??= [...this.#objects.keys()].sort()
    return this.#sortedKeys
  }
}

/** Index of the first key that is not less than `bound`. */
function firstIndexFrom(keys: readonly string[], bound: string): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (keys[middle] < bound) low = middle + 1
    else high = middle
  }
  return low
}
