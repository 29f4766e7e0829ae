/** Reads objects of the bucket whole and checked, on any thread. */
import {
  committedKey,
  manifestKey,
  manifestOfKey,
  manifestPrefix,
  originKey,
} from '../../codec/bucket/bucket-layout.ts'
import {
  COMMITTED_OBJECT,
  decodeObject,
  MANIFEST_OBJECT,
  type ObjectKind,
  ORIGIN_OBJECT,
} from '../../codec/bucket/bucket-objects.ts'
import { isNewerManifest, type Manifest, type ManifestName } from '../../codec/bucket/manifest.ts'
import type { OriginFile } from '../../codec/bucket/origin-file.ts'
import { corruption, isCorruption, MetastoreError } from '../../codec/errors.ts'
import { hasJsonChecksum, JSON_FILE_BYTES_MAX } from '../../codec/files/json-file.ts'
import type { ObjectStore } from './object-store.ts'
import { type RetryOptions, withRetry } from './retry.ts'

/** While readCommitted() follows the pointer of a live cluster, it may move this often. */
const LOOKS_MAX = 5
/** A body may be damaged on its way, so an object counts as damaged only after so many reads. */
const READS_MAX = 3

export interface BucketReader {
  /** null when it is not there. @throws CORRUPTION when it is larger than `bytesMax` */
  read(key: string, bytesMax: number): Promise<Uint8Array | null>
  /** The keys below a prefix, ascending. */
  keys(prefix: string): Promise<string[]>
}

/** As BucketReader.read(). Never takes more memory than `bytesMax` bytes need. */
export async function readWithin(
  bucket: ObjectStore,
  key: string,
  bytesMax: number,
  options: RetryOptions,
): Promise<Uint8Array | null> {
  const bytes = await withRetry(options, (signal, onProgress) =>
    bucket.get(key, { length: bytesMax + 1, signal, onProgress }),
  )
  if (bytes !== null && bytes.length > bytesMax) {
    throw corruption(`${key} is larger than ${bytesMax} bytes`, { file: key })
  }
  return bytes
}

/** null when it is not there. @throws CORRUPTION naming the key */
export async function readObject<T>(
  bucket: Pick<BucketReader, 'read'>,
  kind: ObjectKind<T>,
  key: string,
): Promise<T | null> {
  for (let reads = 1; ; reads++) {
    const bytes = await bucket.read(key, kind.bytesMax)
    try {
      return bytes === null ? null : decodeObject(kind, bytes, key)
    } catch (error) {
      if (reads === READS_MAX || !isCorruption(error)) throw error
    }
  }
}

/** The bytes of a JSON file; null when it is not there. They are damaged only if the object is. */
export async function readJsonBytes(bucket: BucketReader, key: string): Promise<Uint8Array | null> {
  for (let reads = 1; ; reads++) {
    const bytes = await bucket.read(key, JSON_FILE_BYTES_MAX)
    if (bytes === null || reads === READS_MAX || hasJsonChecksum(bytes)) return bytes
  }
}

/**
 * The manifest that a shard's committed pointer names. null: the shard never flushed, or the
 * manifest is no newer than `known`.
 * @param known the result of the call before; undefined: this is the first one
 * @throws CORRUPTION for a pointer or manifest that is missing, damaged or another shard's;
 *   UNAVAILABLE when the pointer moves at every look
 */
export async function readCommitted(
  bucket: BucketReader,
  shard: string,
  known: ManifestName | null | undefined,
): Promise<Manifest | null> {
  const pointer = committedKey(shard)
  let missing: string | undefined
  for (let looks = 0; looks < LOOKS_MAX; looks++) {
    const name = await readObject(bucket, COMMITTED_OBJECT, pointer)
    let key = pointer
    if (name !== null) {
      if (known && !isNewerManifest(name, known)) return null
      key = manifestKey(name)
      const manifest = await readObject(bucket, MANIFEST_OBJECT, key)
      if (manifest !== null) return manifest
    } else if (known === null || (!known && !(await hasFlushed(bucket, shard)))) return null
    // The pointer may have moved meanwhile, and the old manifest been collected: look again.
    if (key === missing) throw corruption(`${key} is not in the bucket`, { file: key })
    missing = key
  }
  throw new MetastoreError('UNAVAILABLE', `${pointer} moves faster than its manifests are read`)
}

/** The pointer named a manifest before another one was made from it. */
async function hasFlushed(bucket: BucketReader, shard: string): Promise<boolean> {
  const newest = (await bucket.keys(manifestPrefix(shard))).findLast(key => manifestOfKey(key))
  const manifest = newest === undefined ? null : await readObject(bucket, MANIFEST_OBJECT, newest)
  return manifest !== null && manifest.parent !== null
}

export async function readOrigin(bucket: BucketReader, shard: string): Promise<OriginFile> {
  const origin = await readObject(bucket, ORIGIN_OBJECT, originKey(shard))
  return origin ?? { shard, ancestors: [] }
}
