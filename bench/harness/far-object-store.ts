/** A bucket that may be far away, and counts what is asked of it. */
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

export class FarObjectStore implements ObjectStore {
  /** Calls since reset(): each is a request of S3. */
  requests = 0
  /** The bytes that gets have given. */
  bytes = 0
  readonly #inner: ObjectStore
  readonly #requestMs: number
  readonly #putMs: number

  /** The times are what each request takes on top. */
  constructor(inner: ObjectStore, requestMs = 0, putMs: number = requestMs) {
    this.#inner = inner
    this.#requestMs = requestMs
    this.#putMs = putMs
  }

  reset(): void {
    this.requests = 0
    this.bytes = 0
  }

  async get(key: string, options?: GetOptions): Promise<Uint8Array | null> {
    await this.#travel()
    const body = await this.#inner.get(key, options)
    this.bytes += body?.length ?? 0
    return body
  }

  async put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer> {
    await this.#travel(this.#putMs)
    return await this.#inner.put(key, body, options)
  }

  async head(key: string, options?: CallOptions): Promise<ObjectInfo | null> {
    await this.#travel()
    return await this.#inner.head(key, options)
  }

  async list(prefix: string, options?: ListOptions): Promise<ObjectPage> {
    await this.#travel()
    return await this.#inner.list(prefix, options)
  }

  async delete(keys: readonly string[], options?: CallOptions): Promise<void> {
    await this.#travel()
    await this.#inner.delete(keys, options)
  }

  async #travel(ms = this.#requestMs): Promise<void> {
    this.requests++
    if (ms > 0) await sleep(ms)
  }
}
