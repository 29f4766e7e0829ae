/** The bucket for I/O tasks: retries each call within a deadline, and lists all pages. */
import { type BucketReader, readWithin } from '../../shared/bucket/bucket-reads.ts'
import { deleteAll, deleteKeys, type Undeleted } from '../../shared/bucket/delete-keys.ts'
import { GuardedDeletes } from '../../shared/bucket/guarded-deletes.ts'
import type {
  CallOptions,
  ObjectInfo,
  ObjectPage,
  ObjectStore,
} from '../../shared/bucket/object-store.ts'
import { withRetry } from '../../shared/bucket/retry.ts'

export type BucketObject = ObjectPage['objects'][number]

export class BucketAccess implements BucketReader {
  /** For keys that may be written again. */
  readonly guarded: GuardedDeletes
  readonly #bucket: ObjectStore
  readonly #deadlineMs: number

  constructor(bucket: ObjectStore, deadlineMs: number) {
    this.#bucket = bucket
    this.#deadlineMs = deadlineMs
    this.guarded = new GuardedDeletes(bucket, { deadlineMs })
  }

  read(key: string, bytesMax: number): Promise<Uint8Array | null> {
    return readWithin(this.#bucket, key, bytesMax, { deadlineMs: this.#deadlineMs })
  }

  head(key: string): Promise<ObjectInfo | null> {
    return this.#retry(call => this.#bucket.head(key, call))
  }

  async has(key: string): Promise<boolean> {
    return (await this.head(key)) !== null
  }

  /** Puts a small object, whether or not there is one. */
  async put(key: string, bytes: Uint8Array): Promise<void> {
    await this.#retry(call => this.#bucket.put(key, bytes, call))
  }

  /** Puts a small object unless there is one. */
  async create(key: string, bytes: Uint8Array): Promise<void> {
    await this.#retry(call => this.#bucket.put(key, bytes, { ...call, ifNoneMatch: true }))
  }

  /** For replace(); undefined when there is no such object. */
  async versionOf(key: string): Promise<string | undefined> {
    return (await this.head(key))?.version
  }

  /** Puts a small object if it still has this version. Only a read shows whether it had. */
  async replace(key: string, ifMatch: string, bytes: Uint8Array): Promise<void> {
    await this.#retry(call => this.#bucket.put(key, bytes, { ...call, ifMatch }))
  }

  async keys(prefix: string): Promise<string[]> {
    return (await this.list(prefix)).map(({ key }) => key)
  }

  async list(prefix: string): Promise<BucketObject[]> {
    const objects: BucketObject[] = []
    let after: string | null = null
    do {
      const page = await this.page(prefix, after)
      for (const object of page.objects) objects.push(object)
      after = page.next
    } while (after !== null)
    return objects
  }

  page(prefix: string, after: string | null): Promise<ObjectPage> {
    return this.#retry(call =>
      this.#bucket.list(prefix, after === null ? call : { ...call, after }),
    )
  }

  /** @throws why an object stays, after it has deleted all that it can */
  delete(keys: readonly string[]): Promise<void> {
    return deleteAll(this.#bucket, keys, { deadlineMs: this.#deadlineMs })
  }

  /** @returns the objects that stay; null when all are gone */
  tryDelete(keys: readonly string[]): Promise<Undeleted | null> {
    return deleteKeys(this.#bucket, keys, { deadlineMs: this.#deadlineMs })
  }

  /** Aborts unfinished uploads that began before a time; a dry run only counts them. */
  async abortUploads(prefix: string, before: number, dryRun: boolean): Promise<number> {
    const aborted = await this.#retry(
      async call => await this.#bucket.abortUploads?.(prefix, { before, dryRun, ...call }),
    )
    return aborted?.uploads ?? 0
  }

  #retry<T>(attempt: (call: CallOptions) => Promise<T>): Promise<T> {
    return withRetry({ deadlineMs: this.#deadlineMs }, (signal, onProgress) =>
      attempt({ signal, onProgress }),
    )
  }
}
