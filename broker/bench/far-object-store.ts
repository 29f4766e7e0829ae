/** A bucket in memory whose requests take as long as those of S3, and are counted. */
import { setTimeout as sleep } from 'node:timers/promises'
import type {
  CallOptions,
  GetOptions,
  ListOptions,
  ObjectInfo,
  ObjectPage,
  PutAnswer,
  PutOptions,
} from '../../src/shared/bucket/object-store.ts'
import { MemoryObjectStore } from '../../src/shared/bucket/stores/memory-object-store.ts'

export const PUT_MS = 80
/** The delay of GET and of all requests other than PUT. */
export const GET_MS = 50

/** The broker's own objects; all others are those of the metastore. */
const RECORDS = 'object/'

export class FarObjectStore extends MemoryObjectStore {
  /** Requests for objects with records, and for all others. */
  readonly requests: { records: number; metadata: number } = { records: 0, metadata: 0 }
  /** The PUTs among them. */
  readonly puts: { records: number; metadata: number } = { records: 0, metadata: 0 }

  override async put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    this.puts[kindOf(key)]++
    await this.#travel(key, PUT_MS)
    return await super.put(key, body, options)
  }

  override async get(key: string, options?: GetOptions): Promise<Uint8Array | null> {
    await this.#travel(key, GET_MS)
    return await super.get(key, options)
  }

  override async head(key: string, options?: CallOptions): Promise<ObjectInfo | null> {
    await this.#travel(key, GET_MS)
    return await super.head(key, options)
  }

  override async list(prefix: string, options?: ListOptions): Promise<ObjectPage> {
    await this.#travel(prefix, GET_MS)
    return await super.list(prefix, options)
  }

  override async delete(keys: readonly string[], options?: CallOptions): Promise<void> {
    await this.#travel(keys[0] ?? '', GET_MS)
    await super.delete(keys, options)
  }

  async #travel(key: string, ms: number): Promise<void> {
    this.requests[kindOf(key)]++
    await sleep(ms)
  }
}

function kindOf(key: string): 'records' | 'metadata' {
  return key.startsWith(RECORDS) ? 'records' : 'metadata'
}
