/** A bucket whose requests take as long as those of S3, and are counted. */
import { setTimeout as sleep } from 'node:timers/promises'
import type {
  CallOptions,
  GetOptions,
  ListOptions,
  ObjectInfo,
  ObjectPage,
  ObjectStore,
  PutAnswer,
  PutOptions,
} from '../../src/shared/bucket/object-store.ts'
import { MemoryObjectStore } from '../../src/shared/bucket/stores/memory-object-store.ts'

export const PUT_MS = 80
/** The delay of GET and of all requests other than PUT. */
export const GET_MS = 50

/** The broker's own objects; all others are those of the metastore. */
const RECORDS = 'object/'

export class FarObjectStore implements ObjectStore {
  /** Requests for objects with records, and for all others. */
  readonly requests: { records: number; metadata: number } = { records: 0, metadata: 0 }
  /** The PUTs among them. */
  readonly puts: { records: number; metadata: number } = { records: 0, metadata: 0 }
  readonly #near: ObjectStore

  /** @param near has the objects. Several processes can share a directory. */
  constructor(near: ObjectStore = new MemoryObjectStore()) {
    this.#near = near
  }

  async put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    this.puts[kindOf(key)]++
    await this.#travel(key, PUT_MS)
    return await this.#near.put(key, body, options)
  }

  async get(key: string, options?: GetOptions): Promise<Uint8Array | null> {
    await this.#travel(key, GET_MS)
    return await this.#near.get(key, options)
  }

  async head(key: string, options?: CallOptions): Promise<ObjectInfo | null> {
    await this.#travel(key, GET_MS)
    return await this.#near.head(key, options)
  }

  async list(prefix: string, options?: ListOptions): Promise<ObjectPage> {
    await this.#travel(prefix, GET_MS)
    return await this.#near.list(prefix, options)
  }

  async delete(keys: readonly string[], options?: CallOptions): Promise<void> {
    await this.#travel(keys[0] ?? '', GET_MS)
    await this.#near.delete(keys, options)
  }

  async #travel(key: string, ms: number): Promise<void> {
    this.requests[kindOf(key)]++
    await sleep(ms)
  }
}

function kindOf(key: string): 'records' | 'metadata' {
  return key.startsWith(RECORDS) ? 'records' : 'metadata'
}
