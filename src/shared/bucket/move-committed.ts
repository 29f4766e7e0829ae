/**
 * Moves a shard's committed pointer, forward only (docs/inside/formats.md). A move replaces only
 * the version of the pointer that it has read. So an old leader, or a late put of it, cannot move
 * the pointer back.
 *
 * The pointer names a manifest's parent before the manifest is made. When it names neither of them,
 * the bucket was emptied or replaced.
 */
import { committedKey, manifestKey } from '../../codec/bucket/bucket-layout.ts'
import { decodeCommitted, encodeCommitted } from '../../codec/bucket/committed-pointer.ts'
import {
  decodeManifest,
  isNewerManifest,
  type Manifest,
  type ManifestName,
} from '../../codec/bucket/manifest.ts'
import { isCorruption, MetastoreError } from '../../codec/errors.ts'
import type { ObjectStore } from './object-store.ts'
import { type RetryOptions, withRetry } from './retry.ts'

/**
 * 'moved' when the pointer names the manifest, from this call or an earlier one; 'superseded' when
 * it already names a newer one. Puts the manifest again if it is missing.
 * @param bytes the manifest
 * @throws UNAVAILABLE when the bucket was emptied or replaced; as withRetry()
 */
export async function moveCommitted(
  store: ObjectStore,
  bytes: Uint8Array,
  options: RetryOptions,
): Promise<'moved' | 'superseded'> {
  const manifest = decodeManifest(bytes, 'the committed manifest')
  const [key, nameOfManifest] = [committedKey(manifest.shard), manifestKey(manifest)]
  // After a lost answer, the retry finds that the pointer already names the manifest.
  return await withRetry(options, async (signal, onProgress) => {
    const [info, stored] = await Promise.all([
      store.head(key, { signal }),
      store.head(nameOfManifest, { signal }),
    ])
    onProgress()
    const present = info === null ? null : await store.get(key, { signal })
    onProgress()
    const named = present === null ? undefined : nameIn(present, key)
    if (named !== undefined && isNewerManifest(named, manifest)) return 'superseded'
    const isNamed = named !== undefined && manifestKey(named) === nameOfManifest
    if (!isNamed) await expectParent(store, manifest, named, signal)
    onProgress()
    if (stored === null) {
      await store.put(nameOfManifest, bytes, { ifNoneMatch: true, signal, onProgress })
      onProgress()
    }
    if (isNamed) return 'moved'
    const condition = info === null ? { ifNoneMatch: true } : { ifMatch: info.version }
    const pointer = encodeCommitted(manifest)
    if ((await store.put(key, pointer, { ...condition, signal })) === 'created') return 'moved'
    throw new MetastoreError('UNAVAILABLE', `${key} was changed by another node at the same moment`)
  })
}

/** @param named what the pointer names; undefined when it is missing or damaged */
async function expectParent(
  store: ObjectStore,
  { shard, parent }: Manifest,
  named: ManifestName | undefined,
  signal: AbortSignal,
): Promise<void> {
  // The first manifest of a restored shard has a parent of the source's shard.
  if (parent?.shard !== shard) return
  const [key, wanted] = [committedKey(shard), manifestKey(parent)]
  if (named !== undefined) {
    if (manifestKey(named) === wanted) return
    throw otherBucket(`${key} names ${manifestKey(named)}, not ${wanted}`)
  }
  // Only the pointer is lost: write it again.
  if ((await store.head(wanted, { signal })) !== null) return
  throw otherBucket(`${key} and ${wanted}, which it named, are not in the bucket`)
}

function otherBucket(found: string): MetastoreError {
  return new MetastoreError(
    'UNAVAILABLE',
    `${found}: the bucket was emptied, replaced by an older copy, or is not mounted`,
    { details: { isRefusal: true } },
  )
}

/** The manifest that a pointer names; undefined when it is damaged. @throws NEWER_FORMAT */
export function nameIn(bytes: Uint8Array, key: string): ManifestName | undefined {
  try {
    return decodeCommitted(bytes, key)
  } catch (error) {
    if (isCorruption(error)) return undefined
    throw error
  }
}
