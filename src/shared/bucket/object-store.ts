/**
 * A bucket (docs/run/buckets.md): a directory, S3, memory, or an object of the caller's with the
 * first five methods. Keys are ASCII paths of at most 1024 bytes, as 'a/b/c'. They have no
 * backslash, and no segment is '.' or '..', begins with '.tmp', or has over 255 bytes.
 *
 * Every method rejects when the store fails. A missing object is not an error. A call that was
 * aborted or failed may still take effect later; an aborted one rejects with the signal's reason.
 *
 * Waymark retries a failed call with backoff, unless its error is INVALID_REQUEST, CONFLICT, CLOSED
 * or CORRUPTION, or has `details.isRefusal`. So do not report a transient conflict of the service,
 * such as S3's 409, as CONFLICT. A call is aborted after 30 s without progress, or 10 s for tail
 * objects and blocks of tables. An error whose `details.status` is 429 or 503 counts as throttling.
 */
export interface ObjectStore {
  /**
   * Writes a whole object; readers see all of it or none. The body must not change until the
   * promise settles. With `ifNoneMatch`, the result is 'exists' when there is an object, which
   * stays. With `ifMatch`, the result is 'changed' unless the object has that version. Among
   * concurrent conditional puts, exactly one is 'created'. When the promise has resolved, every
   * later call sees the object, with its metadata.
   */
  put(key: string, body: Uint8Array, options?: PutOptions): Promise<PutAnswer>
  /**
   * The object's bytes, or `length` of them from `offset`; null when there is no such object. The
   * bytes belong to the caller.
   */
  get(key: string, options?: GetOptions): Promise<Uint8Array | null>
  head(key: string, options?: CallOptions): Promise<ObjectInfo | null>
  /**
   * A page of the objects whose keys begin with `prefix`, in ascending byte order: 'a' also matches
   * 'a-b/c'. A page may be short or empty; only `next: null` marks the end.
   */
  list(prefix: string, options?: ListOptions): Promise<ObjectPage>
  /** Deletes objects; a missing one is not an error. */
  delete(keys: readonly string[], options?: CallOptions): Promise<void>
  /**
   * Deletes an object only if it has this version from head(), in one atomic step. The result is
   * 'changed' if it has another version. For a missing object, either result is correct. Waymark
   * uses it for keys that may be written again, after a probe. Without it, a checkpoint's name or a
   * cluster's id stays reserved for 5 minutes after a delete that has failed.
   */
  deleteIfMatch?(key: string, version: string, options?: CallOptions): Promise<DeleteAnswer>
  /**
   * Aborts unfinished uploads below `prefix` that began before a time; with `dryRun` it only counts
   * them. For stores that keep the parts of an upload after its process died, as S3 does.
   */
  abortUploads?(prefix: string, options: AbortUploadsOptions): Promise<AbortedUploads>
}

export interface CallOptions {
  signal?: AbortSignal
  /**
   * The store may call this whenever bytes have moved. The timeouts of the call then restart, so
   * that a large object gets through a slow link.
   */
  onProgress?: () => void
}

export type PutAnswer = 'created' | 'exists' | 'changed'

export type DeleteAnswer = 'deleted' | 'changed'

export interface PutOptions extends CallOptions {
  ifNoneMatch?: boolean
  /** A version from head(); not together with `ifNoneMatch`. */
  ifMatch?: string
  /** Kept with the object: names of `a-z0-9-`, values of printable ASCII, 2048 bytes in all. */
  metadata?: Readonly<Record<string, string>>
}

export interface GetOptions extends CallOptions {
  /** Default 0. */
  offset?: number
  /** Default: to the end. Fewer bytes come back when the object ends first. */
  length?: number
}

export interface ListOptions extends CallOptions {
  /** Only keys greater than this one. */
  after?: string
  /** Objects in a page, at most 1000; default 1000. */
  limit?: number
}

export interface AbortUploadsOptions extends CallOptions {
  /** Milliseconds since the epoch, by the store's clock. Later uploads may still be running. */
  before: number
  /** Default false. */
  dryRun?: boolean
}

export interface AbortedUploads {
  uploads: number
}

export interface ObjectInfo {
  sizeBytes: number
  /** Milliseconds since the epoch, by the store's clock. */
  modifiedAt: number
  metadata: Readonly<Record<string, string>>
  /** For `ifMatch`, in the store's own form. It changes whenever other bytes are put. */
  version: string
}

export interface ObjectPage {
  objects: { key: string; sizeBytes: number; modifiedAt: number }[]
  /** Pass as `after` for the next page; null at the end. */
  next: string | null
}
